import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import Testing

extension ServerTests {
    /// Tests that every refusal for lack of space comes with an alarm, which clears without an operator.
    @Suite("alarms about space") struct SpaceAlarms {
        /// The quota of etcd's own tests: 13 pages of 4 KiB.
        private static let smallQuota = ["--quota-backend-bytes", "53248"]
        private static let refusal = "etcdserver: mvcc: database space exceeded"

        private enum Filling: CaseIterable {
            case oneKey, transactions, oneLargeValue, leases
        }

        @Test("every refusal for lack of space has an alarm, also with a small quota")
        func refusals() async throws {
            try await withThrowingTaskGroup(of: Void.self) { group in
                for filling in Filling.allCases {
                    group.addTask {
                        try await withServer(.martlet, Self.smallQuota) { try await Self.check($0, filling) }
                    }
                }
                try await group.waitForAll()
            }
        }

        private static func check(_ server: TestServer, _ filling: Filling) async throws {
            let client = try server.client()
            let refused = try await fill(client, filling)
            #expect(refused.code == .resourceExhausted, "\(filling): \(refused)")
            #expect(refused.message == refusal, "\(filling): \(refused)")
            try await checkAlarm(server, client, "\(filling)")
            #expect(await failure { try await client.put("other", "x") }?.message == refusal)

            // The alarm clears when there is room for the refused write. An operator can also clear it.
            let revision = try await client.delete("a")
            try await client.compact(revision, isPhysical: true)
            try await eventually("the alarm clears by itself after \(filling)") {
                try await client.alarm(Etcdserverpb_AlarmRequest()).alarms.isEmpty
            }

            try await client.put("other", "x")
            #expect(try await HTTPProbe.get(port: server.clientPort, "/health").status == 200)
            await client.close()
        }

        /// Writes until a write is refused, and returns its error.
        private static func fill(_ client: EtcdClient, _ filling: Filling) async throws -> ClientError {
            for _ in 0..<100 {
                let error = await failure {
                    switch filling {
                    case .oneKey: try await client.put("a", Data(count: 4096))
                    case .transactions: try await client.fill("a", count: 5, value: Data(count: 500))
                    case .oneLargeValue:
                        try await client.put("a", Data(count: 20_000))
                        try await client.put("b", Data(count: 40_000))
                    case .leases:
                        try await client.put("a", Data(count: 52_500))
                        var request = Etcdserverpb_LeaseGrantRequest()
                        request.ttl = 60
                        while true { _ = try await client.leaseGrant(request) }
                    }
                }
                if let error { return error }
            }
            throw TestFailure("nothing was refused: \(filling)")
        }

        /// Checks that all sources show the alarm when a write is refused.
        private static func checkAlarm(_ server: TestServer, _ client: EtcdClient, _ what: String) async throws {
            let id = try await client.status().header.memberID
            let alarms = try await client.alarm(Etcdserverpb_AlarmRequest()).alarms
            #expect(alarms.map(\.memberID) == [id], "\(what): \(alarms)")
            #expect(alarms.first?.alarm == .nospace, "\(what): \(alarms)")
            #expect(try await client.status().errors == ["memberID:\(id) alarm:NOSPACE "])

            let health = try await HTTPProbe.get(port: server.clientPort, "/health")
            #expect(health.status == 503, "\(what): \(health.body)")
            #expect(health.body.contains("ALARM NOSPACE"), "\(what): \(health.body)")
            for target in ["/health?exclude=NOSPACE&serializable=true", "/livez", "/readyz"] {
                #expect(try await HTTPProbe.get(port: server.clientPort, target).status == 200, "\(what): \(target)")
            }

            let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
            #expect(page.contains("etcd_debugging_server_alarms{alarm_type=\"NOSPACE\""))
            #expect(!page.contains("\netcd_server_proposals_failed_total 0\n"))
        }

        @Test("Kubernetes' compaction frees a full store after all objects were deleted")
        func apiServer() async throws {
            try await withServer(.martlet, ["--quota-backend-bytes", String(4 << 20)]) { server in
                let client = try server.client()
                var refused: ClientError?
                for number in 0..<100 where refused == nil {
                    refused = await failure {
                        _ = try await client.optimisticPut(
                            "/registry/\(number)", Data(count: 100_000), expected: 0, getOnFailure: false)
                    }
                }
                #expect(refused?.message == Self.refusal)

                var compactor = APIServerCompactor()
                // The first round only records the revision, because the compactor's key does not exist yet.
                try await compactor.round(client)
                #expect(await failure { try await client.put("/registry/new", "x") }?.message == Self.refusal)

                for object in try await client.list("/registry/").kvs {
                    let key = String(decoding: object.key, as: UTF8.self)
                    #expect(try await client.optimisticDelete(key, expected: object.modRevision).succeeded)
                }
                for _ in 0..<2 { try await compactor.round(client) }

                try await eventually("writes are taken again") {
                    await failure { try await client.put("/registry/new", Data(count: 100_000)) } == nil
                }
                #expect(try await client.alarm(Etcdserverpb_AlarmRequest()).alarms.isEmpty)
                await client.close()
            }
        }
    }
}
