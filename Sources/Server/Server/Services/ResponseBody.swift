import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore

extension RPCCall {
    /// The time that the loop may spend computing one response's size before it does other work.
    private static let measuringTime = TimeAmount.milliseconds(2)

    /// Ends a unary call with a response whose rows are still to be read.
    func reply(_ answer: ResponseReading, _ pinned: PinnedResponses, _ work: LongWork, _ reads: LoopReads) {
        let end = NIODeadline.now() + Self.measuringTime
        do throws(StoreError) {
            while try answer.measureNext() {
                guard NIODeadline.now() > end else { continue }
                guard isLive else { return }
                return work.add { [self] in reply(answer, pinned, work, reads) }
            }
        } catch {
            return answer.unblock(after: error, reads, for: self) { [self] in reply(answer, pinned, work, reads) }
        }

        if answer.length > KVService.wholeBytesMax { pinned.add(self, revision: 0, length: answer.length) }
        ResponseBody(for: self, length: answer.length, reads: reads, rest: .reading(answer)).send()
    }
}

extension ResponseReading {
    /// Plans the rows for which this reading has thrown `.wouldBlock` on a reader thread, and then calls `resume`. Any
    /// other error stops the process.
    fileprivate func unblock(
        after error: StoreError, _ reads: LoopReads, for call: RPCCall, resume: @escaping () -> Void
    ) {
        guard case .wouldBlock(let scope) = error, let rows = blockedRows else { reads.failStop.reading(error) }
        reads.plan(scope, while: { call.isLive }) { (reader) throws(StoreError) -> RangePlan in
            try rows.plan(with: reader)
        } then: { [self] result in
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let plan):
                supply(plan)
                resume()
            }
        }
    }
}

/// A response that is produced in slices, as the disk delivers the rows and the client reads them. Only one slice of a
/// large response is in memory at a time.
final class ResponseBody: SlicedBody {
    /// The steps that follow the current one.
    enum Rest {
        case nothing
        case fields([UInt8])
        case reading(ResponseReading)
    }

    private static let sliceBytes = 64 << 10

    private let call: RPCCall
    private let reads: LoopReads
    private let length: Int
    private var plan: RangePlan?
    /// Bytes that were produced and not taken yet: fields, or a slice that was larger than the room for it.
    private var staged = ByteBuffer()
    private var rest: Rest
    /// Bytes of the response that have not been taken yet.
    private var left: Int
    private let planBytes: Int
    /// True while another thread reads for this response.
    private var isWaiting = false
    private var hasWaited = false
    /// The size of the records that the disk has delivered for the prepared slice.
    private var fetchedBytes = 0
    private var isCancelled = false
    /// The part of a small response that is complete.
    private var collected = ByteBuffer()

    /// - Parameters:
    ///   - length: the size of the whole response, in bytes.
    ///   - planBytes: memory that the plan takes until the response ends.
    ///   - first: the step to send before those of `rest`.
    init(
        for call: RPCCall, length: Int, planBytes: Int = 0, reads: LoopReads, first: consuming ResponseStep? = nil,
        rest: Rest
    ) {
        self.call = call
        self.reads = reads
        self.length = length
        left = length
        self.planBytes = planBytes
        self.rest = rest
        if let first { take(first) }
    }

    /// Ends the call with this response. A small response is sent whole, so that it can be compressed, and so that the
    /// call can still fail with a status while it waits for the disk.
    func send() {
        if length > KVService.wholeBytesMax { return call.reply(length: length, body: self) }

        var buffer = exchange(&collected, with: ByteBuffer())
        buffer.reserveCapacity(length)
        let hasMore = next(maxBytes: length, into: &buffer)
        guard !hasMore else { return collected = buffer }

        invariant(buffer.readableBytes == length, "a response is shorter than planned")
        call.reply(size: length) { target in buffer.withUnsafeReadableBytes { target.copyMemory(from: $0) } }
    }

    /// The header as the first field of a range response.
    static func header(_ header: ResponseHeader) -> [UInt8] {
        Bytes(count: RangeResponseCodec.prefixSize(header: header)) { buffer in
            var writer = ProtoWriter(buffer)
            RangeResponseCodec.writePrefix(to: &writer, header: header)
        }.array
    }

    /// The memory that the response holds. It includes the whole of a row that is larger than a slice.
    var heldBytes: Int { planBytes + staged.capacity + fetchedBytes }

    private func take(_ step: consuming ResponseStep) {
        staged.writeBytes(step.fields)
        plan = step.plan.take()
    }

    func next(maxBytes: Int, into buffer: inout ByteBuffer) -> Bool {
        var room = min(maxBytes, left)
        left -= room
        while room > 0, !isWaiting {
            if staged.readableBytes > 0, let part = staged.readSlice(length: min(room, staged.readableBytes)) {
                buffer.writeImmutableBuffer(part)
                room -= part.readableBytes
                continue
            }

            if staged.capacity > Self.sliceBytes { staged = ByteBuffer() } else { staged.clear() }
            if plan != nil {
                writeRows(into: &buffer, &room)
            } else if !takeNextStep() {
                return false
            }
        }

        left += room
        return left > 0
    }

    /// Takes the next step, or begins to wait for its plan. Returns false after the last step.
    private func takeNextStep() -> Bool {
        switch rest {
        case .nothing: return false
        case .fields(let fields):
            staged.writeBytes(fields)
            rest = .nothing
        case .reading(let answer):
            do throws(StoreError) {
                guard let step = try answer.nextStep() else { return false }
                take(step)
            } catch {
                isWaiting = true
                answer.unblock(after: error, reads, for: call) { [self] in resume() }
            }
        }
        return true
    }

    /// Produces the next rows, or begins to wait for their records. Writes them into `buffer` if they fit, otherwise
    /// into `staged`. Drops the plan after the last rows.
    private func writeRows(into buffer: inout ByteBuffer, _ room: inout Int) {
        // Each slice from the disk costs two wake-ups, so those are not cut to the room that happens to be left.
        let size = plan!.prepareSlice(maxBytes: hasWaited ? Self.sliceBytes : min(room, Self.sliceBytes))
        if size == 0 {
            plan = nil
        } else if let missing = plan!.missingRecords() {
            fetch(missing)
        } else if size <= room {
            write(size, into: &buffer)
            room -= size
        } else {
            write(size, into: &staged)
        }
    }

    private func fetch(_ missing: MissingRecords) {
        (isWaiting, hasWaited) = (true, true)
        reads.fetch(missing, while: { [self] in !isCancelled && call.isLive }) { [self] result in
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let records):
                plan!.supply(records)
                fetchedBytes = missing.bytes
                resume()
            }
        }
    }

    private func resume() {
        isWaiting = false
        guard length > KVService.wholeBytesMax else { return send() }
        call.keptBytes = heldBytes
        call.bodyReady()
    }

    private func write(_ size: Int, into buffer: inout ByteBuffer) {
        fetchedBytes = 0
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { target in
            do throws(StoreError) {
                try plan!.writeSlice(into: UnsafeMutableRawBufferPointer(rebasing: target[..<size]))
            } catch { reads.failStop.reading(error) }
            return size
        }
    }

    func cancelled() {
        plan = nil
        (rest, isCancelled) = (.nothing, true)
    }
}
