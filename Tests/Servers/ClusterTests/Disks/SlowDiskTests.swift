import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import NIOConcurrencyHelpers
import Testing

extension ClusterTests {
    /// Disks that work, but slowly. `SlowDisk` says how the delays are made.
    @Suite(
        "slow disks",
        .needs("a C compiler for the library that delays syncs: none of cc, clang, gcc works here") {
            await SlowDisk.isAvailable
        })
    struct SlowDisks {
        /// A sync of this length lasts until the test resets the disk.
        private static let endless = Duration.seconds(3600)

        @Test("a leader with a slow disk stays the leader, and a write waits for that disk only if the quorum needs it")
        func slowLeader() async throws {
            try await withCluster(3, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let term = try await leader.client.status().raftTerm

                let sync = Duration.milliseconds(300)
                try leader.slowDisk?.set(sync: sync)
                try followers[1].slowDisk?.set(sync: Self.endless)
                for number in 0..<6 {
                    let time = try await ContinuousClock().measure {
                        _ = try await leader.client.put("slow/\(number)", "1")
                    }
                    #expect(time >= sync, "a write was answered before the leader's disk had it")
                }
                try followers[1].slowDisk?.reset()

                // Writes that arrive during one sync share the next.
                let port = leader.server.clientPort
                let syncs = "etcd_disk_wal_fsync_duration_seconds_count"
                let before = try await HTTPProbe.metric(port: port, syncs)
                try leader.slowDisk?.set(sync: Self.endless)
                try await forEach(0..<100, atOnce: 100) { number in
                    _ = try await leader.client.put("together/\(number)", "1")
                }
                try leader.slowDisk?.reset()
                try await eventually("the leader has synced all writes") {
                    try await HTTPProbe.metric(port: port, "martlet_log_unsynced_entries") == 0
                }
                #expect(try await HTTPProbe.metric(port: port, syncs) - before < 10)

                let status = try await leader.client.status()
                #expect(status.leader == status.header.memberID, "leadership moved")
                #expect(status.raftTerm == term, "leadership moved")
                try await cluster.waitUntilEqual()
            }
        }

        @Test("a follower with a slow disk does not delay the cluster, and catches up")
        func slowFollower() async throws {
            try await withCluster(3, TestCluster.rareElections, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()

                try followers[0].slowDisk?.set(sync: Self.endless, write: .milliseconds(20))
                for number in 0..<30 { _ = try await leader.client.put("slow/\(number)", "1") }

                try followers[0].slowDisk?.reset()
                try await cluster.waitUntilEqual()
            }
        }

        /// Each sync takes several election timeouts, so the leader cannot do its work.
        @Test("a leader whose syncs take longer than an election timeout gives up leadership")
        func hangingLeader() async throws {
            try await withCluster(3, hasSlowDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                try leader.slowDisk?.set(sync: TestCluster.electionTimeout * 8)

                // The leader notices the problem when it must sync a write.
                let client = cluster.client(followers)
                try await surely { try await client.put("during", "1") }
                let successor = try await cluster.leader(among: followers)
                try await surely { try await successor.client.put("during", "2") }

                try leader.slowDisk?.reset()
                await client.close()
                try await cluster.waitUntilEqual()
            }
        }

        @Test("when every sync takes three election timeouts, the cluster writes, and replaces a killed leader")
        func allSlow() async throws {
            try await withCluster(3, hasSlowDisks: true) { cluster in
                for member in cluster.members { try member.slowDisk?.set(sync: TestCluster.electionTimeout * 3) }
                for member in cluster.members { try await surely { try await member.client.put("slow", "1") } }

                let (leader, followers) = try await cluster.roles()
                await leader.server.killHard()
                let successor = try await cluster.leader(among: followers)
                try await surely { try await successor.client.put("slow", "2") }
            }
        }

        @Test("with slow disks, members that are killed during a sync keep all acknowledged writes")
        func killedInASync() async throws {
            try await withCluster(3, hasSlowDisks: true) { cluster in
                let client = cluster.client()
                for member in cluster.members { try member.slowDisk?.set(sync: .milliseconds(100)) }

                let answered = NIOLockedValueBox(0)
                let acknowledged = try await withThrowingTaskGroup(of: Int?.self) { group in
                    for number in 0..<40 {
                        group.addTask {
                            try await Task.sleep(for: .milliseconds(number * 25))
                            guard (try? await client.put("sync/\(number)", "1")) != nil else { return nil }
                            answered.withLockedValue { $0 += 1 }
                            return number
                        }
                    }

                    // Some writes are acknowledged, and others wait for their sync.
                    try await eventually("some are acknowledged") { answered.withLockedValue { $0 } >= 10 }
                    for member in cluster.members { member.server.signal(SIGKILL) }
                    for member in cluster.members { await member.server.killHard() }
                    for member in cluster.members { try member.slowDisk?.reset() }
                    try cluster.launchAll()

                    var acknowledged: [Int] = []
                    for try await case let number? in group { acknowledged.append(number) }
                    return acknowledged
                }

                try await cluster.waitUntilServing()
                let found = Set(try await client.list("sync/").kvs.map { String(decoding: $0.key, as: UTF8.self) })
                let lost = acknowledged.filter { !found.contains("sync/\($0)") }
                #expect(lost.isEmpty, "acknowledged writes are lost")
                #expect(!acknowledged.isEmpty)

                await client.close()
                try await cluster.waitUntilEqual()
            }
        }
    }
}
