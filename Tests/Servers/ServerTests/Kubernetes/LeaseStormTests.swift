import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// The expiry of leases keeps up with thousands at once.
    @Suite("many leases") struct LeaseStorm {
        /// With 16 revocations for each heartbeat, the limit of pending ones, these leases would take 100 s. That is
        /// longer than `eventually` waits.
        @Test("thousands of leases with the same deadline expire together, even with long heartbeats")
        func expiryIsNotBoundToTicks() async throws {
            let server = try await TestServer.started(
                .martlet, ["--heartbeat-interval", "500", "--election-timeout", "2500"])
            let client = try server.client()

            try await forEach(0..<3200, atOnce: 640) { _ in
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 1
                _ = try await client.leaseGrant(grant)
            }

            try await eventually("all leases have ended") { try await client.leaseLeases().leases.isEmpty }
            await client.close()
            await server.discard()
        }
    }
}
