package import MartletPrimitives

/// What a salvage has rescued, and what it has lost.
package struct SalvageReport {
    package enum Fate: String {
        /// The key is missing.
        case lost
        /// The key has the value from before a write that is lost.
        case older
        /// A write of the key depended on something that is lost, so its outcome may differ from the original one.
        case uncertain
    }

    package var keyCount = 0
    /// The number of damaged records whose values were in the log.
    package var repairedCount = 0
    /// The keys that may differ from their state before the damage.
    package var fates: [Bytes: Fate] = [:]
    /// Losses that cannot be attributed to particular keys.
    package var warnings: [String] = []

    /// True if every key has its newest value.
    package var isComplete: Bool { fates.isEmpty && warnings.isEmpty }
}
