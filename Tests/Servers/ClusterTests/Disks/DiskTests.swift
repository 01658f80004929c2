import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members whose file system is frozen or full.
    @Suite("disks") struct Disks {
        /// Only root can freeze a file system. `make test-servers` and CI run as root.
        @Test(
            "a leader whose disk stalls gives up leadership, and recovers later",
            .needsMounts)
        func stalledLeader() async throws {
            try await withCluster(3, hasDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                try await surely { try await leader.client.put("before", "1") }

                try await leader.disk?.freeze()
                // The leader notices the stall when it must sync a write. The new leader must serve while the disk is
                // still frozen.
                let client = cluster.client(followers)
                try await surely { try await client.put("during", "0") }
                await client.close()

                let successor = try await cluster.leader(among: followers)
                try await surely { try await successor.client.put("during", "1") }

                let version = try? await HTTPProbe.get(port: leader.server.clientPort, "/version", timeoutSeconds: 30)
                try await leader.disk?.thaw()
                #expect(version?.status == 200, "the member waits for its disk with all it does")
                try await cluster.waitUntilEqual()
            }
        }

        @Test(
            "a member with a full disk keeps running, and catches up when there is room",
            .needsMounts)
        func fullDisk() async throws {
            try await withCluster(3, hasDisks: true) { cluster in
                let (leader, followers) = try await cluster.roles()
                let full = followers[0]

                try await full.disk?.fill()
                let value = Data(repeating: 0x66, count: 1 << 20)
                for number in 0..<100 {
                    // The members share the machine's disk. A member whose store is behind accepts fewer writes.
                    try await eventually("a write is taken") {
                        (try? await leader.client.put("f/\(number % 10)", value)) != nil
                    }
                }
                guard full.isRunning else { throw TestFailure("\(full.name) has ended on a full disk") }

                // The other members do not wait for the full one.
                try await eventually("the disk is full") {
                    full.server.logText.contains("disk of the log is full")
                }

                // All members list the alarm, and the others continue to work.
                let id = try await full.client.status().header.memberID
                for member in [leader, full] {
                    try await eventually("\(member.name) lists the alarm") {
                        try await member.client.alarm(Etcdserverpb_AlarmRequest()).alarms.map(\.memberID) == [id]
                    }
                }
                #expect(try await HTTPProbe.get(port: leader.server.clientPort, "/health").status == 200)
                #expect(try await HTTPProbe.get(port: full.server.clientPort, "/health").body.contains("NOSPACE"))

                try await full.disk?.relieve()
                try await cluster.waitUntilEqual()
                // The member accepts writes again when its store has caught up with its log.
                try await eventually("the member takes writes") {
                    (try? await full.client.put("f/again", "1")) != nil
                }
                try await eventually("the alarm clears by itself") {
                    try await leader.client.alarm(Etcdserverpb_AlarmRequest()).alarms.isEmpty
                }
            }
        }
    }
}
