import MartletPrimitives

/// Decides whether a leader sends a returning member a snapshot, although its log still has the missed entries.
///
/// A workload that rewrites the same keys makes the log much larger than the store, and the member would write each
/// entry to its log and to its store, only to compact it. But a snapshot ends the member's open calls and watches. So
/// only the entries that were written while the member was silent count: a member with a slow disk or link still
/// responds, and stays on the log however far it lags.
///
/// Owner: the replica's thread.
struct SnapshotChoice {
    /// The missed entries must be this many times as large as the store.
    private static let factor = 2
    /// A member counts as absent after this many ticks without a response.
    private static let silentTicksMin: UInt64 = 3

    /// A time, and the leader's commit index then.
    struct Moment {
        var tick: UInt64 = 0
        var commit = LogIndex.zero
    }

    private struct Follower {
        var lastHeard: Moment?
        /// The entries that it has missed and that a snapshot replaces.
        var missed: (after: LogIndex, through: LogIndex)?
        /// The member is silent while it installs a snapshot, which must not cause the next one. So no absence counts
        /// until it has stored this entry.
        var snapshotSentAt = LogIndex.zero
    }

    var logSizes: LogSizes
    /// Returns the approximate size of a snapshot, which a compaction can reduce at any moment.
    var storeBytes: () -> Int = { 0 }
    private let missedBytesMin: Int
    private let electionTicks: UInt64
    private var leadsSince = Moment()
    private var followers: [MemberID: Follower] = [:]

    init(missedBytesMin: Int, electionTicks: Int) {
        logSizes = LogSizes(strideBytes: missedBytesMin / 64)
        self.missedBytesMin = missedBytesMin
        self.electionTicks = UInt64(electionTicks)
    }

    mutating func beginLeading(at now: Moment) {
        leadsSince = now
        followers = [:]
    }

    /// Notes a member's response.
    ///
    /// - Parameters:
    ///   - match: the last entry that the member was known to have before this response.
    ///   - snapshot: the last entry of the snapshot that could be sent now.
    mutating func hear(_ member: MemberID, at now: Moment, match: LogIndex, snapshot: LogIndex) {
        var follower = followers[member] ?? Follower()
        var since = follower.lastHeard ?? leadsSince
        let silentTicks = now.tick - since.tick

        // This leader cannot know when an absence began that is older than its leadership.
        if follower.lastHeard == nil, silentTicks >= electionTicks { since.commit = .zero }

        let hasReturned = silentTicks >= Self.silentTicksMin && match >= follower.snapshotSentAt
        if hasReturned, isCostly(after: since.commit, through: snapshot) { follower.missed = (since.commit, snapshot) }
        if let missed = follower.missed, match >= missed.through { follower.missed = nil }

        follower.lastHeard = now
        followers[member] = follower
    }

    /// Notes the end of a transfer. After a failure the member gets the log, because its disk may have no room for a
    /// second store.
    mutating func snapshotSent(to member: MemberID, succeeded: Bool, commit: LogIndex) {
        followers[member]?.snapshotSentAt = commit
        if !succeeded { followers[member]?.missed = nil }
    }

    /// Returns whether to send a snapshot in place of the entries after `index`.
    func prefersSnapshot(for member: MemberID, after index: LogIndex) -> Bool {
        guard let missed = followers[member]?.missed else { return false }
        return isCostly(after: max(index, missed.after), through: missed.through)
    }

    private func isCostly(after start: LogIndex, through end: LogIndex) -> Bool {
        logSizes.bytes(after: start, through: end) >= max(missedBytesMin, Self.factor * storeBytes())
    }
}
