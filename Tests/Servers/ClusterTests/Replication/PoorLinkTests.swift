import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import NIOCore
import Testing

extension ClusterTests {
    /// Peer links that carry heartbeats, but delay or block large messages.
    @Suite("links that are slow or drop large packets") struct PoorLinkTests {
        /// Bytes that no compression shortens.
        static func noise(_ count: Int) throws -> Data {
            try #require(try FileHandle(forReadingFrom: URL(filePath: "/dev/urandom")).read(upToCount: count))
        }

        /// Makes all members commit their stores, so that a snapshot has the last writes and is as large.
        static func persist(_ cluster: TestCluster) async throws {
            try await cluster.waitUntilEqual()
            for member in cluster.members { _ = try await member.client.defragment() }
        }

        private func has(_ key: String, _ member: TestMember) async -> Bool {
            (try? await member.localValue(key)) != nil
        }

        @Test(
            "an entry and a repair get through a link on which they take longer than a probe may",
            arguments: [false, true])
        func slowLink(isRepair: Bool) async throws {
            try await withCluster(3, TestCluster.rareElections, hasLinks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let far = followers[0]
                let names = cluster.members.map(\.name)
                let slow = { cluster.links?.set(.slow(.milliseconds(400)), between: far.name, and: names) }

                if !isRepair { slow() }
                try await surely { try await leader.client.put("large", try Self.noise(1_400_000)) }
                guard isRepair else {
                    return try await eventually("the member has the object") { await has("large", far) }
                }

                try await Self.persist(cluster)
                await far.server.terminate()
                try FileManager.default.removeItem(atPath: far.dataDirectory + "/member/snap/db")
                slow()
                try far.server.launch()

                try await far.server.waitForLog("repaired the store")
                try await far.server.waitForLog("all voters have confirmed the received store")
            }
        }

        @Test("an entry is committed although it takes longer than an election timeout on every link", .soak)
        func allLinksSlowInRealTime() async throws {
            try await withCluster(3, ["--election-timeout", "2000"], hasLinks: true) { cluster in
                let leader = try await cluster.leader()
                let names = cluster.members.map(\.name)
                for name in names { cluster.links?.set(.slow(.milliseconds(300)), between: name, and: names) }

                let value = try Self.noise(1_400_000)
                // The request may time out before its entry is committed.
                _ = try? await leader.client.put("large", value)

                try await eventually("the entry is committed") { await has("large", leader) }
            }
        }

        @Test("a leader whose entries reach no majority is unhealthy until they do, and doctor suspects the MTU")
        func wrongMTU() async throws {
            try await withCluster(3, TestCluster.rareElections, hasLinks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let port = leader.server.clientPort

                cluster.links?.set(.dropsLarge, between: leader.name, and: followers.map(\.name))
                let value = try Self.noise(500_000)
                let write = Task { _ = try? await leader.client.put("large", value) }

                let text = "entries reach no majority"
                try await leader.server.waitForLog(text, "MTU")
                let health = try await HTTPProbe.get(port: port, "/health")
                #expect(health.status == 503)
                #expect(health.body.contains(text))
                #expect(try await leader.client.status().errors.contains { $0.contains(text) })
                #expect(try await HTTPProbe.get(port: port, "/livez").status == 200)
                #expect(try await HTTPProbe.get(port: port, "/health?serializable=true").status == 200)

                let doctor = try await Shell.run(
                    [try Binaries.martlet() + "ctl", "doctor", "--endpoints", leader.server.endpoint])
                #expect(doctor.exitStatus == 1, "\(doctor.output)")
                #expect(doctor.output.contains("1. CRITICAL: The entries of"), "\(doctor.output)")
                #expect(doctor.output.contains("MTU"))

                cluster.links?.openAll()
                await write.value
                try await eventually("the leader is healthy") {
                    try await HTTPProbe.get(port: port, "/health").status == 200
                }
                #expect(await has("large", leader))
            }
        }

        @Test("a member that recovers or repairs counts as down for a change of the members", arguments: [false, true])
        func absentMember(isRepair: Bool) async throws {
            try await withCluster(3, TestCluster.rareElections, hasLinks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let absent = followers[0]
                let sound = followers[1]
                let absentID = try await absent.hexID()
                try await surely { try await leader.client.put("large", try Self.noise(500_000)) }
                try await Self.persist(cluster)

                await absent.server.terminate()
                try FileManager.default.removeItem(atPath: absent.dataDirectory + (isRepair ? "/member/snap" : ""))
                // The member stays connected, but no store reaches it.
                cluster.links?.set(.dropsLarge, between: absent.name, and: [leader.name, sound.name])
                try absent.server.launch()
                try await absent.server.waitForLog("receiving database snapshot")

                // A connection that is younger than five seconds is a reason of its own.
                try await Task.sleep(for: .seconds(6))
                let refused = "etcdserver: unhealthy cluster"
                #expect(try await leader.etcdctlError("member remove \(try await sound.hexID())") == refused)
                #expect(try await leader.etcdctlError("member add x --peer-urls=http://127.0.0.1:1") == refused)

                try await cluster.remove(absentID, through: leader)
                try await surely { try await leader.client.put("two left", "1") }
            }
        }
    }
}
