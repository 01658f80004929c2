import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// An idle server seldom wakes its threads.
    @Suite("a resting server") struct Rest {
        /// The number of times that the server's threads have gone to sleep.
        private func sleeps(_ server: TestServer) throws -> Int {
            let tasks = "/proc/\(server.pid)/task"
            return try FileManager.default.contentsOfDirectory(atPath: tasks)
                .flatMap { Shell.read("\(tasks)/\($0)/status").split(separator: "\n") }
                .filter { $0.hasPrefix("voluntary_ctxt_switches") }
                .reduce(0) { $0 + (Int($1.filter(\.isNumber)) ?? 0) }
        }

        private func waitForRest(_ server: TestServer) async throws {
            // Each event loop ticks twice a second, the apply and the store thread once. Raft would tick ten times.
            let perSecond = 2 * min(ProcessInfo.processInfo.activeProcessorCount, 16) + 2 + 2
            try await eventually("only the slow ticks wake the server") {
                let before = try sleeps(server)
                try #require(before > 0)
                try await Task.sleep(for: .seconds(2))
                return try sleeps(server) - before <= 2 * perSecond
            }
        }

        @Test("wakes seldom although a watch and a lease are open, and still ends the lease")
        func leaseEnds() async throws {
            try await withServer { server in
                let client = try server.client()
                var events = try await client.watch(EtcdClient.watchRequest("a", from: 2)).makeAsyncIterator()
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 3600
                _ = try await client.leaseGrant(grant)

                try await waitForRest(server)

                grant.ttl = 8
                try await client.put("a", Data(), lease: try await client.leaseGrant(grant).id)
                var types: [Bool] = []
                while types.count < 2 {
                    types += try #require(try await events.nextMessage()).events.map { $0.type == .delete }
                }

                #expect(types == [false, true])
                await client.close()
            }
        }
    }
}
