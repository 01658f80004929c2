/// The state that must survive a crash beside the log. `term` and `vote` must be durable before any message that
/// depends on them is sent; `commit` may lag. Source: Raft paper, figure 2; `raftpb.HardState`.
@frozen @usableFromInline
package struct HardState: Sendable, Hashable {
    @usableFromInline package var term: Term
    /// The member that this member voted for in `term`; `.none` without a vote.
    @usableFromInline package var vote: MemberID
    /// The commit index. It is never past the last entry of the log.
    @usableFromInline package var commit: LogIndex

    @inlinable package init(term: Term = .zero, vote: MemberID = .none, commit: LogIndex = .zero) {
        self.term = term
        self.vote = vote
        self.commit = commit
    }
}
