import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import Testing

extension ClusterTests {
    /// Space that is used up and released again.
    @Suite("space") struct Space {
        @Test("a follower whose quota is exceeded raises an alarm, and a compaction at any member clears it")
        func quota() async throws {
            try await withCluster(3, ["--quota-backend-bytes", String(4 << 20)]) { cluster in
                let (leader, followers) = try await cluster.roles()
                let refusing = followers[0]
                let other = followers[1]

                var refusal: ClientError?
                for number in 0..<100 where refusal == nil {
                    refusal = await failure { try await refusing.client.put("q/\(number % 2)", Data(count: 200_000)) }
                }
                #expect(refusal?.message == "etcdserver: mvcc: database space exceeded")

                let alarms = try await refusing.client.alarm(Etcdserverpb_AlarmRequest()).alarms
                let id = try await refusing.client.status().header.memberID
                #expect(alarms.contains { $0.memberID == id && $0.alarm == .nospace })
                for member in cluster.members {
                    try await eventually("\(member.name) says so") {
                        try await HTTPProbe.get(port: member.server.clientPort, "/health").body.contains("NOSPACE")
                    }
                }

                // API servers may ask any member for a compaction.
                var compactor = APIServerCompactor()
                for _ in 0..<2 { try await compactor.round(other.client) }

                for member in cluster.members {
                    try await eventually("\(member.name) takes writes") {
                        await failure { try await member.client.put("q/0", Data(count: 200_000)) } == nil
                    }
                }
                #expect(try await leader.client.alarm(Etcdserverpb_AlarmRequest()).alarms.isEmpty)
            }
        }

        @Test("disk space and memory are released after a compaction, without a command and while writes continue")
        func release() async throws {
            try await withServer { server in
                let client = try server.client()
                let value = Data((0..<1_000_000).map { UInt8(truncatingIfNeeded: $0 &* 2_654_435_761 >> 9) })
                var revision: Int64 = 0
                for number in 0..<150 { revision = try await client.put("s/\(number % 4)", value) }

                // This reads the whole store, so that its pages are resident.
                _ = try await client.hashKV()
                let full = try await client.status()
                let resident = server.memory("RssFile")

                try await client.compact(revision, isPhysical: true)
                var writes = 0
                try await eventually("the file is small", within: .seconds(120)) {
                    writes += 1
                    try await client.put("w/\(writes % 100)", "x")
                    return try await client.status().dbSize < 20_000_000
                }

                #expect(full.dbSize > 80_000_000)
                #expect(writes > 100)
                #expect(server.memory("RssFile") < resident - 60_000_000, "\(resident) bytes before")
                for key in 0..<4 { #expect(try await client.get("s/\(key)").kvs.first?.value == value) }
                await client.close()
            }
        }
    }
}
