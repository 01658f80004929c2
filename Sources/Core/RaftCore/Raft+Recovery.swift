package import MartletPrimitives

/// Brings back a member that has lost its log, and with it its votes and acknowledgements.
///
/// Such a member follows, but does not vote. The leader counts none of its responses, and appends an entry: the
/// fence. The recovery is complete when the other members have committed the fence and the member has stored it. Its
/// log then has everything that it had acknowledged and that can still be committed. No campaign from before the loss
/// can win with a forgotten vote either, because a quorum has an entry that the candidate lacks.
///
/// In a cluster of two voters, the remaining voter is no quorum and cannot commit the fence alone. But it has every
/// committed entry, so it `vouches` for the recovering member, whose responses then count at once.
///
/// Sources: B. Liskov and J. Cowling, "Viewstamped Replication Revisited", 2012, section 4.3; R. Alagappan et al.,
/// "Protocol-Aware Recovery for Consensus-Based Storage", 2018.
extension Raft {
    package var isRecovering: Bool { recovery != 0 }

    /// Begins to recover. Call it before the first message.
    ///
    /// - Parameters:
    ///   - number: differs from process to process, so that no earlier fence counts.
    ///   - wasEmpty: true if the member has also lost its store and every other file.
    package mutating func beginRecovery(number: UInt64, wasEmpty: Bool = false) {
        invariant(role == .follower && number != 0, "only a follower that has just started recovers")
        recovery = number
        self.wasEmpty = wasEmpty
    }

    /// Votes again without a fence. A leader may then be elected that lacks acknowledged entries.
    package mutating func abandonRecovery() { recovery = 0 }

    /// True if this member is one of two voters, and no entry of its log may change that.
    package var isPair: Bool {
        let voters = tracker.configuration.voters
        return voters.members.count == 2 && voters.outgoing.isEmpty && isVoter
            && !log.hasUnappliedChanges(through: log.lastIndex)
    }

    /// True if the other voter of a pair may vote for this member, and count in its quorums, even while that voter
    /// recovers. Every quorum includes this member, so it has each committed entry, and no term can have had a leader
    /// without its vote.
    ///
    /// Two voters in this member's configuration do not prove that. A change counts from its application, and until
    /// then the other member may have committed entries alone, or with a third. Hence `isPairSettled`.
    var vouches: Bool { isPairSettled && !isRecovering && isPair }

    /// Sets `wasInStep` once this process knows a leader and a committed entry of the current term.
    mutating func noteStep() {
        if !wasInStep, leader != .none, log.term(atCommitted: log.commit) == term { wasInStep = true }
    }

    /// Returns whether a member that recovers may vote for this candidate.
    ///
    /// A member with an empty disk does not know whether it went on alone, by `--force-new-cluster`, while the
    /// candidate was switched off. The candidate would vouch for its old data all the same. So it must have been
    /// running since the two last worked together (`wasInStep`). It shows that by sending its commit index.
    func provesNewestState(_ request: Message) -> Bool {
        request.context == Message.vouchContext && (!wasEmpty || request.commit > .zero)
    }

    /// Returns the commit index in a heartbeat as far as it can be trusted, and ends the recovery once that index has
    /// reached the fence (`heartbeat.index`). Before the fence, the leader may rely on acknowledgements that were in
    /// flight when the log was lost.
    mutating func trustedCommit(_ heartbeat: Message) -> LogIndex {
        guard isRecovering || heartbeat.recovery != 0 else { return heartbeat.commit }
        guard heartbeat.commit >= heartbeat.index else { return .zero }

        if heartbeat.commit <= log.lastIndex { recovery = 0 }
        return heartbeat.commit
    }

    /// Sets a fence for a member that has begun to recover.
    mutating func noteRecovery(_ response: Message, position: Int) {
        let known = tracker.progress[at: position]
        guard response.recovery != 0 else { return }

        if response.recovery != known.recovery {
            let fence = log.lastIndex.advanced(by: 1)
            tracker.progress[at: position] = tracker.makeProgress(next: fence, isLearner: known.isLearner)
            tracker.progress[at: position].recovery = response.recovery
            tracker.progress[at: position].fence = fence
            tracker.progress[at: position].isVouchedFor = vouches
            if transferTarget == response.from, !isAbdicating { transferTarget = .none }
            appendOwn([Entry(term: term, index: fence, payload: fencePayload(response.from))])
        } else if response.reject, response.index <= known.match, known.match < known.fence {
            // An acknowledgement of the earlier process has arrived late.
            tracker.progress[at: position].match = .zero
            tracker.progress[at: position].sentCommit = .zero
        }
    }
}

extension Progress {
    /// False while the member recovers: its responses are then part of no quorum, unless it `isVouchedFor`.
    package func counts(commit: LogIndex) -> Bool { min(match, commit) >= fence }
}

extension EntryID {
    /// Returns whether a log that ends with this entry is behind one that ends with `other`. Source: the paper, 5.4.1.
    package func precedes(_ other: EntryID) -> Bool { term < other.term || term == other.term && index < other.index }
}
