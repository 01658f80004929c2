/// Remembers the long stalls of a member's disks, because the doctor rarely runs during one.
///
/// A thread that uses no disk takes the samples. If they pause, the whole machine has slept. The monotonic clock of a
/// virtual machine includes that time, so it is subtracted from the age of a pending operation.
package struct StallHistory: Sendable {
    /// A stall is long if a write times out in it, with the default timers.
    private static let longSeconds = 7.0
    /// The stalls are forgotten after this time without another.
    private static let memorySeconds = 86400.0
    /// Samples are due twice a second.
    private static let sampleGapSecondsMax = 3.0

    /// The number of long stalls that have ended, and the length of the longest.
    package private(set) var count = 0
    package private(set) var longestSeconds = 0.0
    private var lastEnd = 0.0
    private var lastSample = 0.0
    /// The parts of the pending operation's age in which the machine ran, and in which it slept.
    private var awakeSeconds = 0.0
    private var sleptSeconds = 0.0

    package init() {}

    /// Returns true for the first sample that finds a stall.
    ///
    /// - Parameters:
    ///   - busySeconds: see `DiskReport.busySeconds`.
    ///   - now: seconds on the monotonic clock.
    @discardableResult
    package mutating func sample(busySeconds: Double, now: Double) -> Bool {
        let gap = now - lastSample
        guard gap > 0 else { return false }
        lastSample = now

        if now - lastEnd >= Self.memorySeconds {
            count = 0
            longestSeconds = 0
        }

        let isSameOperation = busySeconds >= gap
        if !isSameOperation { endOperation(now: now) }
        if gap > Self.sampleGapSecondsMax { sleptSeconds += min(gap, busySeconds) }

        let wasStalled = awakeSeconds >= Limits.stallSeconds
        awakeSeconds = max(awakeSeconds, busySeconds - sleptSeconds)
        return !wasStalled && awakeSeconds >= Limits.stallSeconds
    }

    private mutating func endOperation(now: Double) {
        if awakeSeconds >= Self.longSeconds {
            count += 1
            longestSeconds = max(longestSeconds, awakeSeconds)
            lastEnd = now
        }

        awakeSeconds = 0
        sleptSeconds = 0
    }
}
