import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Synchronization

/// The reasons for which a leader gives up its leadership.
extension ReplicaTurn {
    /// A successor must acknowledge entries this many times faster than the leader's disk responds. One operation of
    /// the log can take several syncs, and an election costs two more.
    private static let successorSpeedup: UInt64 = 4
    /// The election timeouts between two attempts of a store-only leader to hand over. Writes wait during each, so the
    /// pause doubles while the attempts follow each other.
    private static let handOverPauseElections: ClosedRange<UInt64> = 4...128

    var isStoreOnly: Bool { replica.raft.reserves.contains(replica.id) }

    mutating func leaveLeadership(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        guard replica.hasPeers else { return }

        ackTimes.tick(replica, now: now)
        abdicateIfStalled(now: now, view, into: &actions)
        if applyMonitor.hangs { abdicateForApply(into: &actions) }
        if view.isStopping { handOverToStop(into: &actions) }
        if view.isCorrupt { handOverCorrupt(into: &actions) }
        if isStoreOnly, now >= nextHandOver.time { handOverToServer(now: now, into: &actions) }
    }

    /// A store-only member leads only until a server has caught up.
    private mutating func handOverToServer(now: UInt64, into actions: inout ReplicaActions) {
        guard replica.transferTarget == .none, replica.isReadyLeader else { return }

        let state = stateMachine.published.withLock { $0 }
        let successor: MemberID = serverToLead { member, progress in
            progress.recentlyActive && progress.match >= replica.commit && applyMonitor.keepsUp(member)
                && !state.isCorrupt(member)
        }
        guard successor != .none else { return }

        let limits = Self.handOverPauseElections
        let election = options.electionNanoseconds
        let isRepeated: Bool = now < nextHandOver.time + limits.upperBound * election
        let doubledPause: UInt64 = isRepeated ? 2 * nextHandOver.pauseElections : 0
        let pause: UInt64 = min(max(doubledPause, limits.lowerBound), limits.upperBound)
        nextHandOver = (now + pause * election, pause)

        actions.notes.append(.handsOverToServer(to: successor))
        replica.handle(.transferLeadership(to: successor))
    }

    /// Returns the best successor among the servers. A store-only member would only hand the leadership back.
    private func serverToLead(where isEligible: (MemberID, Progress) -> Bool) -> MemberID {
        let reserves: [MemberID] = replica.raft.reserves
        return replica.raft.transferCandidate { !reserves.contains($0) && isEligible($0, $1) }
    }

    /// Gives up leadership if the log's disk has not responded for an election timeout, and another member has stored
    /// entries that are not yet durable here, in much less time. When all disks are slow, the leader stays.
    private func abdicateIfStalled(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        guard view.logBusySince != 0, now > view.logBusySince + options.electionNanoseconds else { return }

        let nanoseconds = now - view.logBusySince
        let durable = replica.raft.durableIndex
        let successor = serverToLead { member, progress in
            progress.match > durable && ackTimes.nanoseconds(of: member) < nanoseconds / Self.successorSpeedup
        }
        guard successor != .none else { return }

        if replica.transferTarget == .none {
            actions.notes.append(.abdicatesStalled(nanoseconds: nanoseconds))
            replica.handle(.transferLeadership(to: successor))
        }
        replica.handle(.abdicate)
    }

    /// Called at each tick, in any role: a member that hangs can still win an election.
    mutating func watchApply() {
        // The state machine reports only the end of a batch. The store also shows the progress within it.
        let applied = replica.applied == replica.handedOut ? replica.applied : stateMachine.store.numbers().appliedIndex
        applyMonitor.tick(
            applied: applied, handedOut: replica.handedOut, commit: replica.commit,
            nanoseconds: options.tickNanoseconds)
        published.applyStallNanoseconds = if applyMonitor.hangs { applyMonitor.stalledNanoseconds } else { 0 }
    }

    /// Gives leadership to a member that applies entries. When all members hang, the leader stays.
    private func abdicateForApply(into actions: inout ReplicaActions) {
        guard replica.transferTarget == .none else { return }

        let state = stateMachine.published.withLock { $0 }
        let successor = serverToLead { member, progress in
            progress.recentlyActive && applyMonitor.doesBetter(member, match: progress.match)
                && !state.isCorrupt(member)
        }
        guard successor != .none else { return }

        actions.notes.append(.abdicatesUnapplied(to: successor, nanoseconds: applyMonitor.stalledNanoseconds))
        replica.handle(.transferLeadership(to: successor))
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
