/// A reason for which a member is unhealthy, although it may still serve linearizable reads. The raw value is the
/// stall's bit in a probe, so it never changes.
package enum Stall: UInt8, CaseIterable, Sendable {
    /// The disk of the member's log does not respond.
    case log = 1
    /// The disk of the member's store does not respond.
    case store = 2
    /// The leader commits no entry, although a majority responds to it.
    case commits = 4

    /// The time after which one operation of the log's disk counts as a stall.
    package static let logNanoseconds: UInt64 = 5_000_000_000

    /// Returns the stalls among the errors of a response to `Status`.
    package static func among(_ errors: [String]) -> [Stall] { allCases.filter { errors.contains($0.text) } }

    /// True if the member itself is at fault. It then counts towards no quorum.
    package var isOfDisk: Bool { self != .commits }

    /// The error in `Status` and `/health`. `Status` has no other field for a stall, so `martletctl` of every release
    /// looks for these texts, and they must not change.
    package var text: String {
        switch self {
        case .log: "the disk of the log does not respond"
        case .store: "the disk of the store does not respond"
        case .commits: "entries reach no majority, although heartbeats do"
        }
    }
}
