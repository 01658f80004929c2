import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import Testing

extension ClusterTests {
    /// Leadership moves on request, at a shutdown and after a crash.
    @Suite("leadership") struct Leadership {
        @Test("MoveLeader moves leadership, and fails with etcd's errors")
        func moveLeader() async throws {
            try await withCluster(3, TestCluster.rareElections) { cluster in
                let (leader, followers) = try await cluster.roles()
                let target = try await followers[0].id()

                let atFollower = await failure { _ = try await followers[1].client.moveLeader(to: target) }
                #expect(atFollower == ClientError(.failedPrecondition, "etcdserver: not leader"))
                let toNobody = await failure { _ = try await leader.client.moveLeader(to: 1234) }
                #expect(toNobody == ClientError(.failedPrecondition, "etcdserver: bad leader transferee"))

                let moved = try await leader.etcdctl("move-leader \(try await followers[0].hexID())")
                #expect(moved.output.contains("Leadership transferred"), "\(moved.errors)")
                #expect(try await cluster.leader() === followers[0])
                try await surely { try await leader.client.put("after", "1") }

                let again = await failure { _ = try await followers[0].client.moveLeader(to: target) }
                #expect(again == nil, "moved to where it is")
            }
        }

        @Test("SIGTERM on the leader hands leadership over before it stops answering")
        func handOver() async throws {
            try await withCluster(3, TestCluster.rareElections) { cluster in
                let (leader, followers) = try await cluster.roles()
                let term = try await leader.client.status().raftTerm

                let status = await leader.server.terminate()
                #expect(status == 0 || status == 128 + SIGTERM)

                // Without the transfer, no member would campaign before a third of the election timeout.
                let terms = try await [followers[0].client.status().raftTerm, followers[1].client.status().raftTerm]
                #expect(terms.contains { $0 > term })

                let successor = try await cluster.leader(among: followers)
                try await surely { try await successor.client.put("after", "1") }
            }
        }

        @Test("after kill -9 of the leader another one leads before the election timeout", .soak)
        func killedLeaderInRealTime() async throws {
            try await withCluster(3, TestCluster.rareElections) { cluster in
                let (leader, followers) = try await cluster.roles()

                await leader.server.killHard()

                let successor = try await cluster.leader(among: followers, within: TestCluster.rareElection)
                try await surely { try await successor.client.put("after", "1") }
            }
        }
    }
}
