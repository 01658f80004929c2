import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import MartletWire
import NIOCore
import NIOPosix
import SwiftProtobuf
import Testing

extension ClusterTests {
    /// A member that cannot reach the others.
    @Suite("without quorum") struct Quorum {
        private static let noLeader = RPCStatus(.unavailable, "etcdserver: no leader")

        @Test("serializable reads work without a quorum, and other calls fail with etcd's errors")
        func withoutQuorum() async throws {
            try await withCluster(3) { cluster in
                let (leader, followers) = try await cluster.roles()
                let last = followers[0]
                try await surely { try await leader.client.put("k", "v") }
                try await eventually("it is everywhere") { try await last.localValue("k") == "v" }

                let channel = try await RawChannel(last)
                let watch = channel.watch(requiringLeader: true)
                let patient = channel.watch(requiringLeader: false)
                let first = try await watch.next()
                let second = try await patient.next()
                #expect(first != nil)
                #expect(second != nil)

                await leader.server.killHard()
                await followers[1].server.killHard()
                let lost = ContinuousClock.now
                try await eventually("the member knows of no leader") { (await last.status())?.leader == 0 }

                let status = try await last.client.status()
                #expect(status.errors == ["etcdserver: no leader"])
                #expect(status.leader == 0)
                #expect(!status.isLearner)
                #expect(status.raftIndex >= status.raftAppliedIndex)
                #expect(status.raftAppliedIndex > 0)

                // These calls fail within an election timeout. Calls that already wait get other errors.
                #expect(await channel.range("k", requiringLeader: true) == .failure(Self.noLeader))
                #expect(await channel.watch(requiringLeader: true).end == Self.noLeader)
                #expect(try await last.localValue("k") == "v")

                // The gRPC health check still reports SERVING. Otherwise clients would drop every member during an
                // election.
                #expect(await channel.healthCheck() == .serving)
                let health = try await HTTPProbe.get(port: last.server.clientPort, "/health", timeoutSeconds: 60)
                #expect(health.status == 503)

                let write = await failure { try await last.client.put("k", "w") }
                #expect(write?.code == .unavailable || write?.code == .deadlineExceeded, "\(String(describing: write))")
                // A client whose time limit is longer than the server's gets etcd's error.
                let calm = cluster.client([last], timeoutSeconds: 60)
                #expect(
                    await failure { try await calm.put("k", "w") }
                        == ClientError(.unavailable, "etcdserver: request timed out"))
                await calm.close()

                #expect(await watch.end == Self.noLeader)
                let took = ContinuousClock.now - lost
                // The wait starts when the member notices that the leader is lost, which takes at most one election
                // timeout.
                #expect(took > TestCluster.electionTimeout * 2, "cancelled after \(took)")

                try cluster.launchAll()
                try await cluster.waitUntilServing()
                try await eventually("it has a leader and nothing to say against itself") {
                    let healed = try await last.client.status()
                    return healed.errors.isEmpty && healed.leader != 0
                }

                // A stream that does not require a leader stays open while there is no leader.
                let revision = try await surely { try await last.client.put("k", "x") }
                var seen: Int64 = 0
                while seen < revision, let message = try await patient.next() {
                    let response = try Etcdserverpb_WatchResponse(serializedBytes: message)
                    seen = max(seen, response.events.map(\.kv.modRevision).max() ?? 0)
                }
                #expect(seen == revision)
                await channel.close()
            }
        }

        @Test("calls that require a leader wait for the election after kill -9 of the leader")
        func heldDuringAnElection() async throws {
            try await withCluster(3, TestCluster.rareElections) { cluster in
                let (leader, followers) = try await cluster.roles()
                try await cluster.waitUntilEqual()
                let channel = try await RawChannel(followers[0])

                // The election cannot end while the third member is suspended.
                followers[1].server.signal(SIGSTOP)
                await leader.server.killHard()
                try await eventually("the member knows of no leader") { (await followers[0].status())?.leader == 0 }

                let watch = channel.watch(requiringLeader: true)
                async let range = channel.range("k", requiringLeader: true)
                // Calls of one connection arrive in order, so the member has the watch after this response.
                _ = try await channel.range("k", requiringLeader: false).get()

                followers[1].server.signal(SIGCONT)
                let first = try #require(try await watch.next())
                #expect(try Etcdserverpb_WatchResponse(serializedBytes: first).created)
                _ = try await range.get()
                await channel.close()
            }
        }

        @Test("an isolated leader answers no linearizable reads, and its writes are neither lost nor repeated")
        func cutOffLeader() async throws {
            try await withCluster(3, hasLinks: true) { cluster in
                let links = try #require(cluster.links)
                let (leader, followers) = try await cluster.roles()
                try await surely { try await leader.client.put("k", "before") }

                links.set(.silent, between: leader.name, and: cluster.members.map(\.name))
                let successor = try await cluster.leader(among: followers)
                let revision = try await surely { try await successor.client.put("k", "after") }

                let stale = cluster.client([leader], timeoutSeconds: 2)
                let read = try? await stale.get("k")
                #expect(read == nil, "a leader that was cut off answered \(String(describing: read))")
                #expect(await failure { try await stale.put("in doubt", "1") } != nil)
                #expect(try await leader.localValue("k") == "before")

                links.openAll()
                try await eventually("the old leader follows") { try await leader.localValue("k") == "after" }
                #expect(try await leader.client.get("k").kvs.first?.modRevision == revision)
                try await cluster.waitUntilEqual()

                // The write that failed may still be committed, but only once, and then on every member.
                let inDoubt = try await leader.client.get("in doubt").kvs
                if let written = inDoubt.first {
                    #expect(written.version == 1)
                    #expect(written.modRevision > revision)
                    for member in followers { #expect(try await member.client.get("in doubt").kvs == inDoubt) }
                }
                await stale.close()
            }
        }
    }
}

/// One connection to one member, for calls with metadata.
private struct RawChannel {
    struct Stream {
        let stream: RPCStream

        func next() async throws(RPCStatus) -> [UInt8]? { try await stream.next() }

        /// The final status of the stream, after all its messages.
        var end: RPCStatus {
            get async {
                do throws(RPCStatus) {
                    while try await stream.next() != nil {}
                } catch {
                    return error
                }
                return RPCStatus(.ok, "")
            }
        }
    }

    private let channel: RPCChannel

    init(_ member: TestMember) async throws {
        guard let endpoint = Endpoint(member.server.endpoint) else { throw TestFailure("no endpoint") }
        channel = try await Dialer(endpoint, tls: nil, timeout: .seconds(60))
            .connect(on: MultiThreadedEventLoopGroup.singleton)
    }

    private func metadata(_ requiresLeader: Bool) -> [(name: String, value: String)] {
        requiresLeader ? [("hasleader", "true")] : []
    }

    func range(_ key: String, requiringLeader: Bool) async -> Result<[UInt8], RPCStatus> {
        var request = Etcdserverpb_RangeRequest()
        request.key = Data(key.utf8)
        request.serializable = true
        let message = (try? request.serializedBytes() as [UInt8]) ?? []

        do throws(RPCStatus) {
            return .success(
                try await channel.unary(
                    RPCPath(.range), message, metadata: metadata(requiringLeader), deadline: .now() + .seconds(60)))
        } catch {
            return .failure(error)
        }
    }

    func healthCheck() async -> Grpc_Health_V1_HealthCheckResponse.ServingStatus? {
        let path = RPCPath("/grpc.health.v1.Health/Check")
        let reply = try? await channel.unary(path, [], deadline: .now() + .seconds(60))
        return reply.flatMap { try? Grpc_Health_V1_HealthCheckResponse(serializedBytes: $0).status }
    }

    func watch(requiringLeader: Bool) -> Stream {
        let stream = channel.stream(RPCPath(.watch), metadata: metadata(requiringLeader))
        var request = Etcdserverpb_WatchRequest()
        request.createRequest = EtcdClient.watchRequest("k", from: 0)
        let message = (try? request.serializedBytes() as [UInt8]) ?? []
        Task { try? await stream.send(message) }
        return Stream(stream: stream)
    }

    func close() async { await channel.close() }
}
