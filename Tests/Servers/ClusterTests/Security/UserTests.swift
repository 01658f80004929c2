import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import NIOCore
import NIOPosix
import SwiftProtobuf
import Testing

extension ClusterTests {
    /// Users and roles in a cluster.
    @Suite("users") struct Users {
        @Test("A token is good at every member as soon as one has given it, and a lost right is lost everywhere")
        func tokens() async throws {
            try await withCluster(3, ["--bcrypt-cost=4"]) { cluster in
                let clients = cluster.members.map { cluster.client([$0]) }
                _ = try await clients[0].userAdd(.with { ($0.name, $0.password) = ("root", "pw") })
                _ = try await clients[0].userAdd(.with { ($0.name, $0.password) = ("ann", "pw") })
                _ = try await clients[0].roleAdd(.with { $0.name = "r" })
                _ = try await clients[0].userGrantRole(.with { ($0.user, $0.role) = ("root", "root") })
                _ = try await clients[0].authEnable()

                for round in 0..<12 {
                    let giver = clients[round % clients.count]
                    let taker = cluster.members[(round + 1) % clients.count]
                    func token(_ user: String) async throws -> String {
                        try await giver.authenticate(.with { ($0.name, $0.password) = (user, "pw") }).token
                    }
                    let root = try Self.client(taker, try await token("root"))
                    let ann = try Self.client(taker, try await token("ann"))

                    _ = try await root.put(.with { $0.key = Data("k".utf8) })
                    let read = Etcdserverpb_RangeRequest.with { $0.key = Data("k".utf8) }
                    await #expect(throws: ClientError(.permissionDenied, "etcdserver: permission denied")) {
                        _ = try await ann.range(read)
                    }

                    _ = try await root.roleGrantPermission(
                        .with {
                            $0.name = "r"
                            $0.perm = .with { $0.key = Data("k".utf8) }
                        })
                    _ = try await root.userGrantRole(.with { ($0.user, $0.role) = ("ann", "r") })
                    #expect(try await ann.range(read).count == 1)

                    _ = try await root.userRevokeRole(.with { ($0.name, $0.role) = ("ann", "r") })
                    for client in [root, ann] { await client.close() }
                }

                for client in clients { await client.close() }
            }
        }

        private static func client(_ member: TestMember, _ token: String) throws -> EtcdClient {
            guard let endpoint = Endpoint(member.server.endpoint) else { throw TestFailure("no endpoint") }
            var configuration = EtcdClient.Configuration(endpoints: [endpoint])
            configuration.token = token
            configuration.requestTimeout = .seconds(30)
            return EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
        }
    }
}
