package import MartletPrimitives

extension Raft {
    /// The term of the entry at `index`, or nil when the log does not reach there or has forgotten it.
    package func logTerm(at index: LogIndex) -> Term? { try? log.term(at: index) }

    /// Checks the invariants that must hold between any two calls. O(members + log terms + entries that are not
    /// applied).
    package func checkInvariants() {
        invariant(log.terms.isConsistent, "term runs are inconsistent")
        invariant(log.terms.first <= log.memory.first, "entries in memory whose terms are unknown")
        invariant(log.terms.end == log.memory.end, "the terms and the entries end at different indexes")
        invariant(log.memory.first > log.compacted.index, "compacted entries in memory")

        invariant(log.compacted.index <= log.applied, "the log is compacted beyond the applied index")
        invariant(log.memory.first <= log.applied.advanced(by: 1), "unapplied entries are not in memory")
        invariant(log.applied <= log.applying, "entries are applied that were not handed out")
        invariant(log.applying <= log.commit, "uncommitted entries are being applied")
        invariant(log.applying <= log.appended, "entries are being applied that the disk was not given")
        invariant(log.memory.first <= log.durable.advanced(by: 1), "unsynced entries are not in memory")
        invariant(log.durable <= log.appended, "entries are durable that were not appended")
        invariant(log.appended <= log.lastIndex, "appended beyond the log")
        invariant(log.commit <= log.lastIndex, "commit beyond the log")
        invariant(log.flights.last <= log.appended, "more in flight than was appended")
        invariant(log.last.term <= term, "the last entry has a later term than the member")

        invariant(configurationState.isConsistent, "membership is inconsistent")
        invariant(electors.isEmpty || vote == id && leader == .none, "votes are counted outside an election")
        invariant(!isRecovering || role == .follower, "a member campaigns while it recovers")

        switch role {
        case .leader: checkLeaderInvariants()
        case .candidate: invariant(vote == id && leader == .none, "a candidate follows another member")
        case .preCandidate: invariant(leader == .none, "a pre-candidate follows another member")
        case .follower: invariant(leader != id, "a follower follows itself")
        }
    }

    private func checkLeaderInvariants() {
        invariant(leader == id, "a leader follows another member")
        invariant(log.last.term == term, "a leader's log does not end in its term")

        let tail = log.payloadBytes(after: log.commit, through: log.lastIndex)
        invariant(tail == uncommittedBytes, "uncommitted bytes are miscounted")

        for (member, progress) in tracker.listing {
            invariant(progress.match < progress.next, "progress of \(member): match reaches next")
            invariant(progress.sentCommit < progress.next, "progress of \(member): commit sent beyond entries")
            invariant(progress.next <= log.lastIndex.advanced(by: 1), "progress of \(member): next beyond the log")
        }

        invariant(isVoter, "the leader is not a voter")
    }
}

/// Checks invariants between two successive states of one member, as LogCabin does. Call `noteRestart` after a restart.
/// A test or simulator keeps one per member and calls `check` after every call of the core.
package struct RaftWitness: Sendable {
    private struct Observation {
        var term: Term
        var vote: MemberID
        var role: Role
        var leader: MemberID
        var commit: LogIndex
        var commitTerm: Term?
        var applied: LogIndex
        var firstIndex: LogIndex
        var last: EntryID
    }

    private var past: Observation?

    package init() {}

    /// Forgets the previous state, because a restart may undo the role and all changes that were not durable.
    package mutating func noteRestart() { past = nil }

    package mutating func check(_ raft: borrowing Raft) {
        raft.checkInvariants()

        let now = Observation(
            term: raft.term, vote: raft.vote, role: raft.role, leader: raft.leader, commit: raft.commit,
            commitTerm: raft.log.terms.term(at: raft.commit), applied: raft.applied, firstIndex: raft.firstIndex,
            last: raft.log.last)
        if let past { RaftWitness.compare(past, now, raft) }
        past = now
    }

    private static func compare(_ past: Observation, _ now: Observation, _ raft: borrowing Raft) {
        invariant(now.term >= past.term, "term went back")
        invariant(now.commit >= past.commit, "commit went back")
        invariant(now.applied >= past.applied, "applied went back")
        invariant(now.firstIndex >= past.firstIndex, "the log's start went back")

        if let currentTerm = raft.log.terms.term(at: past.commit), let previousTerm = past.commitTerm {
            invariant(currentTerm == previousTerm, "a committed entry changed")
        }

        guard now.term == past.term else { return }
        invariant(past.vote == .none || now.vote == past.vote, "vote changed within a term")
        invariant(past.leader == .none || now.leader == .none || past.leader == now.leader, "two leaders in a term")

        if past.role == .leader {
            invariant(now.role == .leader || now.role == .follower, "a leader became candidate within its term")
            if now.role == .leader {
                invariant(now.last.index >= past.last.index, "a leader shortened its log")
                let kept = raft.log.terms.term(at: past.last.index)
                invariant(kept == nil || kept == past.last.term, "a leader overwrote its log")
            }
        }
    }
}
