import MartletConsole
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
package import MartletTransport
import MartletWire
package import NIOCore
import Synchronization

/// Sends each call to its service. One for each event loop; owner: that loop.
package final class LoopDispatcher: RPCDispatcher {
    /// The methods of `Wire` as the transport's table. A method's index is its raw value.
    static let table = RPCMethodTable(
        MartletWire.RPCMethod.table.map { description in
            let kind: RPCKind =
                switch description.streaming {
                case .unary: .unary
                case .serverStreaming: .serverStreaming
                case .bidirectional: .bidirectional
                }
            return (String(decoding: description.path.array, as: UTF8.self), kind)
        })

    private let services: LoopServices
    private let authorization: Authorization
    private let requests: LoopRequests
    private let leaderBound: LeaderBoundStreams
    private let raft: RaftStatus
    private let applied: AppliedStatus
    private let activity: LoopActivity?
    private let lines = WaitingLines()

    /// - Parameter leaderBound: tracks the streams that require a leader.
    init(
        services: LoopServices, authorization: Authorization, requests: LoopRequests, leaderBound: LeaderBoundStreams,
        raft: RaftStatus, applied: AppliedStatus, activity: LoopActivity?
    ) {
        self.services = services
        self.authorization = authorization
        self.requests = requests
        self.leaderBound = leaderBound
        self.raft = raft
        self.applied = applied
        self.activity = activity
    }

    package var methodCount: Int { Self.table.count }
    package func resolve(path: UnsafeRawBufferPointer) -> MartletTransport.RPCMethod? { Self.table.find(path) }
    package func hasService(_ service: String) -> Bool { Self.table.hasService(service) }

    package func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {
        guard let method = MartletWire.RPCMethod(rawValue: call.method.index) else { return unimplemented(call) }

        let refusal = condition.refusal(
            of: method, isSerializable: { (try? RangeRequestView(decoding: message))?.serializable == true },
            requiresLeader: { call.requiresLeader })
        if refusal == .noLeader {
            let copy = Bytes(copying: message)
            return leaderBound.hold(call) { [self] in copy.withUnsafeBytes { unary(call, message: $0) } }
        }
        if let refusal { return call.fail(RPCStatus(refusal)) }

        guard authorization.isEnabled else { return serve(call, method, message) }
        guard authorization.mustWait(call) else { return serveIfAdmitted(call, method, message) }

        // This member does not know the call's token yet, so it catches up with the log first.
        let copy = Bytes(copying: message)
        requests.linearize { [self] error in
            if let error { return call.fail(RPCStatus(error)) }
            copy.withUnsafeBytes { serveIfAdmitted(call, method, $0) }
        }
    }

    package func unaryEnded(_ call: RPCCall, after duration: TimeAmount) {
        guard let method = MartletWire.RPCMethod(rawValue: call.method.index) else { return }
        services.kv.durations.noteRequest(
            method, isReadOnly: call.isReadOnly, hasSucceeded: call.hasSucceeded, duration: duration)

        switch method {
        case .range: activity?.noteCall(isWrite: false, nanoseconds: duration.nanoseconds)
        case .put, .deleteRange, .txn: activity?.noteCall(isWrite: !call.isReadOnly, nanoseconds: duration.nanoseconds)
        default: break
        }
    }

    private func contest(of call: RPCCall) -> Contest { Contest(lines: lines, user: authorization.principal(of: call)) }

    private func serveIfAdmitted(_ call: RPCCall, _ method: MartletWire.RPCMethod, _ message: UnsafeRawBufferPointer) {
        do throws(RequestError) { try authorization.admit(call, to: method, message) } catch {
            return call.fail(RPCStatus(error))
        }
        serve(call, method, message)
    }

    private func serve(_ call: RPCCall, _ method: MartletWire.RPCMethod, _ message: UnsafeRawBufferPointer) {
        switch method {
        case .range: services.kv.range(call, message)
        case .put: services.kv.put(call, message)
        case .deleteRange: services.kv.deleteRange(call, message)
        case .txn: services.kv.txn(call, message)
        case .compact: services.kv.compact(call, message)
        case .leaseGrant: services.lease.grant(call, message)
        case .leaseRevoke: services.lease.revoke(call, message)
        case .leaseTimeToLive: services.lease.timeToLive(call, message)
        case .leaseLeases: services.lease.leases(call)
        case .memberList: services.cluster.memberList(call, message)
        case .memberAdd: services.cluster.change(call, .memberAdd, message)
        case .memberRemove: services.cluster.change(call, .memberRemove, message)
        case .memberUpdate: services.cluster.change(call, .memberUpdate, message)
        case .memberPromote: services.cluster.change(call, .memberPromote, message)
        case .alarm: services.maintenance.alarm(call, message)
        case .status: services.maintenance.status(call)
        case .defragment: services.maintenance.defragment(call)
        case .hash: services.maintenance.hash(call)
        case .hashKV: services.maintenance.hashKV(call, message)
        case .downgrade: services.downgrade.downgrade(call, message)
        case .moveLeader: services.cluster.moveLeader(call, message)
        case .authenticate: services.auth.authenticate(call, message)
        case .authStatus: services.auth.status(call)
        case .authUserAdd: services.auth.addUser(call, message)
        case .authUserChangePassword: services.auth.changePassword(call, message)
        case .authUserGet: services.auth.user(call, message)
        case .authUserList: services.auth.users(call)
        case .authRoleGet: services.auth.role(call, message)
        case .authRoleList: services.auth.roles(call)
        case .authEnable, .authDisable, .authUserDelete, .authUserGrantRole, .authUserRevokeRole, .authRoleAdd,
            .authRoleDelete, .authRoleGrantPermission, .authRoleRevokePermission:
            services.auth.change(call, method, message)
        case .lock: LockService(dispatcher: self).lock(call, message, in: contest(of: call))
        case .unlock: LockService(dispatcher: self).unlock(call, message)
        case .electionCampaign: ElectionService(dispatcher: self).campaign(call, message, in: contest(of: call))
        case .electionProclaim: ElectionService(dispatcher: self).proclaim(call, message)
        case .electionLeader: ElectionService(dispatcher: self).leader(call, message)
        case .electionResign: ElectionService(dispatcher: self).resign(call, message)
        case .healthCheck: services.health.check(call, message)
        default: unimplemented(call)
        }
    }

    package func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? {
        let method = MartletWire.RPCMethod(rawValue: call.method.index)
        let requiresLeader = call.requiresLeader
        if let refusal = condition.refusal(ofStream: method, requiresLeader: requiresLeader) {
            guard refusal == .noLeader else {
                call.fail(RPCStatus(refusal))
                return nil
            }

            let stream = DeferredStream(call) { [self] in callStarted(call) }
            leaderBound.hold(call) { stream.begin() }
            return call.isLive ? stream : nil
        }

        if requiresLeader { leaderBound.add(call) }
        guard authorization.isEnabled else { return open(call, method) }
        guard authorization.mustWait(call) else { return openIfAdmitted(call, method) }

        // This member does not know the call's token yet, so it catches up with the log first.
        let stream = DeferredStream(call) { [self] in openIfAdmitted(call, method) }
        requests.linearize { error in
            if let error { return call.fail(RPCStatus(error)) }
            stream.begin()
        }
        return stream
    }

    private func openIfAdmitted(_ call: RPCCall, _ method: MartletWire.RPCMethod?) -> (any RPCStreamHandler)? {
        do throws(RequestError) {
            if let method { try authorization.admit(call, to: method, .empty) }
            return open(call, method)
        } catch {
            call.fail(RPCStatus(error))
            return nil
        }
    }

    private func open(_ call: RPCCall, _ method: MartletWire.RPCMethod?) -> (any RPCStreamHandler)? {
        switch method {
        case .rangeStream: return services.kv.rangeStream(call)
        case .watch: return services.watch.open(call)
        case .leaseKeepAlive: return services.lease.keepAlive(call)
        case .electionObserve:
            return ElectionService(dispatcher: self).observe(call, as: authorization.principal(of: call))
        case .healthWatch: return services.health.watch(call)
        case .snapshot: return services.snapshot.open(call)
        default:
            unimplemented(call)
            return nil
        }
    }

    private var condition: MemberCondition {
        MemberCondition(
            isLearner: applied.isLearner.load(ordering: .relaxed),
            isCorrupt: applied.isCorrupt.load(ordering: .relaxed),
            hasLeader: raft.leader.load(ordering: .relaxed) != 0)
    }

    /// Fails a call to a method that Martlet does not implement.
    private func unimplemented(_ call: RPCCall) {
        let description = MartletWire.RPCMethod(rawValue: call.method.index)?.description
        let name = description.map { "\($0.name)" } ?? "?"
        call.fail(RPCStatus(.unimplemented, "method \(name) not implemented"))
    }
}

extension RPCCall {
    /// True if the client asks for an error, instead of a wait, when there is no leader. Source:
    /// docs/internals/etcd-behaviour.md, section 1.
    fileprivate var requiresLeader: Bool { metadata("hasleader") == "true" }
}
