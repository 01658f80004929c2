/// Decides when a member raises and clears one of its own alarms about space.
///
/// Times are in nanoseconds. Owner: `SpaceAlarms`.
package struct AlarmMonitor: Sendable {
    package enum Action: Sendable {
        case raise
        case clear
    }

    /// The minimum time for which an alarm stays active, so that refused clients and probes can see it.
    package static let hold: UInt64 = 5_000_000_000
    /// The delay before an action that had no effect is proposed again. It doubles up to `retryMax`, because a full log
    /// accepts nothing and keeps every proposal.
    package static let retry: UInt64 = 1_000_000_000
    package static let retryMax: UInt64 = 64_000_000_000

    private var activeSince: UInt64?
    private var proposed: Action?
    private var nextProposal: UInt64 = 0
    private var patience = Self.retry

    package init() {}

    /// The action to propose now, if any.
    ///
    /// - Parameters:
    ///   - isActive: the alarm is active in this member's state.
    ///   - isShort: there is no space.
    ///   - hasRoom: there is space enough to end the alarm.
    package mutating func next(isActive: Bool, isShort: Bool, hasRoom: Bool, now: UInt64) -> Action? {
        activeSince = isActive ? activeSince ?? now : nil
        var wanted: Action?
        if let activeSince {
            if hasRoom, now - activeSince >= Self.hold { wanted = .clear }
        } else if isShort {
            wanted = .raise
        }

        guard let wanted else {
            proposed = nil
            return nil
        }

        if wanted != proposed {
            patience = Self.retry
            nextProposal = now
        }
        guard now >= nextProposal else { return nil }

        proposed = wanted
        nextProposal = now + patience
        patience = min(2 * patience, Self.retryMax)
        return wanted
    }
}
