import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import Testing

extension ClusterTests {
    /// The state of a member, and its responses to clients, from its start until it has joined.
    @Suite("readiness") struct Readiness {
        private static let readyLine = "ready to serve client requests"

        @Test(
            "a member without its cluster is alive but not ready, and serves early clients when it has joined")
        func alone() async throws {
            let port = try FreePorts.next()
            let cluster = try await TestCluster(3)
            let first = cluster[0]

            do {
                try first.server.launch(["--listen-metrics-urls", "http://127.0.0.1:\(port)"])
                try await eventually("it tells of its health") {
                    (try? await HTTPProbe.get(port: port, "/livez", timeoutSeconds: 5))?.status == 200
                }

                #expect(try await HTTPProbe.get(port: port, "/metrics").status == 200)
                #expect(try await HTTPProbe.get(port: port, "/health?serializable=true").status == 200)
                let health = try await HTTPProbe.get(port: port, "/health")
                #expect(health.status == 503, "\(health)")
                #expect(health.body.contains("RAFT NO LEADER"), "\(health)")

                // As with etcd, early requests wait and are not refused.
                let early = Task { try await first.server.etcdctl(["put", "early", "1"]) }
                let silence = try await HTTPProbe.exchange(
                    port: first.server.clientPort, Array("GET /health HTTP/1.1\r\nHost: a\r\n\r\n".utf8),
                    timeoutSeconds: 1)
                #expect(silence.isEmpty)
                #expect(!first.server.logText.contains(Self.readyLine))

                for member in cluster.members.dropFirst() { try member.server.launch() }
                #expect(try await early.value.output == "OK\n")
                for member in cluster.members { try await checkReady(member) }
            } catch {
                let tails = cluster.logTails
                await cluster.stop()
                throw TestFailure("\(error)\n\(tails)")
            }

            await cluster.discard()
        }

        /// Checks that a member knows the leader and accepts writes as soon as its log says that it is ready.
        private func checkReady(_ member: TestMember) async throws {
            try await eventually("\(member.name) is ready") { member.server.logText.contains(Self.readyLine) }
            let status = try await member.client.status()
            #expect(status.leader != 0, "\(status)")
            #expect(status.errors.isEmpty, "\(status)")

            let listed = try await member.client.memberList().members.first { $0.id == status.header.memberID }
            #expect(listed?.name == member.name)
            #expect(listed?.clientUrls == [member.server.endpoint])
            try await member.client.put("from \(member.name)", "1")
        }

        @Test("each member accepts its first write, however early it comes", arguments: 0..<2)
        func firstWrites(_ round: Int) async throws {
            let cluster = try await TestCluster(3)
            do {
                try cluster.launchAll()
                try await withThrowingTaskGroup(of: Void.self) { group in
                    for member in cluster.members {
                        group.addTask {
                            try await eventually("\(member.name) listens") {
                                (try? RawSocket(port: member.server.clientPort)) != nil
                            }
                            // A write that loses a message on the way fails with a timeout.
                            try await member.client.put("first of \(member.name)", "1")
                        }
                    }
                    try await group.waitForAll()
                }

                #expect(try await cluster[0].client.list("first of ", countOnly: true).count == 3)
            } catch {
                let tails = cluster.logTails
                await cluster.stop()
                throw TestFailure("\(error)\n\(tails)")
            }

            await cluster.discard()
        }

        @Test("a learner that says it is ready can be promoted at once")
        func promotion() async throws {
            try await withCluster(3) { cluster in
                let leader = try await cluster.leader()
                try await surely { try await leader.client.put("k", "v") }
                let newcomer = try await cluster.newcomer()
                try await cluster.add(newcomer, through: leader, isLearner: true)
                let id = try await cluster.listed(newcomer).id

                try newcomer.server.launch()
                try await eventually("the learner is ready") {
                    newcomer.server.logText.contains(Self.readyLine)
                }

                _ = try await cluster[0].client.memberPromote(id: id)
                #expect(try await cluster.listed(newcomer).isLearner == false)
            }
        }
    }
}
