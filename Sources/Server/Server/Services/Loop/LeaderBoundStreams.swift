import MartletIOInterfaces
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import NIOCore
import Synchronization

/// Calls of clients that ask for an error when the leader is lost. Source: docs/internals/etcd-behaviour.md, section 1.
///
/// A follower of etcd notices a dead leader only after an election timeout, so its clients hardly ever see the
/// election. This member notices it at once. To hide the election too, it holds new calls for up to an election
/// timeout.
///
/// Owner: the event loop.
final class LeaderBoundStreams {
    private struct Held {
        let call: RPCCall
        let timer: Scheduled<Void>
        let resume: () -> Void
    }

    private let raft: RaftStatus
    private let clock = SystemClock()
    private let electionNanoseconds: UInt64
    private var calls: [RPCCall] = []
    /// The calls that wait for the end of an election, in the order of their arrival.
    private var held: [Held] = []

    init(raft: RaftStatus, electionNanoseconds: UInt64) {
        self.raft = raft
        self.electionNanoseconds = electionNanoseconds
    }

    // MARK: New calls

    /// Holds a call that has found no leader, and runs `resume` when there is one. Fails the call when the leader has
    /// been lost for an election timeout.
    func hold(_ call: RPCCall, then resume: @escaping () -> Void) {
        // `leaderlessSince` is 0 if a leader was elected after the caller's check. A call of `release` then follows.
        let since = raft.leaderlessSince.load(ordering: .relaxed)
        let now = clock.now()
        let end = (since == 0 ? now : since) + electionNanoseconds
        guard now < end else { return call.fail(RPCStatus(.noLeader)) }

        let timer = call.eventLoop.scheduleTask(in: .nanoseconds(Int64(end - now))) {
            if call.isLive { call.fail(RPCStatus(.noLeader)) }
        }
        held.append(Held(call: call, timer: timer, resume: resume))
    }

    /// Resumes the held calls if a leader is known. Called when the leader changes.
    func release() {
        guard !held.isEmpty, raft.leader.load(ordering: .relaxed) != 0 else { return }

        let released = held
        held = []
        for waiter in released {
            waiter.timer.cancel()
            if waiter.call.isLive { waiter.resume() }
        }
    }

    // MARK: Open streams

    func add(_ call: RPCCall) { calls.append(call) }

    /// Ends the streams when there has been no leader for three election timeouts. Called several times a second.
    func tick() {
        held.removeAll { !$0.call.isLive }
        calls.removeAll { !$0.isLive }

        let since = raft.leaderlessSince.load(ordering: .relaxed)
        guard !calls.isEmpty, since != 0, clock.now() > since + 3 * electionNanoseconds else { return }

        let ended = calls
        calls = []
        for call in ended { call.fail(RPCStatus(.noLeader)) }
    }
}
