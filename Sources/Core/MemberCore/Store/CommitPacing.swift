/// Decides when the store's next commit begins.
///
/// A commit and the log's sync share a disk: during a commit every write of a client waits. So commits are small, and
/// each is followed by a pause (a "rest") of a few times its duration. The pause shrinks as unpersisted bytes grow. It
/// reaches zero at half of the tail's limit, so that writes are not refused while the disk keeps up.
///
/// Times are in nanoseconds. Owner: `StoreTurn`.
struct CommitPacing {
    /// The pending bytes that trigger a commit, and the approximate size of a commit. Smaller amounts wait for `delay`.
    static let commitBytes = 2 << 20
    /// The bytes counted for one pending removal, chosen so that one batch of removals triggers a commit.
    static let removalBytes = 1024
    /// The longest rest after a commit, in multiples of the commit's duration.
    static let restFactor = 3.0
    /// The longest rest.
    static let restMax: UInt64 = 500_000_000
    /// Up to this many waiting bytes the rest has its full length.
    static let relaxedBytes = 8 << 20
    /// From this many waiting bytes on there is no rest.
    static let urgentBytes = 32 << 20

    /// The longest time that fewer than `commitBytes` wait for a commit, unless a rest lasts longer. This delay and the
    /// tail's limit bound the replay after a restart.
    var delay: UInt64
    /// The longest sleep.
    private let pollMillisecondsMax: Int
    private var waitingSince: UInt64?
    /// The unpersisted bytes at the last check.
    private var waitingBytes = 0
    private var restsUntil: UInt64 = 0

    init(delay: UInt64 = 1_000_000_000, pollMillisecondsMax: Int = 100) {
        self.delay = delay
        self.pollMillisecondsMax = pollMillisecondsMax
    }

    /// The time that the owner may sleep before it checks again, in milliseconds.
    func patienceMilliseconds(now: UInt64) -> Int {
        guard let waitingSince else { return pollMillisecondsMax }
        if restsUntil > now { return Int((restsUntil - now + 999_999) / 1_000_000) }
        if waitingBytes >= Self.commitBytes { return 0 }

        // Sleeps until a commit is due if the writes keep their rate.
        let waited = Int((now - min(now, waitingSince)) / 1_000_000)
        let untilFull = waited * (Self.commitBytes - waitingBytes) / max(1, waitingBytes)
        return max(20, min(untilFull, Int(delay / 1_000_000) - waited, pollMillisecondsMax))
    }

    /// Records that there is nothing to commit.
    mutating func nothingWaits() { waitingSince = nil }

    /// Returns whether a commit is to begin now.
    ///
    /// - Parameters:
    ///   - bytes: bytes that wait.
    ///   - isUrgent: a caller waits for the commit.
    mutating func mustCommit(bytes: Int, isUrgent: Bool, now: UInt64) -> Bool {
        let since = waitingSince ?? now
        waitingSince = since
        waitingBytes = bytes

        if isUrgent || bytes >= Self.urgentBytes { return true }
        return now >= restsUntil && (bytes >= Self.commitBytes || now - since >= delay)
    }

    /// Notes a commit.
    ///
    /// - Parameter bytes: bytes that wait after it.
    mutating func committed(from start: UInt64, to end: UInt64, bytes: Int) {
        // The remaining bytes are counted as waiting since the start of this commit.
        waitingSince = start
        waitingBytes = bytes

        let share = Double(Self.urgentBytes - bytes) / Double(Self.urgentBytes - Self.relaxedBytes)
        let rest = Double(end - start) * Self.restFactor * min(1, max(0, share))
        restsUntil = end + min(UInt64(rest), Self.restMax)
    }

    /// Notes that the disk has no room for a commit.
    mutating func postponed(now: UInt64) { restsUntil = now + Self.restMax }
}
