import NIOCore

/// Chooses the number of event loops, which is limited even on the largest machines.
package enum EventLoops {
    /// Each loop takes three file descriptors of `DescriptorLimit.reserve`, two readers of the store, and one of the
    /// 255 numbers that a request's ID has room for. Sixteen loops already supply more work than a member's other
    /// threads can do.
    package static let countMax = 16

    /// The default: one loop for each processor that the log, the apply and the store thread leave over. A single loop
    /// serves clients and peers, so that a call wakes no second one.
    package static func count(processors: Int = System.coreCount) -> Int { min(max(1, processors - 3), countMax) }

    /// Gives SwiftNIO's shared loops and threads the same bound. Called once, before they are used.
    static func boundSingletons() {
        guard System.coreCount > countMax else { return }
        NIOSingletons.groupLoopCountSuggestion = countMax
        NIOSingletons.blockingPoolThreadCountSuggestion = countMax
    }
}
