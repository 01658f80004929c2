import MartletPrimitives
import MartletRaftCore

/// Checks that a member that has lost its log neither votes nor counts too early. An entry that was made after the loss
/// must first be committed without the member.
struct RecoveryChecker {
    private struct Loss {
        /// The last entry of each term at the time of the loss.
        let ends: [Term: LogIndex]
        /// True once the member may count for a quorum again.
        var counts = false
        /// True once the member may vote again.
        var votes = false

        /// Returns whether the entry was appended after the loss.
        func isNew(_ entry: EntryID) -> Bool { entry.index > ends[entry.term] ?? LogIndex(1) }
    }

    /// The last index that the leader of each term has appended.
    private var ends: [Term: LogIndex] = [:]
    private var losses: [MemberID: Loss] = [:]

    /// Called after each turn of a leader, with the last entry of its log.
    mutating func led(through last: EntryID) { ends[last.term] = last.index }

    /// Called when a member has lost its log.
    mutating func forgot(_ member: MemberID) { losses[member] = Loss(ends: ends) }

    /// False while the member's new log is part of no quorum.
    func counts(_ member: MemberID) -> Bool { losses[member]?.counts ?? true }

    /// Called when an entry is committed without the help of recovering members.
    mutating func committed(_ entry: EntryID) {
        for (member, loss) in losses where !loss.counts && loss.isNew(entry) { losses[member]?.counts = true }
    }

    /// Called after each turn of a member, with the last entry that it knows to be committed.
    mutating func knows(_ member: MemberID, committed entry: EntryID) {
        if losses[member]?.isNew(entry) == true { losses[member]?.votes = true }
    }

    /// Checks that a recovering member grants no vote. Two recovering members are exempt, because wiped members that
    /// have met no other member may vote for each other.
    func sent(_ message: Message) throws(Violation) {
        let grantsVote = message.type == .voteResponse && !message.reject
        guard grantsVote else { return }

        let isVoterRecovering = losses[message.from]?.votes == false
        let isCandidateRecovering = losses[message.to]?.votes == false
        guard isVoterRecovering, !isCandidateRecovering else { return }

        throw Violation("recovery", "member \(message.from.rawValue) votes before it has recovered")
    }
}
