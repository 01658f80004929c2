/// Decides when the store's next commit begins.
///
/// A commit and the log's sync share a disk: during a commit every write of a client waits. So commits are small, and
/// after each commit the disk is left to the log for a few times as long as the commit took. The rest gets shorter with
/// the bytes that wait. From half of the tail's limit on there is none, so that writes are not refused while the disk
/// keeps up.
///
/// Times are in nanoseconds. Owner: `StoreTurn`.
struct CommitPacing {
    /// Bytes that are worth a commit, and about the size of one. Fewer bytes wait for `delay`.
    static let commitBytes = 2 << 20
    /// Bytes that one removal counts for. The removals of one batch make a commit.
    static let removalBytes = 1024
    /// The longest rest after a commit, in multiples of the commit's duration.
    static let restFactor = 3.0
    /// The longest rest.
    static let restMax: UInt64 = 500_000_000
    /// Up to this many waiting bytes the rest has its full length.
    static let relaxedBytes = 8 << 20
    /// From this many waiting bytes on there is no rest.
    static let urgentBytes = 32 << 20

    /// The longest wait of few bytes, as far as the rests allow. With the tail's limit it bounds the replay after a
    /// restart.
    let delay: UInt64
    private var waitingSince: UInt64?
    /// Waiting bytes at the last look.
    private var waitingBytes = 0
    private var restsUntil: UInt64 = 0

    init(delay: UInt64 = 1_000_000_000) { self.delay = delay }

    /// The time that the owner may sleep before it looks again, in milliseconds.
    func patienceMilliseconds(now: UInt64) -> Int {
        guard waitingSince != nil else { return 100 }
        if restsUntil > now { return Int((restsUntil - now + 999_999) / 1_000_000) }
        return waitingBytes >= Self.commitBytes ? 0 : 20
    }

    /// Notes that nothing waits.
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
        // The bytes that wait now came after the commit had begun, or have waited before.
        waitingSince = start
        waitingBytes = bytes
        let share = Double(Self.urgentBytes - bytes) / Double(Self.urgentBytes - Self.relaxedBytes)
        let rest = Double(end - start) * Self.restFactor * min(1, max(0, share))
        restsUntil = end + min(UInt64(rest), Self.restMax)
    }

    /// Notes that the disk has no room for a commit.
    mutating func postponed(now: UInt64) { restsUntil = now + Self.restMax }
}
