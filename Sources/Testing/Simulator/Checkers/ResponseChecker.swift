package import MartletStateMachine

/// Checks the errors that clients receive. A request has no effect after an error that promises this. While there are
/// no faults, every request gets a response within `limit`.
package struct ResponseChecker {
    /// Time limit for a response. It is longer than a member's own time limit, even if the member's clock is slow.
    package static let limit = 12 * Duration.second

    /// A membership change that the leader has proposed.
    private struct Change {
        /// The operator's request.
        let request: UInt64
        var isTaken = false
    }

    private var changes: [UInt64: Change] = [:]
    /// Membership requests that failed with an error that promises no effect.
    private var deniedChanges: Set<UInt64> = []

    package init() {}

    /// True if the error promises that the request has no effect, now or later. After other errors the request may
    /// still take effect.
    package static func isFinal(_ error: RequestError) -> Bool {
        switch error {
        case .timeout, .leaderFailed, .leaderChanged, .connectionLost, .stopped: false
        default: true
        }
    }

    /// Called when a client stops waiting for a request that it sent at `asked`. Throws if the member had enough time
    /// to respond.
    ///
    /// - Parameter healthySince: the time when the last fault ended; nil while there may be faults.
    package func gaveUp(
        _ id: UInt64, member: UInt64, asked: UInt64, now: UInt64, healthySince: UInt64?
    ) throws(Violation) {
        guard let healthySince, asked >= healthySince, now >= asked + Self.limit else { return }
        throw violation(
            "member \(member) has not responded to request \(id) within \((now - asked) / Duration.second) s, although "
                + "there was no fault")
    }

    // MARK: Membership changes

    /// Called when the leader proposes a membership change for an operator's request.
    package mutating func changeProposed(_ proposal: UInt64, for request: UInt64) {
        changes[proposal] = Change(request: request)
    }

    /// Called when a proposed membership change has taken effect.
    package mutating func changeTaken(_ proposal: UInt64) throws(Violation) {
        guard let change = changes[proposal] else { return }
        changes[proposal]?.isTaken = true
        if deniedChanges.contains(change.request) { throw denial(change.request) }
    }

    /// Called when the operator's request fails.
    package mutating func changeFailed(_ request: UInt64, _ error: RequestError) throws(Violation) {
        guard Self.isFinal(error) else { return }
        deniedChanges.insert(request)
        if changes.values.contains(where: { $0.request == request && $0.isTaken }) { throw denial(request) }
    }

    private func denial(_ request: UInt64) -> Violation {
        violation("the membership change \(request) was refused, but has taken effect")
    }

    private func violation(_ message: String) -> Violation { Violation("answers", message) }
}
