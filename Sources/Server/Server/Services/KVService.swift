import MVCC
import NIOCore
import Primitives
import StateMachine
import Synchronization
import Transport
import Wire

/// `etcdserverpb.KV`. Answers reads, checks and proposes writes. Owner: the event loop.
final class KVService {
    /// The largest answer that is produced at once, in bytes. A larger one is produced in slices, at the speed of the
    /// client.
    static let wholeBytesMax = 128 << 10
    /// The approximate memory that a sorted answer needs to remember the position of one row.
    private static let sortedRowBytes = 80

    private let requests: LoopRequests
    private let admission: WriteAdmission
    private let sweeps: SweepWaiters
    private let authorization: Authorization
    private let reader: StoreReader
    private let headers: ResponseHeaders
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let ranges: Counter
    private let transactionOperationsMax: Int
    private let failStop: FailStop
    let pinned: PinnedAnswers
    let durations: LoopDurations

    /// - Parameters:
    ///   - ranges: counts the ranges that are answered here.
    ///   - transactionOperationsMax: `--max-txn-ops`.
    init(
        requests: LoopRequests, admission: WriteAdmission, sweeps: SweepWaiters,
        authorization: Authorization, reader: StoreReader, headers: ResponseHeaders, raft: RaftStatus,
        applied: AppliedStatus, ranges: Counter, transactionOperationsMax: Int, failStop: FailStop,
        pinned: PinnedAnswers, durations: LoopDurations
    ) {
        self.requests = requests
        self.admission = admission
        self.sweeps = sweeps
        self.authorization = authorization
        self.reader = reader
        self.headers = headers
        self.raft = raft
        self.applied = applied
        self.ranges = ranges
        self.transactionOperationsMax = transactionOperationsMax
        self.failStop = failStop
        self.pinned = pinned
        self.durations = durations
    }

    // MARK: Reads

    func range(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.range(message)
            if request.serializable || raft.servesReadsLocally.load(ordering: .acquiring) {
                return answer(call, request)
            }
            let copy = Bytes(copying: message)
            requests.linearize { [self] error in
                if let error { return call.fail(RPCStatus(error)) }
                copy.withUnsafeBytes { bytes in
                    guard let request = try? RangeRequestView(decoding: bytes) else { return }
                    answer(call, request)
                }
            }
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    private func answer(_ call: RPCCall, _ request: RangeRequestView) {
        let start = NIODeadline.now()
        var hasSucceeded = true
        defer { durations.noteRange(hasSucceeded: hasSucceeded, since: start) }
        do throws(RequestError) {
            var plan = try plan(request, for: call)
            let header = headers.make(revision: plan.headerRevision)
            let prefixSize = RangeResponseCodec.prefixSize(header: header)
            let rowBytes = plan.rowBytes
            let trailerSize = RangeResponseCodec.trailerSize(more: plan.more, count: plan.count)
            let size = prefixSize + rowBytes + trailerSize
            guard size <= Self.wholeBytesMax else {
                pinned.add(call, revision: plan.queryRevision, length: size)
                let planBytes = request.hasDefaultOrder ? 0 : plan.rowCount * Self.sortedRowBytes
                let body = body(consume plan, header: header, length: size, planBytes: planBytes)
                return call.reply(length: size, body: body)
            }
            var failure: StoreError?
            let (more, count) = (plan.more, plan.count)
            call.reply(size: size) { target in
                var writer = ProtoWriter(target)
                RangeResponseCodec.writePrefix(to: &writer, header: header)
                let rows = UnsafeMutableRawBufferPointer(rebasing: target[prefixSize..<prefixSize + rowBytes])
                do throws(StoreError) { try plan.writeAll(into: rows) } catch { failure = error }
                var end = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: target[(prefixSize + rowBytes)...]))
                RangeResponseCodec.writeTrailer(to: &end, more: more, count: count)
            }
            if let failure { failStop.reading(failure) }
        } catch {
            hasSucceeded = false
            call.fail(RPCStatus(error))
        }
    }

    /// Makes the body of a large answer: the header, the rows, and the fields after them.
    private func body(
        _ plan: consuming RangePlan, header: ResponseHeader, length: Int, planBytes: Int
    ) -> AnswerBody {
        var trailer: [UInt8]? = AnswerReading.trailer(more: plan.more, count: plan.count)
        let first = AnswerStep(fields: AnswerBody.header(header), plan: consume plan)
        return AnswerBody(length: length, planBytes: planBytes, first: first, stop: failStop.reading) {
            trailer.take().map { AnswerStep(fields: $0, plan: nil) }
        }
    }

    /// Plans a range that the call's user may read.
    func plan(_ request: RangeRequestView, for call: RPCCall) throws(RequestError) -> RangePlan {
        // The alarm can be raised while the read waits for its index.
        if applied.isCorrupt.load(ordering: .relaxed) { throw .corrupt }
        let permit = try authorization.permitRead(call, key: request.key, end: request.rangeEnd)
        ranges.add()
        let plan = try plan(request)
        // The plan has fixed the revision.
        try authorization.confirm(permit)
        return plan
    }

    /// Plans a range. Refusals are thrown; a damaged store ends the process.
    private func plan(_ request: RangeRequestView) throws(RequestError) -> RangePlan {
        do throws(StoreError) {
            return try reader.plan(RangeQuery(request))
        } catch {
            switch error {
            case .compacted: throw .compacted
            case .futureRevision: throw .futureRevision
            default: failStop.reading(error)
            }
        }
    }

    func rangeStream(_ call: RPCCall) -> any RPCStreamHandler {
        RangeStreamCall(call: call, service: self, requests: requests, headers: headers, failStop: failStop)
    }

    // MARK: Writes

    func put(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.put(message)
            guard admission.admits(call, growth: SpaceQuota.cost(request)) else { return }
            requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.put, body: message)
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    func deleteRange(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            try RequestChecks.deleteRange(message)
            requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.deleteRange, body: message)
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    func txn(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.txn(message, operationsMax: transactionOperationsMax)
            if request.isReadOnly {
                call.isReadOnly = true
                let copy = Bytes(copying: message)
                if request.isSerializable { return requests.readOnly(call, request: copy) }
                return requests.linearize { [requests] error in
                    if let error { return call.fail(RPCStatus(error)) }
                    requests.readOnly(call, request: copy)
                }
            }
            guard admission.admits(call, growth: SpaceQuota.cost(request)) else { return }
            requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.txn, body: message)
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    func compact(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? CompactionRequest(decoding: message) else {
            return call.fail(RPCStatus(.malformed))
        }
        guard request.physical else {
            return requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.compaction, body: message)
        }
        requests.propose(
            fieldNumber: InternalRaftRequest.FieldNumber.compaction, body: Bytes(copying: message)
        ) { [sweeps] result in
            switch result {
            case .success(let response): sweeps.add(request.revision, call, response: response)
            case .failure(let error): call.fail(RPCStatus(error))
            }
        }
    }
}
