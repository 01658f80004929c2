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
    func reply(_ reading: ResponseReading, _ pinned: PinnedResponses, _ work: LongWork, _ reads: LoopReads) {
        let end = NIODeadline.now() + Self.measuringTime
        do throws(StoreError) {
            while try reading.measureNext() {
                guard NIODeadline.now() > end else { continue }
                guard isLive else { return }
                return work.add { [self] in reply(reading, pinned, work, reads) }
            }
        } catch {
            return reading.unblock(after: error, reads, for: self) { [self] in reply(reading, pinned, work, reads) }
        }

        if reading.length > KVService.wholeBytesMax { pinned.add(self, revision: 0, length: reading.length) }
        ResponseBody(for: self, length: reading.length, reads: reads, rest: .reading(reading)).send()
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
///
/// A response is a sequence of steps (`ResponseStep`): encoded fields, followed by the rows of a plan. The body waits
/// whenever a reader thread must make a plan or read records. Owner: the event loop.
final class ResponseBody: SlicedBody {
    /// The steps that follow the current one.
    enum Rest {
        case nothing
        case fields([UInt8])
        case reading(ResponseReading)
    }

    /// What the body does once the staged bytes are taken. The state owns the plan, which pins the rows' revision.
    private enum State: ~Copyable {
        /// The current step has no more rows. The next step comes from `rest`.
        case betweenSteps
        /// A reader thread makes the plan of the next step.
        case waitingForPlan
        case writingRows(RangePlan)
        /// A reader thread reads the records of the plan's prepared slice.
        case waitingForRecords(RangePlan)
        case cancelled
    }

    private static let sliceBytes = 64 << 10
    /// The limit for a slice whose records a reader thread fetches.
    private static let fetchedSliceBytesMax = 256 << 10

    private let call: RPCCall
    private let reads: LoopReads
    private let length: Int
    private var state = State.betweenSteps
    /// Bytes that were produced and not taken yet: fields, or a slice that was larger than the room for it.
    private var staged = ByteBuffer()
    private var rest: Rest
    /// Bytes of the response that have not been taken yet.
    private var bytesLeft: Int
    private let planBytes: Int
    /// The smallest limit for a slice. It is 0 until the response needs the disk.
    private var sliceBytesMin = 0
    /// The size of the records that the disk has delivered for the prepared slice.
    private var fetchedBytes = 0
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
        bytesLeft = length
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
        if hasMore {
            // The body waits for a reader thread, and `resume` calls this function again.
            collected = buffer
            return
        }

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

    private var isWaiting: Bool {
        switch state {
        case .waitingForPlan: return true
        case .waitingForRecords: return true
        default: return false
        }
    }

    private var isCancelled: Bool {
        switch state {
        case .cancelled: return true
        default: return false
        }
    }

    func next(maxBytes: Int, into buffer: inout ByteBuffer) -> Bool {
        var room = min(maxBytes, bytesLeft)
        bytesLeft -= room

        while room > 0, !isWaiting {
            if staged.readableBytes > 0, let part = staged.readSlice(length: min(room, staged.readableBytes)) {
                buffer.writeImmutableBuffer(part)
                room -= part.readableBytes
                continue
            }

            if staged.capacity > Self.sliceBytes { staged = ByteBuffer() } else { staged.clear() }
            guard !isCancelled else { return false }

            if let plan = takePlan() {
                state = writeRows(of: plan, into: &buffer, &room)
            } else if !takeNextStep() {
                return false
            }
        }

        bytesLeft += room
        return bytesLeft > 0
    }

    func cancelled() {
        state = .cancelled
        rest = .nothing
    }

    // MARK: Steps

    /// Takes the next step, or begins to wait for its plan. Returns false after the last step.
    private func takeNextStep() -> Bool {
        switch rest {
        case .nothing: return false
        case .fields(let fields):
            staged.writeBytes(fields)
            rest = .nothing
        case .reading(let reading):
            do throws(StoreError) {
                guard let step = try reading.nextStep() else { return false }
                take(step)
            } catch {
                state = .waitingForPlan
                reading.unblock(after: error, reads, for: call) { [self] in
                    if !isCancelled { state = .betweenSteps }
                    resume()
                }
            }
        }
        return true
    }

    private func take(_ step: consuming ResponseStep) {
        staged.writeBytes(step.fields)
        if let plan = step.plan.take() { state = .writingRows(plan) }
    }

    /// Moves the plan out of the state, because the payload of an enum cannot be changed in place. The state is then
    /// `betweenSteps`.
    private func takePlan() -> RangePlan? {
        let previous = exchange(&state, with: .betweenSteps)
        switch consume previous {
        case .writingRows(let plan): return plan
        case .waitingForRecords(let plan): return plan
        case .betweenSteps: return nil
        case .waitingForPlan: return nil
        case .cancelled: return nil
        }
    }

    // MARK: Rows

    /// Produces the next rows, or begins to wait for their records. Writes them into `buffer` if they fit, otherwise
    /// into `staged`. Returns the next state.
    private func writeRows(of plan: consuming RangePlan, into buffer: inout ByteBuffer, _ room: inout Int) -> State {
        let size = plan.prepareSlice(maxBytes: max(sliceBytesMin, min(room, Self.sliceBytes)))
        if size == 0 { return .betweenSteps }

        if let missing = plan.missingRecords() {
            fetch(missing)
            return .waitingForRecords(plan)
        }

        if size <= room {
            writeSlice(of: &plan, size: size, into: &buffer)
            room -= size
        } else {
            writeSlice(of: &plan, size: size, into: &staged)
        }
        return .writingRows(plan)
    }

    private func writeSlice(of plan: inout RangePlan, size: Int, into buffer: inout ByteBuffer) {
        fetchedBytes = 0
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { target in
            do throws(StoreError) {
                try plan.writeSlice(into: UnsafeMutableRawBufferPointer(rebasing: target[..<size]))
            } catch { reads.failStop.reading(error) }
            return size
        }
    }

    /// Asks a reader thread for records. The result never arrives before this function has returned.
    private func fetch(_ missing: MissingRecords) {
        // Each slice from the disk costs two wake-ups, so later slices are not cut to the room that happens to be left.
        // They grow with the part that has been sent, so that a client that reads nothing holds little memory.
        let sentBytes = length - bytesLeft
        sliceBytesMin = min(max(sentBytes / 2, Self.sliceBytes), Self.fetchedSliceBytesMax)

        reads.fetch(missing, while: { [self] in !isCancelled && call.isLive }) { [self] result in
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let records):
                supply(records)
                fetchedBytes = missing.bytes
                resume()
            }
        }
    }

    private func supply(_ records: [Bytes]) {
        guard var plan = takePlan() else { invariantFailed("records arrived for a response without a plan") }
        plan.supply(records)
        state = .writingRows(plan)
    }

    /// Continues the response after a wait.
    private func resume() {
        guard length > KVService.wholeBytesMax else { return send() }
        call.keptBytes = heldBytes
        call.bodyReady()
    }
}
