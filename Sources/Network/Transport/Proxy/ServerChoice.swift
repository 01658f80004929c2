package import NIOCore

/// Chooses the server for each connection of a proxy. Servers with the best priority take turns, in proportion to their
/// weights (RFC 2782). A server that has failed recently is chosen only if no other is left.
package struct ServerChoice: Sendable {
    private struct Server {
        let priority: Int
        let share: Int
        /// Grows by `share` with each turn, and falls when the server is chosen.
        var credit = 0
        /// The time until which the server is avoided; nil unless its last connection attempt failed.
        var avoidedUntil: NIODeadline?
    }

    private var servers: [Server]
    private let retryDelay: TimeAmount

    package init(_ records: [ServiceRecord], retryDelay: TimeAmount) {
        // Weight 0 stands for a very small share.
        servers = records.map { Server(priority: $0.priority, share: max(1, $0.weight * 100)) }
        self.retryDelay = retryDelay
    }

    /// The position of the next server; nil if all were tried.
    package mutating func next(except tried: [Int], now: NIODeadline) -> Int? {
        let left = servers.indices.filter { !tried.contains($0) }
        let active = left.filter { (servers[$0].avoidedUntil ?? now) <= now }
        let usable = active.isEmpty ? left : active

        let priority = usable.map { servers[$0].priority }.min()
        let best = usable.filter { servers[$0].priority == priority }

        // This is smooth weighted round-robin: the server with the most credit is chosen, and pays for all shares.
        for position in best { servers[position].credit += servers[position].share }
        guard let chosen = best.max(by: { servers[$0].credit < servers[$1].credit }) else { return nil }
        for position in best { servers[chosen].credit -= servers[position].share }
        return chosen
    }

    /// Notes the result of a connection attempt. Returns true if the previous result was different.
    package mutating func note(_ position: Int, isReachable: Bool, now: NIODeadline) -> Bool {
        let wasReachable = servers[position].avoidedUntil == nil
        servers[position].avoidedUntil = isReachable ? nil : now + retryDelay
        return wasReachable != isReachable
    }
}
