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
    }
}
