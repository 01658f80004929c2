import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// `etcdserverpb.Maintenance` without snapshots and downgrades. Owner: the event loop. Hashes are made on the
/// maintenance thread.
final class MaintenanceService {
    private let requests: LoopRequests
    private let headers: ResponseHeaders
    private let store: Store
    private let memberStatus: MemberStatus
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let disks: DiskStatus
    private let alarms: ActiveAlarms
    private let version: ClusterVersion
    private let inboxes: Inboxes
    private let metrics: ServerMetrics
    private let quotaBytes: Int64

    /// - Parameter quotaBytes: `--quota-backend-bytes`; negative without a quota.
    init(
        requests: LoopRequests, headers: ResponseHeaders, store: Store, status: MemberStatus, alarms: ActiveAlarms,
        version: ClusterVersion, inboxes: Inboxes, metrics: ServerMetrics, quotaBytes: Int64
    ) {
        self.requests = requests
        self.headers = headers
        self.store = store
        memberStatus = status
        raft = status.raft
        applied = status.applied
        disks = status.disks
        self.alarms = alarms
        self.version = version
        self.inboxes = inboxes
        self.metrics = metrics
        self.quotaBytes = quotaBytes
    }

    func status(_ call: RPCCall) {
        let leader = raft.leader.load(ordering: .relaxed)
        var errors = leader == 0 ? ["etcdserver: no leader"] : []
        errors += memberStatus.stalls().map(\.text)
        if disks.isLogFull.load(ordering: .relaxed) { errors.append("the disk of the log is full") }
        if disks.isStoreFull.load(ordering: .relaxed) { errors.append("the disk of the store is full") }
        errors += alarms.current.map { alarm in
            // etcd prints the protobuf message, which omits an ID of 0.
            (alarm.member.rawValue == 0 ? "" : "memberID:\(alarm.member.rawValue) ") + "alarm:\(alarm.kind.name) "
        }

        let sizes = store.backendSizes
        // Revisions that are not persisted yet count as in use, so the sum can exceed the size of the file.
        let fileBytes = max(sizes.fileBytes, sizes.inUseBytes)

        // The applied index can be newer than the published commit index, because another thread publishes that. An
        // applied entry is committed, so the larger number counts.
        let appliedIndex = applied.appliedIndex.load(ordering: .acquiring)
        let committed = max(raft.commitIndex.load(ordering: .acquiring), appliedIndex)

        let target = version.downgradeTarget
        let response = StatusResponse(
            header: headers.current, version: ProductVersion.api,
            databaseSize: Int64(fileBytes), leader: leader,
            raftIndex: committed,
            raftTerm: raft.term.load(ordering: .relaxed),
            raftAppliedIndex: appliedIndex, errors: errors,
            databaseSizeInUse: Int64(sizes.inUseBytes), isLearner: applied.isLearner.load(ordering: .relaxed),
            storageVersion: version.current.full, databaseSizeQuota: quotaBytes,
            downgradeInfo: DowngradeInfo(enabled: target != nil, targetVersion: target?.full ?? ""))
        call.reply(response.encoded().array)
    }

    func alarm(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? AlarmRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }
        guard request.action == StateMachine.AlarmAction.get else {
            return requests.propose(call, fieldNumber: InternalRaftRequest.FieldNumber.alarm, body: message)
        }

        let matching = alarms.current.filter { request.alarm == 0 || $0.kind.apiType == request.alarm }
        let response = AlarmResponse(
            header: headers.current,
            alarms: matching.map { AlarmMember(memberID: $0.member.rawValue, alarm: $0.kind.apiType) })
        call.reply(response.encoded().array)
    }

    /// Responds when the disk space of removed data has been returned to the file system. Other requests do not wait
    /// for this.
    func defragment(_ call: RPCCall) {
        let request = DefragmentRequest { result in
            call.eventLoop.execute {
                switch result {
                // As in etcd, the response has no header.
                case .done: call.reply([])
                case .failed(let reason): call.fail(RPCStatus(.internal, "etcdserver: defragment: \(reason)"))
                case nil: call.fail(RPCStatus(.stopped))
                }
            }
        }

        guard inboxes.defragment.push(request) else {
            let isStopping = inboxes.isStopping.load(ordering: .relaxed)
            return call.fail(RPCStatus(isStopping ? .stopped : .tooManyRequests))
        }
        inboxes.backendSignal.raise()
    }

    func hash(_ call: RPCCall) {
        run(call, measured: metrics.hashDuration) { reader throws(StoreError) in
            try reader.hash()
        } then: { [headers] hash in
            HashResponse(header: headers.current, hash: hash).encoded()
        }
    }

    func hashKV(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? HashKVRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }

        requests.linearize { [self] error in
            if let error { return call.fail(RPCStatus(error)) }
            run(call, measured: metrics.hashRevisionDuration) { reader throws(StoreError) in
                try reader.hashKV(revision: request.revision)
            } then: { [headers] result in
                HashKVResponse(
                    header: headers.current, hash: result.hash, compactRevision: result.compactRevision,
                    hashRevision: result.hashRevision
                ).encoded()
            }
        }
    }

    /// Runs a long read on the maintenance thread and responds on the loop.
    private func run<T: Sendable>(
        _ call: RPCCall, measured durations: Histogram,
        _ body: @escaping @Sendable (StoreReader) throws(StoreError) -> T,
        then encode: @escaping (T) -> Bytes
    ) {
        let encoder = NIOLoopBound(encode, eventLoop: call.eventLoop)
        let clock = SystemClock()

        let job = MaintenanceJob { reader throws(StoreError) in
            let result: Result<T, RequestError>
            let start = clock.now()
            defer { durations.observe(nanoseconds: clock.now() - start) }

            do throws(StoreError) { result = .success(try body(reader)) } catch {
                switch error {
                case .compacted: result = .failure(.compacted)
                case .futureRevision: result = .failure(.futureRevision)
                default: throw error
                }
            }

            call.eventLoop.execute {
                switch result {
                case .success(let value): call.reply(encoder.value(value).array)
                case .failure(let error): call.fail(RPCStatus(error))
                }
            }
        }

        if !inboxes.maintenance.push(job) { call.fail(RPCStatus(.tooManyRequests)) }
    }
}

extension AlarmKind {
    /// The name in `etcdserverpb.AlarmType`.
    package var name: String {
        switch self {
        case .noSpace, .diskFull: "NOSPACE"
        case .corrupt: "CORRUPT"
        }
    }
}
