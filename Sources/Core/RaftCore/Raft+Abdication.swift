package import MartletPrimitives

/// Lets a leader give up leadership, and sets the timer of the first election.
extension Raft {
    /// The best successor of this leader: the other voter that responds and has most of the log. A reserve is the
    /// last choice. `.none` without another voter, and on a member that does not lead.
    package func transferCandidate(where isEligible: (MemberID, Progress) -> Bool = { _, _ in true }) -> MemberID {
        guard role == .leader else { return .none }

        // A member that has just stopped still counts as active, but is no longer replicated to.
        func rank(_ member: MemberID, _ progress: Progress) -> (Int, Int, Int, LogIndex) {
            let roleRank = reserves.contains(member) ? 0 : 1
            let activityRank = progress.recentlyActive ? 1 : 0
            let replicationRank = progress.state == .replicate ? 1 : 0
            return (roleRank, activityRank, replicationRank, progress.match)
        }

        let voters = progress.filter { member, progress in
            let isOtherVoter = member != id && tracker.configuration.voters.incoming.contains(member)
            return isOtherVoter && progress.counts(commit: log.commit) && isEligible(member, progress)
        }

        return voters.max { rank($0.member, $0.progress) < rank($1.member, $1.progress) }?.member ?? .none
    }

    /// Gives up leadership, for example because the disk does not respond. Transfers it to the best successor. When no
    /// election follows within an election timeout, this leader steps down. No effect on a follower and on the only
    /// voter. May be repeated.
    package mutating func abdicate() {
        let candidate = transferCandidate()
        guard candidate != .none, !isAbdicating else { return }

        if transferTarget == .none { transferLeadership(to: candidate) }
        isAbdicating = true
    }

    /// Shortens the wait until this follower's next election by `ticks`, to one tick at least. Source: etcd's
    /// `--initial-election-tick-advance`.
    package mutating func advanceElectionTimer(by ticks: Int) {
        guard role == .follower else { return }
        electionElapsedTicks = min(electionElapsedTicks + max(0, ticks), randomizedElectionTicks - 1)
    }

    /// True if this leader's log may hold a membership change that is not applied.
    package var hasUnappliedChange: Bool { pendingChangeIndex > log.applied }
}
