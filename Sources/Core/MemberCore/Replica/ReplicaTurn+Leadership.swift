import Primitives
import RaftCore
import StateMachine
import Synchronization

/// The reasons for which a leader gives up its leadership.
extension ReplicaTurn {
    func leaveLeadership(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        if fault == .keepsLeadership { return }
        abdicateIfStalled(now: now, view, into: &actions)
        if view.isStopping { handOverToStop(into: &actions) }
        if view.isCorrupt { handOverCorrupt(into: &actions) }
    }

    /// Gives leadership up when the log's disk has not answered for an election timeout. Without peers there is
    /// no other member to lead.
    private func abdicateIfStalled(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        guard replica.hasPeers, view.logBusySince != 0, now > view.logBusySince else { return }
        let nanoseconds = now - view.logBusySince
        guard nanoseconds > options.electionNanoseconds else { return }
        if replica.transferTarget == .none { actions.notes.append(.abdicatesStalled(nanoseconds: nanoseconds)) }
        replica.handle(.abdicate)
    }

    private func handOverToStop(into actions: inout ReplicaActions) {
        let successor = replica.raft.transferCandidate()
        guard replica.transferTarget == .none, successor != .none else { return }
        actions.notes.append(.handsOverToStop(to: successor))
        replica.handle(.transferLeadership(to: successor))
    }

    /// Transfers leadership to a member whose state is right, or steps down when that fails. When no other member's
    /// state is right, this one continues to lead, so that alarms and members can be managed.
    private func handOverCorrupt(into actions: inout ReplicaActions) {
        guard replica.transferTarget == .none else { return }
        let state = stateMachine.published.withLock { $0 }
        let successor = replica.raft.transferCandidate { member, progress in
            progress.recentlyActive && !state.isCorrupt(member)
        }
        guard successor != .none else { return }
        actions.notes.append(.handsOverCorrupt(to: successor))
        replica.handle(.transferLeadership(to: successor))
        replica.handle(.abdicate)
    }
}
