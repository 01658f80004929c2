import MartletPrimitives

/// Finds the followers that are behind the leader, but make progress. On a slow link their backlog also delays their
/// reports, so without this evidence the doctor would take them for dead. Times are in the clock's nanoseconds.
struct CatchUpMonitor {
    /// A follower is behind if it takes longer than this to store a committed entry.
    private static let delayMax: UInt64 = 3_000_000_000
    /// A follower that stores nothing for this long is stuck. A large append takes several seconds on a slow link.
    private static let pauseMax: UInt64 = 20_000_000_000

    private struct Follower {
        var match: LogIndex
        /// The commit index at the time `goalSetAt`.
        var goal: LogIndex
        var goalSetAt: UInt64
        /// When the follower last stored entries while it was behind; nil if it keeps up.
        var advancedAt: UInt64?
    }

    private var followers: [MemberID: Follower] = [:]

    /// Takes the leader's match indexes, once a tick. They are empty when the member has stopped leading.
    mutating func note(_ matches: [MemberID: LogIndex], commit: LogIndex, now: UInt64) {
        if followers.count > matches.count { followers = [:] }

        for (member, match) in matches {
            var follower = followers[member] ?? Follower(match: match, goal: commit, goalSetAt: now)
            let isBehind = match < commit && now > follower.goalSetAt + Self.delayMax
            if isBehind, match > follower.match { follower.advancedAt = now }

            if match >= follower.goal {
                if !isBehind { follower.advancedAt = nil }
                follower.goal = commit
                follower.goalSetAt = now
            }

            follower.match = match
            followers[member] = follower
        }
    }

    func isCatchingUp(_ member: MemberID, now: UInt64) -> Bool {
        guard let advancedAt = followers[member]?.advancedAt else { return false }
        return now < advancedAt + Self.pauseMax
    }
}
