/// Grants leases for objects with a time to live. Objects that are created within a short time share one lease, so that
/// many objects do not need many leases. Source: docs/internals/kubernetes-contract.md, section 6.
actor LeasePool {
    private struct Lease {
        let id: Int64
        /// The end of the time in which other objects may join the lease.
        let joinDeadline: ContinuousClock.Instant
        var objects: Int
    }

    /// Objects may join a lease for this time, or for a twentieth of its time to live if that is shorter.
    private static let joinSecondsMax: Int64 = 60
    private static let objectsMax = 1000
    /// Limit of leases that the pool remembers, one for each time to live.
    private static let leasesMax = 64

    private let storage: StorageClient
    private var leases: [Int64: Lease] = [:]

    init(_ storage: StorageClient) { self.storage = storage }

    /// A lease that expires after `timeToLive` at the earliest.
    func lease(for timeToLive: Duration) async throws(ObjectStoreError) -> Int64 {
        let (seconds, attoseconds) = timeToLive.components
        let ttl = seconds + (attoseconds > 0 ? 1 : 0)
        guard ttl > 0 else { throw .invalid("a time to live must be positive") }

        if var lease = leases[ttl], lease.objects < Self.objectsMax, ContinuousClock.now < lease.joinDeadline {
            lease.objects += 1
            leases[ttl] = lease
            return lease.id
        }

        // The lease is extended by the time in which objects may join it, so the last object gets its full time to
        // live.
        let joinSeconds = min(Self.joinSecondsMax, ttl / 20)
        let requestedAt = ContinuousClock.now
        let id = try await storage.grantLease(seconds: ttl + joinSeconds)

        if leases.count >= Self.leasesMax { leases = [:] }
        leases[ttl] = Lease(id: id, joinDeadline: requestedAt + .seconds(joinSeconds), objects: 1)
        return id
    }

    /// Removes a lease that the store does not know any more, for instance after a revocation.
    func forget(_ id: Int64) {
        if let ttl = leases.first(where: { $0.value.id == id })?.key { leases[ttl] = nil }
    }
}
