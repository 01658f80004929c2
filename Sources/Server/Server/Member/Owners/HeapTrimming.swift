import CMartletPlatform
import Glibc
import MartletIOInterfaces

/// Decides when to return freed memory to the system. The C library keeps it, so after a burst of large responses the
/// process would stay at its largest size.
///
/// A check compares the resident memory with the memory in use. It visits all free blocks of the heap, and allocations
/// wait meanwhile: 70 ms for 270,000 blocks. So the pause after a check grows with its cost, and after trims that freed
/// little. Times are in nanoseconds. Owner: the maintenance thread.
struct HeapTrimPacing {
    /// The cost of a check, and the cost and result of the trim after it.
    struct Outcome {
        var checkNanoseconds: UInt64
        /// 0 without a trim.
        var trimNanoseconds: UInt64 = 0
        /// Nil without a trim.
        var freedBytes: Int?
        /// True if the process has hardly run since the last check.
        var isIdle = false
    }

    static let pauseMin: UInt64 = 2_000_000_000
    static let pauseMax: UInt64 = 60_000_000_000
    static let idlePause: UInt64 = 8_000_000_000
    /// Checks may take 1/`checkShare` of the time, and trims 1/`trimShare`.
    private static let checkShare: UInt64 = 2000
    private static let trimShare: UInt64 = 20
    /// A trim requires more than this number of free bytes.
    static let slackBytesMin = 24 << 20
    /// A trim also requires that the free memory exceeds 1/`slackShare` of the memory in use.
    private static let slackShare = 5

    private var nextCheck: UInt64
    private var pause = Self.pauseMin

    init(now: UInt64) { nextCheck = now + Self.pauseMin }

    /// The time until the next check is due.
    func patience(now: UInt64) -> UInt64 { nextCheck > now ? nextCheck - now : 0 }

    func isDue(now: UInt64) -> Bool { now >= nextCheck }

    /// Returns whether enough resident memory is free for a trim.
    static func isWorthwhile(residentBytes: Int, inUseBytes: Int) -> Bool {
        residentBytes - inUseBytes > max(slackBytesMin, inUseBytes / slackShare)
    }

    /// Notes a check that ended at `now`.
    mutating func looked(_ outcome: Outcome, now: UInt64) {
        if let freedBytes = outcome.freedBytes, freedBytes < Self.slackBytesMin / 4 {
            // The free memory is not part of the heap, or is fragmented.
            pause = min(pause * 2, Self.pauseMax)
        } else {
            pause = outcome.isIdle ? Self.idlePause : Self.pauseMin
        }

        let pauseForCost = max(outcome.checkNanoseconds * Self.checkShare, outcome.trimNanoseconds * Self.trimShare)
        nextCheck = now + max(pause, pauseForCost)
    }
}

/// Runs the checks and trims of `HeapTrimPacing`.
struct Heap {
    /// The process counts as idle if it uses less CPU time than this between two checks.
    private static let idleMicroseconds = 2000

    /// The CPU time of the process after the last check, in microseconds.
    private var usedMicroseconds = 0

    /// Checks the memory of the process, and returns free memory to the system if there is enough of it.
    mutating func inspect(_ clock: some MonotonicClock) -> HeapTrimPacing.Outcome {
        defer { usedMicroseconds = Glibc.clock() }
        let isIdle = Glibc.clock() - usedMicroseconds < Self.idleMicroseconds
        guard isIdle else { return Self.check(clock) }
        return HeapTrimPacing.Outcome(checkNanoseconds: 0, isIdle: true)
    }

    private static func check(_ clock: some MonotonicClock) -> HeapTrimPacing.Outcome {
        let before = anonymousBytes()
        guard before > HeapTrimPacing.slackBytesMin else { return HeapTrimPacing.Outcome(checkNanoseconds: 0) }

        let start = clock.now()
        let inUse = Int(martlet_heap_bytes_in_use())
        let end = clock.now()
        var outcome = HeapTrimPacing.Outcome(checkNanoseconds: end - start)
        guard inUse >= 0, HeapTrimPacing.isWorthwhile(residentBytes: before, inUseBytes: inUse) else { return outcome }

        _ = martlet_heap_trim()
        outcome.trimNanoseconds = clock.now() - end
        outcome.freedBytes = max(0, before - anonymousBytes())
        return outcome
    }

    /// Resident memory without mapped files, in bytes.
    private static func anonymousBytes() -> Int {
        let pages = ProcessNumbers.text(of: "/proc/self/statm").split(separator: " ").compactMap { Int($0) }
        return pages.count > 2 ? (pages[1] - pages[2]) * sysconf(Int32(_SC_PAGESIZE)) : 0
    }
}
