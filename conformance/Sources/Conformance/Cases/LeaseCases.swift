import FoundationEssentials
import MartletClient
import MartletEtcdAPI
import MartletTransport
import MartletWire
import NIOCore
import SwiftProtobuf

/// Cases of the lease area that cannot be written as YAML in conformance/cases.
enum LeaseCases {
    static let all: [Case] = [
        Case(
            "lease", "many-expire",
            doc: "Hundreds of leases with the same TTL all expire, each with its keys in one revision "
                + "[learning/api, lease API]", timeout: .seconds(60), isSlow: true
        ) { context in
            var leases: [Int64: Set<Data>] = [:]
            let watch = try await context.watch("k")
            for number in 0..<200 {
                let lease = try await context.grant(ttl: 2)
                for index in 0..<2 { try await context.put("k\(number)/\(index)", "v", lease: lease) }
                leases[lease] = [context.key("k\(number)/0"), context.key("k\(number)/1")]
            }

            var deleted: [Int64: Set<Data>] = [:]
            var count = 0
            while count < 400 {
                for event in try await watch.nextResponse(within: .seconds(20)).events where event.type == .delete {
                    deleted[event.kv.modRevision, default: []].insert(event.kv.key)
                    count += 1
                }
            }
            try context.expectEqual(Set(deleted.values), Set(leases.values), "keys deleted by revision")
        },
        Case(
            "lease", "not-before-its-time",
            doc: "No lease expires before its TTL, however busy the server is [api_guarantees, lease]", isSlow: true
        ) { context in
            let load = WriteLoad(context)
            let writing = Task { await load.run(writers: 4) }
            defer { load.stop() }

            let watch = try await context.watch("k")
            let start = ContinuousClock.now
            let lease = try await context.grant(ttl: 3)
            try await context.put("k", "v", lease: lease)
            _ = try await watch.events(2, within: .seconds(15))
            let seconds = (ContinuousClock.now - start) / .seconds(1)
            try context.expect(seconds >= 2.9, "a lease of 3 s ended after \(seconds) s")

            load.stop()
            await writing.value
        },
        Case(
            "lease", "keep-alive-by-any-member",
            doc: "Any member renews a lease and returns its remaining time [rpc.proto, Lease.LeaseKeepAlive]"
        ) { context in
            let lease = try await context.grant(ttl: 20)
            for endpoint in 0..<max(3, context.target.endpoints.count) {
                let ttl = try await keepAlive(lease, at: endpoint, context)
                try context.expectEqual(ttl, 20, "TTL answered")
            }
        },
        Case(
            "lease", "revoked-everywhere",
            doc: "After a member has acknowledged the revocation of a lease, no member renews it "
                + "[api_guarantees, linearizability]"
        ) { context in
            let members = max(3, context.target.endpoints.count)
            for round in 0..<60 {
                let lease = try await context.grant(ttl: 20)
                _ = try await context.revoke(lease)
                let ttl = try await keepAlive(lease, at: round % members, context)
                try context.expectEqual(ttl, 0, "TTL of a revoked lease")
            }
        },
        Case(
            "lease", "survives-restart",
            doc: "Leases and their keys survive a restart of the server [api_guarantees, durability]",
            needs: [.process]
        ) { context in
            guard let server = context.server else { throw CaseSkip("needs a server that the suite has started") }
            let lease = try await context.grant(ttl: 60)
            try await context.put("a", "1", lease: lease)

            await server.end(isKilled: true)
            try await server.start()

            var request = Etcdserverpb_LeaseTimeToLiveRequest()
            request.id = lease
            request.keys = true
            let response: Etcdserverpb_LeaseTimeToLiveResponse = try await context.call(
                Method(.leaseTimeToLive), request)
            try context.expect(response.ttl > 0 && response.ttl <= 61, "TTL after the restart: \(response.ttl)")
            try context.expectEqual(response.keys, [context.key("a")], "keys after the restart")

            let revision = try await context.revoke(lease)
            try context.expectEqual(try await context.get("a").count, 0, "keys after the revoke at \(revision)")
        },
    ]

    /// The TTL in a member's response to one keep-alive.
    static func keepAlive(_ lease: Int64, at endpoint: Int, _ context: CaseContext) async throws -> Int64 {
        let stream = try await context.open(Method(.leaseKeepAlive), endpoint: endpoint)
        defer { stream.cancel() }

        var request = Etcdserverpb_LeaseKeepAliveRequest()
        request.id = lease
        try await stream.send(try request.serializedBytes())

        guard case .message(let bytes)? = await stream.next(within: .seconds(5).atLeastMinimumWait) else {
            throw CaseFailure("no response to a keep-alive on member \(endpoint)")
        }
        return try Etcdserverpb_LeaseKeepAliveResponse(serializedBytes: bytes).ttl
    }
}
