import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    @Suite("a stalled disk", .needs("a C compiler") { await SlowDisk.isAvailable })
    struct StalledDisk {
        @Test("the member serves its clients, and its health checks show the stall")
        func servesAndReports() async throws {
            try await withCluster(3, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let (_, followers) = try await cluster.roles()
                let member = followers[0]
                let port = member.server.clientPort
                let health = [
                    try Binaries.martlet() + "ctl", "--endpoints", member.server.endpoint, "endpoint", "health",
                ]
                #expect(try await HTTPProbe.metric(port: port, "martlet_log_stalled") == 0)

                try member.slowDisk?.set(sync: .seconds(3600), write: .seconds(3600))
                for number in 0..<300 { _ = try await member.client.put("stall/\(number)", "1") }
                #expect(try await member.client.list("stall/").kvs.count == 300)
                #expect(try await HTTPProbe.metric(port: port, "martlet_log_unsynced_entries") >= 300)

                try await eventually("the stall shows") {
                    try await HTTPProbe.metric(port: port, "martlet_log_stalled") == 1
                }
                #expect(try await HTTPProbe.get(port: port, "/health").status == 503)
                #expect(try await Shell.run(health).errors.contains("the disk of the log does not respond"))
                #expect(try await member.findings().contains("disk-stalled"))
                for path in ["/readyz", "/livez", "/health?serializable=true"] {
                    #expect(try await HTTPProbe.get(port: port, path).status == 200, "\(path)")
                }

                try member.slowDisk?.reset()
                try await eventually("the member is healthy") { try await Shell.run(health).exitStatus == 0 }
                try await cluster.waitUntilEqual()
            }
        }

        @Test("no membership change counts on the member, and it can be removed")
        func membership() async throws {
            try await withCluster(3, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let stalledID = try await followers[0].hexID()
                let soundID = try await followers[1].hexID()

                // The checks allow this addition only while all three count, and it then fails for its URL.
                let addition = "member add x --peer-urls=\(leader.peerURL)"
                let refused = "etcdserver: unhealthy cluster"
                try await eventually("all members count") {
                    try await Task.sleep(for: .milliseconds(200))
                    return try await leader.etcdctlError(addition).contains("already exists")
                }

                try followers[0].slowDisk?.set(sync: .seconds(3600))
                _ = try await leader.client.put("k", "1")
                try await eventually("the leader knows of the stall") {
                    try await Task.sleep(for: .milliseconds(200))
                    return try await leader.etcdctlError(addition) == refused
                }
                #expect(try await leader.etcdctlError("member remove \(soundID)") == refused)

                try await cluster.remove(stalledID, through: leader)
                _ = try await leader.client.put("k", "2")
            }
        }
    }
}
