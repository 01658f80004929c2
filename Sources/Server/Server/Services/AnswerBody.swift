import MVCC
import NIOCore
import Primitives
import StateMachine
import Transport
import Wire

extension RPCCall {
    /// The time that the loop may spend computing one answer's size before it does other work.
    private static let measuringTime = TimeAmount.milliseconds(2)

    /// Ends a unary call with an answer whose rows are still to be read.
    func reply(_ answer: AnswerReading, _ pinned: PinnedAnswers, _ work: LongWork, _ failStop: FailStop) {
        let end = NIODeadline.now() + Self.measuringTime
        do throws(StoreError) {
            while try answer.measureNext() {
                guard NIODeadline.now() > end else { continue }
                guard isLive else { return }
                return work.add { [self] in reply(answer, pinned, work, failStop) }
            }
        } catch {
            failStop.reading(error)
        }
        guard answer.length <= KVService.wholeBytesMax else {
            let body = AnswerBody(length: answer.length, stop: failStop.reading) {
                do throws(StoreError) { return try answer.nextStep() } catch { failStop.reading(error) }
            }
            pinned.add(self, revision: 0, length: answer.length)
            return reply(length: answer.length, body: body)
        }
        reply(size: answer.length) { target in
            do throws(StoreError) { try answer.writeAll(into: target) } catch { failStop.reading(error) }
        }
    }
}

/// A large answer that is produced as the client reads it. Only one slice is in memory at a time.
final class AnswerBody: SlicedBody {
    private static let sliceBytes = 64 << 10

    private var plan: RangePlan?
    /// Bytes that were produced and not taken yet: fields, or a slice that was larger than the room for it.
    private var staged = ByteBuffer()
    private var nextStep: () -> AnswerStep?
    private let stop: (StoreError) -> Never
    /// Bytes of the answer that have not been taken yet.
    private var left: Int
    private let planBytes: Int

    /// - Parameters:
    ///   - length: the size of the whole answer, in bytes.
    ///   - planBytes: memory that the plan takes until the answer ends.
    ///   - first: the step to send before those of `nextStep`.
    ///   - nextStep: returns the next step, or nil at the end.
    init(
        length: Int, planBytes: Int = 0, first: consuming AnswerStep? = nil, stop: @escaping (StoreError) -> Never,
        nextStep: @escaping () -> AnswerStep?
    ) {
        left = length
        self.planBytes = planBytes
        self.stop = stop
        self.nextStep = nextStep
        if let first { take(first) }
    }

    /// The header as the first field of a range response.
    static func header(_ header: ResponseHeader) -> [UInt8] {
        Bytes(count: RangeResponseCodec.prefixSize(header: header)) { buffer in
            var writer = ProtoWriter(buffer)
            RangeResponseCodec.writePrefix(to: &writer, header: header)
        }.array
    }

    /// The memory that the answer holds. It includes the whole of a row that is larger than a slice.
    var heldBytes: Int { planBytes + staged.capacity }

    private func take(_ step: consuming AnswerStep) {
        staged.writeBytes(step.fields)
        plan = step.plan.take()
    }

    func next(maxBytes: Int, into buffer: inout ByteBuffer) -> Bool {
        var room = min(maxBytes, left)
        left -= room
        while room > 0 {
            if staged.readableBytes > 0, let part = staged.readSlice(length: min(room, staged.readableBytes)) {
                buffer.writeImmutableBuffer(part)
                room -= part.readableBytes
                continue
            }
            if staged.capacity > Self.sliceBytes { staged = ByteBuffer() } else { staged.clear() }
            if plan != nil {
                writeRows(into: &buffer, &room)
            } else if let step = nextStep() {
                take(step)
            } else {
                return false
            }
        }
        return left > 0
    }

    /// Produces the next rows. Writes them into `buffer` if they fit, otherwise into `staged`. Drops the plan after the
    /// last rows.
    private func writeRows(into buffer: inout ByteBuffer, _ room: inout Int) {
        let size = plan!.prepareSlice(maxBytes: min(room, Self.sliceBytes))
        if size == 0 {
            plan = nil
        } else if size <= room {
            write(size, into: &buffer)
            room -= size
        } else {
            write(size, into: &staged)
        }
    }

    private func write(_ size: Int, into buffer: inout ByteBuffer) {
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { target in
            do throws(StoreError) {
                try plan!.writeSlice(into: UnsafeMutableRawBufferPointer(rebasing: target[..<size]))
            } catch { stop(error) }
            return size
        }
    }

    func cancelled() {
        plan = nil
        nextStep = { nil }
    }
}
