package import MartletPrimitives

/// Decides when the background check of stored records takes its next step, and where.
///
/// For a large store, the step limits below determine the length of a pass, and the next pass follows at once. A small
/// store is not read over and over: passes begin at least `passPeriod` apart. If the store has not verified its records
/// at opening, the first pass begins a second later and is ten times as fast. Otherwise it is due after one period.
///
/// Times are in nanoseconds. Owner: the maintenance thread.
package struct ScrubPacing {
    /// The shortest time from the beginning of a pass to the beginning of the next: six hours.
    package static let passPeriod: UInt64 = 6 * 3600 * 1_000_000_000
    /// Records verified in one step, at most: about 1 % of a core at one step in `stepPause`.
    package static let stepRecordsMax = 1000
    /// The approximate limit of bytes verified in one step: 10 MB a second, or 100 GB in three hours.
    package static let stepBytesMax = 1 << 20
    /// The pause after a step.
    package static let stepPause: UInt64 = 100_000_000

    /// The time before the first pass over a store that is not verified, and the pause after each of its steps.
    package static let firstPassDelay: UInt64 = 1_000_000_000
    package static let firstPassStepPause: UInt64 = 10_000_000

    /// True if every record has been verified since the start.
    package private(set) var isVerified: Bool
    private var isInPass = false
    /// The last record of the pass that was verified; nil between two passes.
    package private(set) var cursor: Revision?
    private let passPeriod: UInt64
    private var passStart: UInt64
    private var nextStep: UInt64

    /// - Parameter now: the time at which the store had been opened.
    package init(now: UInt64, isVerified: Bool = true, passPeriod: UInt64 = ScrubPacing.passPeriod) {
        self.passPeriod = passPeriod
        passStart = now
        self.isVerified = isVerified
        nextStep = now + (isVerified ? passPeriod : Self.firstPassDelay)
    }

    /// The time that the owner may sleep before a step is due.
    package func patience(now: UInt64) -> UInt64 { nextStep > now ? nextStep - now : 0 }

    /// Returns whether a step is to be taken now.
    package func isDue(now: UInt64) -> Bool { now >= nextStep }

    /// Notes a step.
    ///
    /// - Parameter cursor: the last record that was verified; nil at the end of the pass.
    package mutating func stepped(to cursor: Revision?, from start: UInt64, to end: UInt64) {
        self.cursor = cursor
        stepped(endsPass: cursor == nil, from: start, to: end)
    }

    /// Notes a step of an owner that tracks its own position in the pass.
    package mutating func stepped(endsPass: Bool, from start: UInt64, to end: UInt64) {
        if !isInPass { passStart = start }
        isInPass = !endsPass
        if endsPass { isVerified = true }

        nextStep = end + (isVerified ? Self.stepPause : Self.firstPassStepPause)
        if endsPass { nextStep = max(nextStep, passStart + passPeriod) }
    }
}
