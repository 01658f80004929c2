import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore
import Synchronization

/// `etcdserverpb.Cluster`, and `Maintenance.MoveLeader`. Owner: the event loop.
final class ClusterService {
    private let requests: LoopRequests
    private let leader: LeaderRequests
    private let leaderWaiters: LeaderWaiters
    private let headers: ResponseHeaders
    private let stateMachine: StateMachine
    private let raft: RaftStatus
    private let replica: Mailbox<ReplicaEvent>
    private let membership: MembershipChanges
    private let addsByTokenOnly: Bool

    init(
        requests: LoopRequests, leader: LeaderRequests, leaderWaiters: LeaderWaiters, headers: ResponseHeaders,
        stateMachine: StateMachine, raft: RaftStatus, replica: Mailbox<ReplicaEvent>, membership: MembershipChanges,
        addsByTokenOnly: Bool
    ) {
        self.requests = requests
        self.leader = leader
        self.leaderWaiters = leaderWaiters
        self.headers = headers
        self.stateMachine = stateMachine
        self.raft = raft
        self.replica = replica
        self.membership = membership
        self.addsByTokenOnly = addsByTokenOnly
    }

    private var own: MemberID { stateMachine.identity.memberID }
    private var isLeader: Bool { raft.leader.load(ordering: .relaxed) == own.rawValue }

    func memberList(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? MemberListRequest(decoding: message) else { return call.fail(RPCStatus(.malformed)) }

        let respond = { [stateMachine, headers] in
            let members = stateMachine.published.withLock { $0.members }
            // Like in etcd, the header has no revision.
            let response = MemberListResponse(
                header: headers.make(revision: 0), members: members.map { MartletWire.Member($0) })
            call.reply(response.encoded().array + MemberRoles.encode(members).array)
        }

        guard request.linearizable else { return respond() }
        requests.linearize { error in
            if let error { return call.fail(RPCStatus(error)) }
            respond()
        }
    }

    /// Adds, removes, updates or promotes a member. The leader checks whether the change is allowed.
    func change(_ call: RPCCall, _ request: LeaderRequest, _ message: UnsafeRawBufferPointer) {
        if request == .memberAdd, addsByTokenOnly {
            let advice = "run `martletctl token create`, and start the new member with --join"
            return call.fail(RPCStatus(.failedPrecondition, "this cluster admits members by token: " + advice))
        }

        let removesThisMember =
            request == .memberRemove && (try? MemberRequest.naming(decoding: message))?.id == own.rawValue
        let body = Bytes(copying: message)
        if let error = membership.refusalWithoutLeader(request, body) { return call.fail(RPCStatus(error)) }

        leader.send(request, body) { [self] result in
            // The leader disconnects a removed member, which may then never get the response.
            if removesThisMember, case .failure = result, membership.isRemoved { return confirmOwnRemoval(call) }

            // The response waits until this member has applied the change, so that the client's next request sees it.
            // The leader has applied it already. A removed member does not wait.
            guard case .success = result, !removesThisMember, !isLeader else { return call.end(result) }
            requests.linearize { _ in call.end(result) }
        }
    }

    private func confirmOwnRemoval(_ call: RPCCall) {
        let others = stateMachine.published.withLock { $0.members }.filter { $0.id != own }
        // A `MemberRemoveResponse` has the same fields.
        let response = MemberListResponse(
            header: headers.make(revision: 0), members: others.map { MartletWire.Member($0) })
        call.reply(response.encoded().array)
    }

    /// Transfers leadership to another member, and responds when that member leads.
    func moveLeader(_ call: RPCCall, _ message: UnsafeRawBufferPointer) {
        guard let request = try? MemberRequest.naming(decoding: message) else {
            return call.fail(RPCStatus(.malformed))
        }

        let target = MemberID(request.id)
        guard isLeader else { return call.fail(RPCStatus(.notLeader)) }

        let members = stateMachine.published.withLock { $0.members }
        guard members.contains(where: { $0.id == target && !$0.isLearner }) else {
            return call.fail(RPCStatus(.badLeaderTransferee))
        }

        // Like in etcd, the response has no header.
        let respond = { call.reply(size: 0) { _ in } }
        // The target leads already.
        guard target != own else { return respond() }

        guard !members.contains(where: { $0.id == target && $0.isStoreOnly }) else {
            return call.fail(RPCStatus(.failedPrecondition, "that member is store-only: choose a server as the leader"))
        }

        guard replica.push(.transferLeadership(to: target)) else {
            return call.fail(RPCStatus(.tooManyRequests))
        }
        leaderWaiters.wait(for: target) { error in
            if let error { return call.fail(RPCStatus(error)) }
            respond()
        }
    }
}
