import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import Testing

extension ServerTests {
    /// Tests a server on a disk that is no larger than a usual log.
    @Suite("small disk") struct SmallDiskLife {
        private static let keys = 100

        @Test(
            "under an API server, history gives way on a disk that is smaller than the quota",
            .needs("the right to mount") { try await SmallDisk.isPermitted() })
        func historyGivesWay() async throws {
            try await SmallDisk.withServer(megabytes: 96) { server, _ in
                let client = try server.client()
                try await client.put("/registry/masterleases/10.0.0.1", "x")

                // Nobody compacts, and the versions take more than the whole disk.
                for version in 0..<110 {
                    try await eventually("version \(version) is written") {
                        await failure { try await client.put("object", Data(count: 1 << 20)) } == nil
                    }
                }
                await client.close()
            }
        }

        @Test(
            "a disk of 128 MiB can repeatedly be filled, compacted and written again",
            .needs("the right to mount") { try await SmallDisk.isPermitted() })
        func overwrites() async throws {
            try await SmallDisk.withServer(megabytes: 128) { server, _ in
                var client = try server.client()
                // The last acknowledged value of each key.
                var held: [Int: Data] = [:]

                for round in 0..<2 {
                    // A compaction frees the room in several parts.
                    var bytes = 0
                    try await eventually("30 MB are taken in round \(round)") {
                        bytes += try await Self.fill(client, round, &held)
                        return bytes > 30_000_000
                    }

                    #expect(server.isRunning)
                    try await Self.check(client, held)

                    let revision = try await client.get("key/0").header.revision
                    try await client.compact(revision)
                }

                try await eventually("writes are taken again") {
                    await failure { try await client.put("key/again", "x") } == nil
                }
                await client.close()

                await server.killHard()
                try await server.start()
                client = try server.client()
                try await Self.check(client, held)
                try await eventually("writes are taken after a restart") {
                    await failure { try await client.put("key/last", "x") } == nil
                }
                await client.close()
            }
        }

        /// Overwrites the keys until the disk is full. Returns the number of accepted bytes.
        private static func fill(_ client: EtcdClient, _ round: Int, _ held: inout [Int: Data]) async throws -> Int {
            var taken = 0
            for number in 0..<2000 {
                let key = number % keys
                let value = Data(repeating: UInt8(truncatingIfNeeded: number + round), count: 200_000)
                let refusal = await failure { try await client.put("key/\(key)", value) }
                if let refusal {
                    #expect(refusal.code == .resourceExhausted, "\(refusal)")
                    return taken
                }

                held[key] = value
                taken += value.count
            }

            throw TestFailure("a disk of 128 MiB took \(taken) bytes")
        }

        private static func check(_ client: EtcdClient, _ held: [Int: Data]) async throws {
            for (key, value) in held {
                #expect(try await client.get("key/\(key)").kvs.first?.value == value, "key \(key) has changed")
            }
        }
    }
}
