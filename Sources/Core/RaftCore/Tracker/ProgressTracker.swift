package import MartletPrimitives

/// The membership, what is known about each member, and the votes of the current campaign.
package struct ProgressTracker: Sendable {
    package let inflightMessagesMax: Int
    package let inflightBytesMax: Int
    package internal(set) var configuration = MemberConfiguration()
    package internal(set) var progress = ProgressMap()
    /// Each member's first response in this campaign, in order of arrival.
    private(set) var votes: [(member: MemberID, granted: Bool)] = []

    package init(inflightMessagesMax: Int, inflightBytesMax: Int) {
        self.inflightMessagesMax = inflightMessagesMax
        self.inflightBytesMax = inflightBytesMax
    }

    package var listing: [(member: MemberID, progress: Progress)] {
        progress.members.indices.map { (progress.members[$0], progress[at: $0]) }
    }

    func makeProgress(next: LogIndex, isLearner: Bool) -> Progress {
        Progress(
            next: next, isLearner: isLearner,
            inflights: Inflights(messagesMax: inflightMessagesMax, bytesMax: inflightBytesMax))
    }

    /// Replaces membership and progress by those of a (consistent) stored membership.
    mutating func restore(_ state: ConfigurationState, lastIndex: LogIndex) {
        configuration = MemberConfiguration(state)
        progress = ProgressMap()
        let next = max(lastIndex, LogIndex(1))
        for voter in configuration.voters.members { progress[voter] = makeProgress(next: next, isLearner: false) }
        for learner in configuration.learners { progress[learner] = makeProgress(next: next, isLearner: true) }
    }

    /// Forgets all progress, at a change of role.
    mutating func resetProgress(lastIndex: LogIndex) {
        for position in 0..<progress.count {
            progress[at: position] = makeProgress(
                next: lastIndex.advanced(by: 1), isLearner: progress[at: position].isLearner)
        }
    }

    /// The progress of a member whose responses count while `commit` is the leader's commit index. A member that has
    /// lost its log counts only when it has stored its fence and `commit` has reached the fence, or when it is vouched
    /// for (Raft+Recovery.swift). The functions below need `commit` only for this test.
    private func counted(_ member: MemberID, _ commit: LogIndex) -> Progress? {
        progress[member].flatMap { $0.counts(commit: commit) || $0.isVouchedFor ? $0 : nil }
    }

    /// The greatest index durable on a quorum.
    package func committedIndex(commit: LogIndex) -> LogIndex {
        LogIndex(configuration.voters.committed { counted($0, commit)?.match.rawValue })
    }

    /// The latest read round a quorum has confirmed.
    func confirmedReadRound(commit: LogIndex) -> UInt64 {
        configuration.voters.committed { counted($0, commit)?.confirmedReadRound }
    }

    /// True when a quorum was heard from since the last reset of `recentlyActive`.
    func isQuorumActive(commit: LogIndex) -> Bool {
        configuration.voters.result { counted($0, commit)?.recentlyActive ?? false } == .won
    }

    /// True if these two members are a quorum without any other.
    func isQuorum(_ one: MemberID, _ other: MemberID, commit: LogIndex) -> Bool {
        configuration.voters.result { ($0 == one || $0 == other) && counted($0, commit) != nil } == .won
    }

    mutating func resetVotes() { votes.removeAll(keepingCapacity: true) }

    /// Records the first response of `member`; later ones are ignored.
    mutating func recordVote(_ member: MemberID, granted: Bool) {
        if !votes.contains(where: { $0.member == member }) { votes.append((member, granted)) }
    }

    var voteResult: VoteResult {
        configuration.voters.result { member in votes.first { $0.member == member }?.granted }
    }
}
