/// Checks that a lease does not expire too early, even if the leader changes: its TTL counts from the time when the
/// client sent the last successful renewal. Clocks that drift or jump shorten this time. Also checks that a lease is
/// never renewed after its revocation was acknowledged.
package struct LeaseChecker {
    private struct Promise {
        /// The earliest time at which the lease may expire, nanoseconds of simulated time.
        var until: UInt64
        /// The value of `jumpedNanoseconds` when the client sent the renewal.
        var jumped: UInt64
        var ttl: UInt64
    }

    private var promises: [Int64: Promise] = [:]
    /// The time when each lease's revocation was acknowledged.
    private var revocations: [Int64: UInt64] = [:]
    /// The sum of all forward jumps of clocks, nanoseconds.
    package var jumpedNanoseconds: UInt64 = 0
    /// The highest speed error of a clock, per thousand.
    package let driftPermille: UInt64
    /// Number of leases that have expired.
    package private(set) var expired = 0

    package init(driftPermille: UInt64) { self.driftPermille = driftPermille }

    /// Called when a client learns that a lease has its full TTL again. The client sent its request at `asked`, when
    /// `jumpedNanoseconds` was `jumped`.
    package mutating func renewed(_ id: Int64, asked: UInt64, jumped: UInt64, ttlSeconds: Int64) {
        let ttl = UInt64(ttlSeconds) * 1_000_000_000
        if let known = promises[id], known.until >= asked + ttl { return }
        promises[id] = Promise(until: asked + ttl, jumped: jumped, ttl: ttl)
    }

    /// Called when a client revokes a lease. The lease may then end at any time.
    package mutating func revoked(_ id: Int64) { promises[id] = nil }

    /// Called when a revocation is acknowledged.
    package mutating func revocationAcknowledged(_ id: Int64, now: UInt64) { revocations[id] = now }

    /// Checks a response that shows the lease alive. The client sent its request at `asked`.
    package func checkAlive(_ id: Int64, asked: UInt64) throws(Violation) {
        guard let revoked = revocations[id], revoked <= asked else { return }
        throw Violation("leases", "lease \(id) is alive after its revocation was acknowledged")
    }

    /// Called when a leader's revocation of an expired lease is applied.
    package mutating func expired(_ id: Int64, now: UInt64) throws(Violation) {
        expired += 1
        guard let promise = promises.removeValue(forKey: id) else { return }

        let slack = (jumpedNanoseconds - promise.jumped) + promise.ttl * driftPermille / 1000
        guard now + slack >= promise.until else {
            throw Violation(
                "leases", "lease \(id) ended \((promise.until - now) / 1_000_000) ms too early")
        }
    }
}
