import NIOConcurrencyHelpers
import NIOCore

/// Suppresses repeated log lines about a peer's failures: a failure is logged only if its reason differs from the last
/// one. Used by any thread.
///
/// Many unknown peers cannot exhaust memory or flood the log: at most `peersMax` peers are remembered, and at most
/// `linesMax` lines are allowed in each `period`.
struct ReasonLog: Sendable {
    private static let peersMax = 256
    private static let linesMax = 50
    private static let period = TimeAmount.seconds(10)

    private struct State {
        var reasons: [String: String] = [:]
        /// The keys of `reasons`, oldest first.
        var peers: [String] = []
        var periodEnd = NIODeadline.uptimeNanoseconds(0)
        var lines = 0
    }

    private let state = NIOLockedValueBox(State())

    /// True if no failure is remembered.
    var isEmpty: Bool { state.withLockedValue { $0.reasons.isEmpty } }

    /// Returns whether to log that `peer` failed with `reason`.
    func shouldLog(_ peer: String, _ reason: String, now: NIODeadline = .now()) -> Bool {
        state.withLockedValue { state in
            if state.reasons[peer] == reason { return false }

            if now >= state.periodEnd {
                state.periodEnd = now + Self.period
                state.lines = 0
            }

            // A failure beyond the limit is not remembered, so that it is logged if it lasts into the next period.
            guard state.lines < Self.linesMax else { return false }
            state.lines += 1

            if state.reasons.updateValue(reason, forKey: peer) == nil {
                state.peers.append(peer)
                if state.peers.count > Self.peersMax { state.reasons[state.peers.removeFirst()] = nil }
            }
            return true
        }
    }

    /// Notes that `peer` works again, so that its next failure is logged whatever the reason. Returns false if no
    /// failure was remembered.
    @discardableResult
    func recovered(_ peer: String) -> Bool {
        state.withLockedValue { state in
            guard state.reasons.removeValue(forKey: peer) != nil else { return false }
            state.peers.removeAll { $0 == peer }
            return true
        }
    }
}
