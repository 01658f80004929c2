package import MartletPrimitives

/// The options of one member. Times are in ticks (calls of `Raft.tick()`), sizes in bytes.
package struct RaftConfiguration: Sendable {
    /// This member's ID. Must not be `.none`.
    package var id: MemberID
    /// A follower that hears nothing for this long, plus a random part in `0..<electionTicks`, campaigns. A leader's
    /// lease is as long. Greater than `heartbeatTicks`.
    package var electionTicks: Int
    package var heartbeatTicks: Int
    /// A candidate asks for pre-votes before it raises its term. Source: Ongaro's thesis, section 9.6.
    package var preVote: Bool
    /// A leader that has not heard from a quorum for `electionTicks` steps down, and members ignore candidates while
    /// they hear from a leader. Source: Ongaro's thesis, sections 4.2.3 and 6.2.
    package var checkQuorum: Bool
    /// The limit of entry bytes in one `append` message (always at least one entry).
    package var messageBytesMax: Int
    /// The limit of `append` messages in flight to one member.
    package var inflightMessagesMax: Int
    /// The limit of entry bytes in flight to one member (the message that passes the limit is still sent).
    package var inflightBytesMax: Int
    /// The limit of payload bytes in the leader's uncommitted tail; when reached, proposals are refused. One proposal
    /// is always admitted when the tail is empty.
    package var uncommittedBytesMax: Int
    /// The limit of entry bytes in one Ready's `committed` (always at least one entry).
    package var applyBatchBytesMax: Int
    /// When this many bytes of committed entries are handed out and not reported as applied, no more are handed out.
    package var applyOutstandingBytesMax: Int
    /// The limit of reads waiting for their index; more are refused.
    package var pendingReadsMax: Int
    /// The step by which the first campaign raises the term; every later one raises it by 1. The step is random on a
    /// member that starts on an existing log. Disks that were restored from old copies may have forgotten terms that
    /// others remember. A leader that used such a term again would write other entries at the same index and term,
    /// which log matching cannot tell apart.
    package var firstTermStep: UInt64
    /// A leader asks for no acknowledgement of an append that only announces the commit index. At light load, that
    /// saves one of the four messages between the leader and a follower for each write.
    package var sendsCommitNotices = false
    /// While fewer bytes wait for the disk, committed entries are applied before they are durable here. The caller
    /// must then respect `Raft.storableIndex`. With 0, every entry waits for the disk.
    package var unsyncedBytesMax = 0

    package init(
        id: MemberID, electionTicks: Int = 10, heartbeatTicks: Int = 1, preVote: Bool = true,
        checkQuorum: Bool = true, messageBytesMax: Int = 1 << 20, inflightMessagesMax: Int = 256,
        inflightBytesMax: Int = 32 << 20, uncommittedBytesMax: Int = 64 << 20, applyBatchBytesMax: Int = 4 << 20,
        applyOutstandingBytesMax: Int = 64 << 20, pendingReadsMax: Int = 1 << 16, firstTermStep: UInt64 = 1
    ) {
        self.id = id
        self.electionTicks = electionTicks
        self.heartbeatTicks = heartbeatTicks
        self.preVote = preVote
        self.checkQuorum = checkQuorum
        self.messageBytesMax = messageBytesMax
        self.inflightMessagesMax = inflightMessagesMax
        self.inflightBytesMax = inflightBytesMax
        self.uncommittedBytesMax = uncommittedBytesMax
        self.applyBatchBytesMax = applyBatchBytesMax
        self.applyOutstandingBytesMax = applyOutstandingBytesMax
        self.pendingReadsMax = pendingReadsMax
        self.firstTermStep = firstTermStep
    }

    func validate() {
        invariant(id != .none, "a member ID must not be 0")
        invariant(firstTermStep > 0, "firstTermStep must be positive")
        invariant(heartbeatTicks > 0, "heartbeatTicks must be positive")
        invariant(electionTicks > heartbeatTicks, "electionTicks must be greater than heartbeatTicks")
        invariant(messageBytesMax > 0 && inflightBytesMax >= messageBytesMax, "inflight bytes below message bytes")
        invariant(inflightMessagesMax > 0, "inflightMessagesMax must be positive")
        invariant(uncommittedBytesMax > 0 && applyBatchBytesMax > 0, "byte limits must be positive")
        invariant(applyOutstandingBytesMax > 0 && pendingReadsMax > 0, "limits must be positive")
    }
}
