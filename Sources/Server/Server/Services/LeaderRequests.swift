import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Sends the leader those requests that only it can serve. If this member leads, it serves them itself. Without a
/// leader or a connection to it, a request waits until its timeout. `LeaderCall` makes the decisions.
///
/// Owner: the event loop.
final class LeaderRequests {
    typealias Completion = (Result<Bytes, RPCStatus>) -> Void

    private static let retryInterval = TimeAmount.nanoseconds(Int64(LeaderCall.retryNanoseconds))

    private let eventLoop: any EventLoop
    private let own: MemberID
    private let raft: RaftStatus
    private let peers: PeerNetwork
    private let responses: LeaderResponses
    private let growth: GrowthGuard
    private let timeout: TimeAmount

    /// - Parameters:
    ///   - own: this member.
    ///   - answers: serves the requests while this member leads.
    ///   - timeout: how long a request may take.
    init(
        eventLoop: any EventLoop, own: MemberID, raft: RaftStatus, peers: PeerNetwork, answers: LeaderResponses,
        growth: GrowthGuard, timeout: TimeAmount
    ) {
        self.eventLoop = eventLoop
        self.own = own
        self.raft = raft
        self.peers = peers
        self.responses = answers
        self.growth = growth
        self.timeout = timeout
    }

    func send(_ request: LeaderRequest, _ body: Bytes, then action: @escaping Completion) {
        if let refusal = growth.refusal(of: request) { return action(.failure(refusal)) }

        let deadline = NIODeadline.now() + timeout
        attempt(LeaderCall(request, deadline: deadline.uptimeNanoseconds), body, then: action)
    }

    private var leader: MemberID { MemberID(raft.leader.load(ordering: .relaxed)) }

    private func attempt(_ call: LeaderCall, _ body: Bytes, then action: @escaping Completion) {
        let step = call.attempt(leader: leader, own: own, now: NIODeadline.now().uptimeNanoseconds)
        execute(step, call, body, nil, then: action)
    }

    /// - Parameter lastError: the error of the previous attempt, if any.
    private func execute(
        _ step: LeaderCall.Step, _ call: LeaderCall, _ body: Bytes, _ lastError: RPCStatus?,
        then action: @escaping Completion
    ) {
        let settle: (Result<Bytes, PeerCallFailure>) -> Void = { [self] result in
            switch result {
            case .success(let bytes): action(.success(bytes))
            case .failure(let failure):
                let step = call.next(after: failure.kind, now: NIODeadline.now().uptimeNanoseconds)
                execute(step, call, body, failure.status, then: action)
            }
        }

        switch step {
        case .answer:
            responses.respond(call.request, body) { result in
                settle(result.mapError { PeerCallFailure(status: RPCStatus($0), wasSent: true) })
            }
        case .ask(let member): ask(member, call, body, then: settle)
        case .retry:
            eventLoop.assumeIsolated().scheduleTask(in: Self.retryInterval) { [self] in
                attempt(call, body, then: action)
            }
        case .fail(let error): action(.failure(RPCStatus(error)))
        case .failWithResponse: action(.failure(lastError ?? RPCStatus(.notLeader)))
        }
    }

    private func ask(
        _ member: MemberID, _ call: LeaderCall, _ body: Bytes,
        then settle: @escaping (Result<Bytes, PeerCallFailure>) -> Void
    ) {
        let attempt = Attempt(settle)
        let loop = eventLoop
        let bound = NIOLoopBound(attempt, eventLoop: eventLoop)

        let timeout = max(.uptimeNanoseconds(call.deadline) - .now(), .milliseconds(1))
        peers.call(to: member, method: PeerCallKind.leader(call.request).number, body: body, timeout: timeout) {
            result in
            loop.execute { bound.value.end(result) }
        }

        watch(attempt, of: call, asked: member)
    }

    /// Polls for a change of the leader, and fails the attempt if the change makes it obsolete.
    private func watch(_ attempt: Attempt, of call: LeaderCall, asked: MemberID) {
        eventLoop.assumeIsolated().scheduleTask(in: Self.retryInterval) { [self] in
            guard !attempt.isOver else { return }
            if call.isObsolete(asked: asked, leader: leader) {
                attempt.end(.failure(PeerCallFailure(status: RPCStatus(.notLeader), wasSent: true)))
            } else {
                watch(attempt, of: call, asked: asked)
            }
        }
    }

    /// A request that was sent to one leader. It ends with the response or with a change of the leader, whichever comes
    /// first.
    private final class Attempt {
        private var action: ((Result<Bytes, PeerCallFailure>) -> Void)?

        init(_ action: @escaping (Result<Bytes, PeerCallFailure>) -> Void) { self.action = action }

        var isOver: Bool { action == nil }

        func end(_ result: Result<Bytes, PeerCallFailure>) {
            let completion = action
            action = nil
            completion?(result)
        }
    }
}

extension PeerCallFailure {
    /// Classifies the failure. An UNAVAILABLE or DEADLINE_EXCEEDED with etcd's prefix comes from the other member.
    /// Without the prefix, it comes from the connection.
    var kind: LeaderCall.Failure {
        if !wasSent { return .notSent }
        if status == RPCStatus(.notLeader) || status == RPCStatus(.noLeader) { return .notLeader }

        let hasConnectionErrorCode = status.code == .unavailable || status.code == .deadlineExceeded
        return hasConnectionErrorCode && !status.message.hasPrefix("etcdserver: ") ? .connectionLost : .refused
    }
}
