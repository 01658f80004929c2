import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ClusterTests {
    /// What members log and report about elections, peers and the cluster's version.
    @Suite("events and versions") struct ClusterEventTests {
        @Test("the log has etcd's words for leaders, peers, hash checks and slow disks")
        func log() async throws {
            let flags = ["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=100ms"]
            try await withCluster(3, flags, hasSlowDisks: true) { cluster in
                try await eventually("a compaction") {
                    (try? await cluster[0].client.compact(cluster[0].client.put("a", "1"))) != nil
                }
                try await eventually("the leader has compared the hashes of all members") {
                    cluster.members.contains { $0.server.logText.contains(/"number-of-hashes-checked":[3-9]/) }
                }
                #expect(!cluster.members.contains { $0.server.logText.contains("hash mismatch") })

                let (leader, followers) = try await cluster.roles()
                let id = try await leader.hexID()
                let follower = followers[0]
                try await leader.server.waitForLog("\(id) became leader at term")
                try await follower.server.waitForLog("raft.node: \(follower.hexID()) elected leader")
                try await follower.server.waitForLog("peer became active", id)
                try await follower.server.waitForLog("established TCP streaming connection with remote peer", id)
                try await eventually("/debug/vars names the leader") {
                    let current = try await cluster.leader().hexID()
                    let page = try await HTTPProbe.get(port: follower.server.clientPort, "/debug/vars").body
                    return page.contains(#""lead":"\#(current)""#)
                }

                try follower.slowDisk?.set(sync: .milliseconds(1100))
                await leader.server.killHard()
                try await follower.server.waitForLog("peer became inactive", id)
                try await eventually("the leader is gone") {
                    ["lost leader \(id)", "changed leader from \(id)"].contains { follower.server.logText.contains($0) }
                }
                try await eventually("a sync was slow") {
                    if follower.server.logText.contains("slow fdatasync") { return true }
                    _ = try? await follower.client.put("a", "2")
                    return false
                }

                try follower.slowDisk?.set(sync: .zero, write: .milliseconds(600))
                try await eventually("a write was slow") {
                    if follower.server.logText.contains("slow write to the write-ahead log") { return true }
                    _ = try? await follower.client.put("a", "3")
                    return false
                }
                try follower.slowDisk?.reset()
            }
        }

        @Test("all members report a downgrade, also after a restart, until it is cancelled")
        func downgrade() async throws {
            try await withCluster(3) { cluster in
                func request(_ body: String, until version: String) async throws {
                    try await eventually("all members report \(version)") {
                        _ = try await HTTPProbe.post(
                            port: cluster[0].server.clientPort, "/v3/maintenance/downgrade", body)
                        for member in cluster.members where await member.status()?.storageVersion != version {
                            return false
                        }
                        return true
                    }
                }

                try await request(#"{"action":"ENABLE","version":"3.6"}"#, until: "3.6.0")

                let server = cluster[1].server
                await server.terminate()
                try await server.start()
                #expect(
                    try await HTTPProbe.get(port: server.clientPort, "/version").body.contains(
                        #""etcdcluster":"3.6.0""#))
                #expect(
                    try await HTTPProbe.get(port: server.clientPort, "/metrics").body.contains(
                        #"{cluster_version="3.6"} 1"#))

                #expect(try await server.etcdctl(["snapshot", "save", server.folder.path("backup")]).exitStatus == 0)
                try await server.waitForLog("successfully sent database snapshot to client", "3.6.0")

                try await request(#"{"action":"CANCEL"}"#, until: "3.7.0")
            }
        }
    }
}
