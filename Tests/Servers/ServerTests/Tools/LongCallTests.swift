import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Tests calls and commands that outlast a token or a member.
    @Suite("long calls") struct LongCallTests {
        private static func enableAuth(_ server: TestServer) async throws -> EtcdClient {
            let client = try server.client(user: "root", password: "pw")
            _ = try await client.userAdd(.with { ($0.name, $0.password) = ("root", "pw") })
            _ = try await client.userGrantRole(.with { ($0.user, $0.role) = ("root", "root") })
            _ = try await client.authEnable()
            return client
        }

        private static func revokeTokens(_ client: EtcdClient) async throws {
            _ = try await client.userChangePassword(.with { ($0.name, $0.password) = ("root", "pw") })
        }

        private static func start(_ arguments: [String], output: String) throws -> ChildProcess {
            let tool = [try Binaries.martlet() + "ctl", "--command-timeout=60s"]
            return try ChildProcess(tool + arguments, output: output, errors: output)
        }

        @Test("Renewals and watches replace a revoked token")
        func revokedToken() async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let client = try await Self.enableAuth(server)
                let lease = try await client.leaseGrant(.with { $0.ttl = 600 }).id

                try await Self.revokeTokens(client)
                let renewal = try await client.renew(lease: lease)
                #expect(renewal.ttl == 600)

                try await Self.revokeTokens(client)
                try await eventually("a watch is created") {
                    do {
                        let stream = try await client.watch(EtcdClient.watchRequest("a", from: 0))
                        var responses = stream.makeAsyncIterator()
                        return try await responses.next()?.canceled == false
                    } catch let error as ClientError where error.isTemporary {
                        return false
                    }
                }
                await client.close()
            }
        }

        @Test("An observer that fails leaves no watch behind")
        func failedObserver() async throws {
            try await withServer(.martlet, ["--bcrypt-cost=4"]) { server in
                let client = try await Self.enableAuth(server)
                try await client.put("e/1", "leader")
                _ = try await client.userAdd(.with { ($0.name, $0.password) = ("ann", "pw") })
                _ = try await client.userGrantRole(.with { ($0.user, $0.role) = ("ann", "root") })
                let ann = try server.client(user: "ann", password: "pw")
                let stream = try await ann.observe(.with { $0.name = Data("e".utf8) })
                try await Self.waitForWatchers(1, server)

                _ = try await client.userRevokeRole(.with { ($0.name, $0.role) = ("ann", "root") })
                try await client.delete("e/1")

                let error = await failure { for try await _ in stream {} }
                #expect(error?.message == "etcdserver: permission denied")
                try await Self.waitForWatchers(0, server)
                await ann.close()
                await client.close()
            }
        }

        private static func waitForWatchers(_ count: Int, _ server: TestServer) async throws {
            try await eventually("the server has \(count) watchers") {
                let metrics = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
                return metrics.contains("\netcd_debugging_mvcc_watcher_total \(count)\n")
            }
        }

        @Test("lock gives up when it cannot renew its lease")
        func cutOff() async throws {
            try await withServer { server in
                let output = server.folder.path("lock")
                let lock = try Self.start(["--endpoints", server.endpoint, "lock", "--ttl=3", "l"], output: output)
                try await eventually("the lock is held") { !Shell.read(output).isEmpty }

                server.signal(SIGSTOP)
                let status = await lock.wait(atMost: .seconds(60))
                #expect(status == 1, "\(Shell.read(output))")
            }
        }

        @Test("A waiting lock keeps its key when its member stops")
        func stoppedMember() async throws {
            try await withPlanned(count: 3) { members in
                try await members.start()
                let client = try members.servers[1].client()
                try await client.put("l/holder", "")

                let output = members.folder.path("lock")
                let lock = try Self.start(["--endpoints", members.endpoints, "lock", "--ttl=600", "l"], output: output)
                var keys = Etcdserverpb_RangeRequest()
                keys.key = Data("l/".utf8)
                keys.rangeEnd = Data("l0".utf8)
                try await eventually("the command waits") { try await client.range(keys).count == 2 }
                let waiter = try await client.range(keys).kvs[0]

                await members.servers[0].terminate()
                try await eventually("the holder leaves") { (try? await client.delete("l/holder")) != nil }
                try await eventually("the lock is held") { Shell.read(output).contains("l/") }

                let left = try await client.range(keys).kvs
                #expect(left == [waiter])
                #expect(lock.exitStatus == nil)
                await client.close()
            }
        }
    }
}
