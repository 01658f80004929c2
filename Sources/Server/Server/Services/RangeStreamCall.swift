import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire

/// One `KV.RangeStream` call. Sends the rows of a range in messages of bounded size, all at one revision. The last
/// message also has the header, `more` and `count`. Rows are read when the client takes them. Owner: the event loop.
final class RangeStreamCall: RPCStreamHandler, RPCMessageSource {
    /// Bytes of rows in one message. A single larger row makes a larger message.
    private static let messageBytes = 256 << 10

    private let call: RPCCall
    private let service: KVService
    private let requests: LoopRequests
    private let headers: ResponseHeaders
    private let reads: LoopReads
    private var plan: RangePlan?
    /// Bytes of rows that have not been sent.
    private var bytesLeft = 0
    /// True while another thread reads the records of the next message.
    private var isWaiting = false
    /// The parts of the last message before and after its rows.
    private var header: [UInt8] = []
    private var trailer: [UInt8] = []

    init(
        call: RPCCall, service: KVService, requests: LoopRequests, headers: ResponseHeaders, reads: LoopReads
    ) {
        self.call = call
        self.service = service
        self.requests = requests
        self.headers = headers
        self.reads = reads
    }

    func received(message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.range(message)
            if !request.hasDefaultOrder {
                return call.fail(RPCStatus(.unimplemented, "RangeStream does not support custom sort orders"))
            }

            let filters = [
                request.minModRevision, request.maxModRevision, request.minCreateRevision, request.maxCreateRevision,
            ]
            if filters.contains(where: { $0 != 0 }) {
                return call.fail(RPCStatus(.unimplemented, "RangeStream does not support revision filters"))
            }

            if request.serializable { return try begin(request) }
            let copy = Bytes(copying: message)
            requests.linearize { [self] error in
                if let error { return call.fail(RPCStatus(error)) }
                copy.withUnsafeBytes { bytes in
                    guard let request = try? RangeRequestView(decoding: bytes) else { return }
                    do throws(RequestError) { try begin(request) } catch { call.fail(RPCStatus(error)) }
                }
            }
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    private func begin(_ request: RangeRequestView) throws(RequestError) {
        guard call.isLive else { return }
        guard let plan = try service.plan(request, for: call, later: { [self] in stream($0.take()) }) else { return }
        stream(plan)
    }

    private func stream(_ plan: consuming RangePlan) {
        header = ResponseBody.header(headers.make(revision: plan.headerRevision))
        trailer = ResponseReading.trailer(more: plan.more, count: plan.count)
        bytesLeft = plan.rowBytes
        service.pinned.add(call, revision: plan.queryRevision, length: plan.rowBytes)

        self.plan = consume plan
        call.stream(from: self)
    }

    func nextMessage(_ call: RPCCall) -> Bool {
        guard plan != nil else { return false }
        guard !isWaiting else { return true }

        let size = plan!.prepareSlice(maxBytes: min(Self.messageBytes, call.roomBytes))
        if let missing = plan!.missingRecords() {
            fetch(missing)
            return true
        }

        call.keptBytes = 0
        bytesLeft -= size
        if bytesLeft > 0 {
            send(rowBytes: size, before: [], after: [])
            return true
        }

        send(rowBytes: size, before: header, after: trailer)
        plan = nil
        return false
    }

    private func fetch(_ missing: MissingRecords) {
        isWaiting = true
        reads.fetch(missing, while: { [self] in plan != nil && call.isLive }) { [self] result in
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let records):
                plan!.supply(records)
                isWaiting = false
                call.keptBytes = missing.bytes
                call.bodyReady()
            }
        }
    }

    /// Sends a `RangeStreamResponse`: a range response with the prepared rows between other fields.
    private func send(rowBytes: Int, before: [UInt8], after: [UInt8]) {
        let length = before.count + rowBytes + after.count
        let size = ProtoSize.message(1, count: length)
        let rowsStart = size - length + before.count

        call.send(size: size) { target in
            var writer = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: target[..<rowsStart]))
            writer.messageHeader(1, count: length)
            before.withUnsafeBytes { writer.raw($0) }
            writer.finish()
            target[(rowsStart + rowBytes)...].copyBytes(from: after)

            guard rowBytes > 0 else { return }
            let rows = UnsafeMutableRawBufferPointer(rebasing: target[rowsStart..<rowsStart + rowBytes])
            do throws(StoreError) { try plan!.writeSlice(into: rows) } catch { reads.failStop.reading(error) }
        }
    }

    func halfClosed() {}

    func cancelled() { plan = nil }
}
