import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// `etcdserverpb.KV`. Serves reads, and checks and proposes writes. Owner: the event loop.
final class KVService {
    /// The largest response that is produced at once, in bytes. A larger one is produced in slices, at the speed of the
    /// client.
    static let wholeBytesMax = 128 << 10
    /// The approximate memory that a sorted response needs to remember the position of one row.
    private static let sortedRowBytes = 80

    private let requests: LoopRequests
    private let admission: WriteAdmission
    private let sweeps: SweepWaiters
    private let authorization: Authorization
    private let reads: LoopReads
    private let transactions: ReadOnlyTransactions
    private let headers: ResponseHeaders
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let ranges: Counter
    private let transactionOperationsMax: Int
    let pinned: PinnedResponses
    let durations: LoopDurations

    /// - Parameters:
    ///   - ranges: counts the ranges that are served here.
    ///   - transactionOperationsMax: `--max-txn-ops`.
    init(
        requests: LoopRequests, admission: WriteAdmission, sweeps: SweepWaiters,
        authorization: Authorization, reads: LoopReads, transactions: ReadOnlyTransactions, headers: ResponseHeaders,
        raft: RaftStatus,
        applied: AppliedStatus, ranges: Counter, transactionOperationsMax: Int,
        pinned: PinnedResponses, durations: LoopDurations
    ) {
        self.requests = requests
        self.admission = admission
        self.sweeps = sweeps
        self.authorization = authorization
        self.reads = reads
        self.transactions = transactions
        self.headers = headers
        self.raft = raft
        self.applied = applied
        self.ranges = ranges
        self.transactionOperationsMax = transactionOperationsMax
        self.pinned = pinned
        self.durations = durations
    }

    // MARK: Reads

    func range(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.range(message)
            if request.serializable || raft.servesReadsLocally.load(ordering: .acquiring) {
                return respond(call, request)
            }

            let copy = Bytes(copying: message)
            requests.linearize { [self] error in
                if let error { return call.fail(RPCStatus(error)) }
                copy.withUnsafeBytes { bytes in
                    guard let request = try? RangeRequestView(decoding: bytes) else { return }
                    respond(call, request)
                }
            }
        } catch {
            call.fail(RPCStatus(error))
        }
    }

    private func respond(_ call: RPCCall, _ request: RangeRequestView) {
        let start = NIODeadline.now()
        var hasSucceeded = true
        defer { durations.noteRange(hasSucceeded: hasSucceeded, since: start) }

        let isSorted = !request.hasDefaultOrder
        do throws(RequestError) {
            let plan = try plan(request, for: call, later: { [self] in reply(call, $0.take(), isSorted: isSorted) })
            if let plan { reply(call, plan, isSorted: isSorted) }
        } catch {
            hasSucceeded = false
            call.fail(RPCStatus(error))
        }
    }

    private func reply(_ call: RPCCall, _ plan: consuming RangePlan, isSorted: Bool) {
        let header = headers.make(revision: plan.headerRevision)
        let prefixSize = RangeResponseCodec.prefixSize(header: header)
        let rowBytes = plan.rowBytes
        let more = plan.more
        let count = plan.count
        let size = prefixSize + rowBytes + RangeResponseCodec.trailerSize(more: more, count: count)

        let isSmall = size <= Self.wholeBytesMax
        guard isSmall, plan.prepareSlice(maxBytes: size) == rowBytes else {
            if !isSmall { pinned.add(call, revision: plan.queryRevision, length: size) }
            let planBytes = isSorted ? plan.rowCount * Self.sortedRowBytes : 0
            let first = ResponseStep(fields: ResponseBody.header(header), plan: consume plan)
            let trailer = ResponseBody.Rest.fields(ResponseReading.trailer(more: more, count: count))
            return ResponseBody(
                for: call, length: size, planBytes: planBytes, reads: reads, first: first, rest: trailer
            )
            .send()
        }

        if let missing = plan.missingRecords() { return reply(call, plan, isSorted: isSorted, fetching: missing) }

        // A small response whose rows are all in memory is written straight into the call's buffer.
        var failure: StoreError?
        call.reply(size: size) { target in
            var writer = ProtoWriter(target)
            RangeResponseCodec.writePrefix(to: &writer, header: header)

            let rows = UnsafeMutableRawBufferPointer(rebasing: target[prefixSize..<prefixSize + rowBytes])
            do throws(StoreError) { try plan.writeAll(into: rows) } catch { failure = error }

            var end = ProtoWriter(UnsafeMutableRawBufferPointer(rebasing: target[(prefixSize + rowBytes)...]))
            RangeResponseCodec.writeTrailer(to: &end, more: more, count: count)
        }
        if let failure { reads.failStop.reading(failure) }
    }

    /// Sends a small response once a reader thread has fetched its records.
    private func reply(_ call: RPCCall, _ plan: consuming RangePlan, isSorted: Bool, fetching missing: MissingRecords) {
        // The closure owns the plan, whose pin protects the records until the read has ended or is dropped.
        var waiting: RangePlan? = consume plan

        reads.fetch(missing, while: { call.isLive }) { [self] result in
            guard var plan = waiting.take() else { invariantFailed("records arrived twice for one response") }
            switch result {
            case .failure(let error): call.fail(RPCStatus(error))
            case .success(let records):
                plan.supply(records)
                reply(call, plan, isSorted: isSorted)
            }
        }
    }

    /// Plans a range that the call's user may read. Returns nil if another thread must make the plan. `later` then
    /// receives it, unless the call ends first.
    @inline(__always)
    func plan(
        _ request: RangeRequestView, for call: RPCCall, later: @escaping (MovedPlan) -> Void
    ) throws(RequestError) -> RangePlan? {
        // The alarm can be raised while the read waits for its index.
        if applied.isCorrupt.load(ordering: .relaxed) { throw .corrupt }
        let permit = try authorization.permitRead(call, key: request.key, end: request.rangeEnd)
        ranges.add()

        var plan: RangePlan?
        do throws(StoreError) { plan = try reads.reader.plan(RangeQuery(request)) } catch {
            guard case .wouldBlock(let scope) = error else { throw reads.refusal(error) }
            planLater(request.encoded(), in: scope, for: call, permit, later)
            return nil
        }

        // The plan has fixed the revision.
        try authorization.confirm(permit)
        return plan
    }

    private func planLater(
        _ request: Bytes, in scope: ReaderScope, for call: RPCCall, _ permit: Authorization.ReadPermit,
        _ then: @escaping (MovedPlan) -> Void
    ) {
        reads.plan(scope, while: { call.isLive }) { (reader) throws(StoreError) -> RangePlan in
            var plan: RangePlan?
            try request.withUnsafeBytes { (bytes) throws(StoreError) in
                guard let view = try? RangeRequestView(decoding: bytes) else {
                    invariantFailed("a range that was encoded here cannot be read")
                }
                plan = try reader.plan(RangeQuery(view))
            }
            return plan.take()!
        } then: { [authorization] result in
            do throws(RequestError) {
                let plan = try result.get()
                try authorization.confirm(permit)
                then(plan)
            } catch { call.fail(RPCStatus(error)) }
        }
    }

    func rangeStream(_ call: RPCCall) -> any RPCStreamHandler {
        RangeStreamCall(call: call, service: self, requests: requests, headers: headers, reads: reads)
    }

    // MARK: Writes

    func put(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) {
            let request = try RequestChecks.put(message)
            guard admission.admits(call, growth: SpaceQuota.cost(request), need: { $0.need(request) }) else { return }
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
                if request.isSerializable { return transactions.respond(call, copy) }
                return requests.linearize { [transactions] error in
                    if let error { return call.fail(RPCStatus(error)) }
                    transactions.respond(call, copy)
                }
            }

            guard admission.admits(call, growth: SpaceQuota.cost(request), need: { $0.need(request) }) else { return }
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
