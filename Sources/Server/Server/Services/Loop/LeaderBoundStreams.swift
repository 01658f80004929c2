import IOInterfaces
import StateMachine
import Synchronization
import Transport

/// Streams of clients that ask for an error when the leader is lost. Source: docs/etcd-behaviour.md, section 1.
///
/// Owner: the event loop.
final class LeaderBoundStreams {
    private let raft: RaftStatus
    private let inboxes: Inboxes
    private let clock = SystemClock()
    /// The time without a leader after which the streams end.
    private let patienceNanoseconds: UInt64
    private var calls: [RPCCall] = []

    init(raft: RaftStatus, inboxes: Inboxes, electionNanoseconds: UInt64) {
        self.raft = raft
        self.inboxes = inboxes
        patienceNanoseconds = 3 * electionNanoseconds
    }

    func add(_ call: RPCCall) {
        calls.append(call)
        // Wakes the replica, which may be about to pause the timers that detect a lost leader.
        if inboxes.leaderBoundStreams.add(1, ordering: .relaxed).oldValue == 0 { inboxes.replica.wake() }
    }

    var needsTicks: Bool { !calls.isEmpty && raft.leaderlessSince.load(ordering: .relaxed) != 0 }

    /// Ends the streams when there has been no leader for three election timeouts. Called several times a second.
    func tick() {
        let count = calls.count
        defer { inboxes.leaderBoundStreams.subtract(count - calls.count, ordering: .relaxed) }
        calls.removeAll { !$0.isLive }
        let since = raft.leaderlessSince.load(ordering: .relaxed)
        guard !calls.isEmpty, since != 0, clock.now() > since + patienceNanoseconds else { return }
        let ended = calls
        calls = []
        for call in ended { call.fail(RPCStatus(.noLeader)) }
    }
}
