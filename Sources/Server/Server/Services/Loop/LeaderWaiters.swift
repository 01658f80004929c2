import MartletPrimitives
import MartletStateMachine
import NIOCore
import Synchronization

/// Calls that wait until a certain member leads. Owner: the event loop.
final class LeaderWaiters {
    private struct Waiter {
        let member: MemberID
        let deadline: NIODeadline
        let action: (RequestError?) -> Void
    }

    private let raft: RaftStatus
    private let timeout: TimeAmount
    private var waiters: [Waiter] = []

    init(raft: RaftStatus, timeout: TimeAmount) {
        self.raft = raft
        self.timeout = timeout
    }

    /// Runs `action` when `member` leads. If it does not lead in time, runs `action` with `.timeout`.
    func wait(for member: MemberID, then action: @escaping (RequestError?) -> Void) {
        waiters.append(Waiter(member: member, deadline: .now() + timeout, action: action))
        release()
    }

    /// Completes the waiters whose member leads or whose deadline has passed. Called when the leader changes, and
    /// several times a second.
    func release() {
        guard !waiters.isEmpty else { return }

        let leader = MemberID(raft.leader.load(ordering: .relaxed))
        let now = NIODeadline.now()
        let ended = waiters.filter { $0.member == leader || $0.deadline <= now }
        waiters.removeAll { $0.member == leader || $0.deadline <= now }
        for waiter in ended { waiter.action(waiter.member == leader ? nil : .timeout) }
    }

    func stop() {
        let ended = waiters
        waiters = []
        for waiter in ended { waiter.action(.stopped) }
    }
}
