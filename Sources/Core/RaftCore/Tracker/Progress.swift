package import MartletPrimitives

/// A leader's knowledge of one member's log, and the state of replication to that member. Source: the paper, section
/// 5.3 (nextIndex, matchIndex); the thesis, section 10.2 (pipelining).
package struct Progress: Sendable, Hashable {
    package enum State: UInt8, Sendable, Hashable {
        /// The end of the member's log is unknown. It gets one append per heartbeat interval until it responds.
        case probe
        /// Appends are pipelined, optimistically, within the inflight window.
        case replicate
        /// The member is being sent a snapshot; no appends.
        case snapshot
    }

    /// A probe with so many bytes can take longer than a heartbeat interval on a slow link.
    private static let largeProbeBytes = 32 << 10

    /// The last entry known to be durable on the member and equal to the leader's.
    package internal(set) var match: LogIndex = .zero
    /// The last entry that the member has reported to have in memory. It may have lost it since, so this index only
    /// says where to continue sending.
    private(set) var received: LogIndex = .zero
    /// The next entry to send; after `match`.
    package internal(set) var next: LogIndex
    /// The highest commit index sent to the member, capped at the last entry sent. Always less than `next`.
    package internal(set) var sentCommit: LogIndex = .zero
    package internal(set) var state: State = .probe
    /// In state `snapshot`: the index of the snapshot sent.
    package internal(set) var pendingSnapshot: LogIndex = .zero
    /// True when the member was heard from since the last quorum check.
    package internal(set) var recentlyActive = true
    /// True when an append was sent, and another that carries nothing new must wait for a heartbeat's response.
    package internal(set) var probesPaused = false
    /// True while a large probe has no response. Further probes then carry no entries, because each copy would block a
    /// slow link again. The response to an empty probe also shows where the member's log ends.
    private var awaitsLargeProbe = false
    package internal(set) var isLearner: Bool
    package internal(set) var inflights: Inflights
    /// The latest read round the member has confirmed.
    package internal(set) var confirmedReadRound: UInt64 = 0
    /// The member's last recovery in this term, and its fence (Raft+Recovery.swift); zero for none.
    var recovery: UInt64 = 0
    var fence: LogIndex = .zero
    /// True if the member counts before it has recovered. See `Raft.vouches`.
    var isVouchedFor = false

    package init(next: LogIndex, isLearner: Bool, inflights: Inflights) {
        self.next = next
        self.isLearner = isLearner
        self.inflights = inflights
    }

    private var lastSent: LogIndex { next.advanced(by: -1) }

    private mutating func reset(_ state: State) {
        probesPaused = false
        awaitsLargeProbe = false
        pendingSnapshot = .zero
        self.state = state
        inflights.reset()
    }

    mutating func becomeProbe() {
        // After a snapshot, assume that the member has all entries through the snapshot's index.
        let snapshotEnd = state == .snapshot ? pendingSnapshot : .zero
        reset(.probe)
        next = max(match, received, snapshotEnd).advanced(by: 1)
        sentCommit = min(sentCommit, match)
    }

    mutating func becomeReplicate() {
        reset(.replicate)
        next = max(match, received).advanced(by: 1)
        sentCommit = min(sentCommit, match)
    }

    mutating func becomeSnapshot(index: LogIndex) {
        reset(.snapshot)
        pendingSnapshot = index
    }

    /// Returns whether to send the member an append message now. `last` and `commit` are the leader's.
    ///
    /// A message is due when there are entries to send and room in the window, or when the member does not know the
    /// commit index. Another is due when the member has responded to a heartbeat and still not acknowledged everything:
    /// messages may be lost.
    func owesAppend(last: LogIndex, commit: LogIndex) -> Bool {
        switch state {
        case .probe: return !probesPaused
        case .replicate:
            let lacksCommitIndex = sentCommit < min(commit, lastSent)
            if lacksCommitIndex { return true }
            guard match < last else { return false }

            let canSendEntries = next <= last && !inflights.isFull
            return !probesPaused || canSendEntries
        case .snapshot: return false
        }
    }

    /// True if an append message may carry entries.
    var admitsEntries: Bool { (state == .probe && !awaitsLargeProbe) || (state == .replicate && !inflights.isFull) }

    /// Notes that an append message with `count` entries, `bytes` in sum, was sent.
    mutating func sentEntries(count: Int, bytes: Int) {
        invariant(state != .snapshot, "append sent to a member that awaits a snapshot")
        if state == .replicate, count > 0 {
            next = next.advanced(by: count)
            inflights.add(last: lastSent, bytes: bytes)
        }
        if state == .probe, bytes >= Self.largeProbeBytes { awaitsLargeProbe = true }
        probesPaused = true
    }

    /// Notes that a commit index was sent; the member can use it only as far as its entries reach.
    mutating func sentCommit(_ commit: LogIndex) {
        sentCommit = min(max(sentCommit, commit), lastSent)
    }

    /// Records an acknowledgement. Returns true if it advances `match`.
    mutating func acknowledge(_ index: LogIndex) -> Bool {
        if index <= match { return false }
        match = index
        next = max(next, index.advanced(by: 1))
        return true
    }

    /// Records a member's report (Raft+Ahead.swift). Like an acknowledgement it ends probing and frees the window, but
    /// it leaves `match` alone.
    mutating func noteReceived(_ index: LogIndex) {
        guard state != .snapshot else { return }

        received = max(received, index)
        if state == .probe { becomeReplicate() }
        next = max(next, index.advanced(by: 1))
        inflights.free(through: index)
    }

    /// Notes that the append after `rejected` was refused and that `hint` is the best guess of where the logs agree.
    /// Returns false for a refusal that is out of date.
    mutating func retreat(rejected: LogIndex, hint: LogIndex) -> Bool {
        if state == .replicate {
            if rejected <= match { return false }
            received = min(received, hint)
            next = match.advanced(by: 1)
            sentCommit = min(sentCommit, match)
            return true
        }

        // While probing there is one message under way. A refusal of another one is out of date.
        if lastSent != rejected { return false }
        next = max(min(rejected, hint.advanced(by: 1)), match.advanced(by: 1))
        received = min(received, lastSent)
        sentCommit = min(sentCommit, lastSent)
        probesPaused = false
        awaitsLargeProbe = false
        return true
    }
}
