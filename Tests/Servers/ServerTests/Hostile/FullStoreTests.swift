import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import MartletTransport
import Testing

extension ServerTests {
    /// Tests with no space left, because of the quota or the disk. Writes are refused, reads continue, and new room is
    /// used.
    @Suite("full store") struct FullStore {
        @Test("an exceeded quota refuses writes, and its alarm clears without an operator")
        func quota() async throws {
            try await withServer(.martlet, ["--quota-backend-bytes", String(16 << 20)]) { server in
                let client = try server.client()
                let value = Data(repeating: 1, count: 500_000)

                var refusal: ClientError?
                for number in 0..<200 where refusal == nil {
                    refusal = await failure { try await client.put("/q/\(number)", value) }
                }
                #expect(refusal?.code == .resourceExhausted)
                #expect(refusal?.message == "etcdserver: mvcc: database space exceeded")

                try await eventually("the alarm") {
                    try await server.etcdctl(["alarm", "list"]).output.contains("alarm:NOSPACE")
                }
                let health = try await HTTPProbe.get(port: server.clientPort, "/health")
                #expect(health.status == 503)
                #expect(health.body.contains("ALARM NOSPACE"))
                #expect(try await HTTPProbe.get(port: server.clientPort, "/health?exclude=NOSPACE").status == 200)
                #expect(try await HTTPProbe.get(port: server.clientPort, "/livez").status == 200)

                // Requests that do not grow the store still work.
                #expect(try await client.get("/q/0").kvs.count == 1)
                var grant = Etcdserverpb_LeaseGrantRequest()
                grant.ttl = 100
                let request = grant
                #expect(await failure { _ = try await client.leaseGrant(request) }?.code == .resourceExhausted)
                let small = await failure { try await client.put("/q/small", "x") }
                #expect(small?.message == "etcdserver: mvcc: database space exceeded")

                var deletion = Etcdserverpb_DeleteRangeRequest()
                deletion.key = Data("/q/".utf8)
                deletion.rangeEnd = EtcdClient.prefixEnd("/q/")
                let deleted = try await client.deleteRange(deletion)
                #expect(deleted.deleted > 10)
                try await client.compact(deleted.header.revision)

                try await eventually("the alarm clears by itself") {
                    try await server.etcdctl(["alarm", "list"]).output.isEmpty
                }
                for number in 0..<10 { try await client.put("/q/again\(number)", value) }
                #expect(try await HTTPProbe.get(port: server.clientPort, "/health").status == 200)
                await client.close()
            }
        }

        @Test(
            "on a full disk writes are refused, reads continue, and new room is used",
            .needs("the right to mount") { try await SmallDisk.isPermitted() })
        func disk() async throws {
            try await SmallDisk.withServer(megabytes: 320) { server, disk in try await fillDisk(server, disk.folder) }
        }

        /// A full disk is reported like an exceeded quota. Probes that would restart the member or keep clients away
        /// still succeed.
        private static func checkAlarm(_ server: TestServer, _ client: EtcdClient) async throws {
            let status = try await client.status()
            let alarms = try await client.alarm(Etcdserverpb_AlarmRequest()).alarms
            #expect(alarms.map(\.alarm) == [.nospace])
            #expect(alarms.first?.memberID == status.header.memberID)
            #expect(status.errors.contains("memberID:\(status.header.memberID) alarm:NOSPACE "))

            let health = try await HTTPProbe.get(port: server.clientPort, "/health")
            #expect(health.status == 503)
            #expect(health.body.contains("ALARM NOSPACE"))
            for target in ["/health?exclude=NOSPACE&serializable=true", "/livez"] {
                #expect(try await HTTPProbe.get(port: server.clientPort, target).status == 200, "\(target)")
            }
            let ready = try await HTTPProbe.get(port: server.clientPort, "/readyz")
            #expect(ready.status == 200)
            #expect(ready.body.contains("disk_space"))

            let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
            #expect(!page.contains("\netcd_server_proposals_failed_total 0\n"))
        }

        private func fillDisk(_ server: TestServer, _ mount: TestDirectory) async throws {
            let client = try server.client()
            try await client.put("first", "x")
            var acknowledged = 0

            // A large file uses the remaining space except for 4 MB.
            let ballast = mount.path("ballast")
            _ = try await Shell.run(["sh", "-c", "head -c 400M /dev/zero > '\(ballast)'; truncate -s -4M '\(ballast)'"])

            var refusal: ClientError?
            for number in 0..<2000 where refusal == nil {
                refusal = await failure { try await client.put("/disk/\(number)", Data(count: 200_000)) }
                if refusal == nil { acknowledged += 1 }
            }

            #expect(refusal?.code == .resourceExhausted, "\(refusal.debugDescription)")
            #expect(server.isRunning)
            try await Self.checkAlarm(server, client)

            // Reads continue while the disk is full.
            for _ in 0..<10 {
                #expect(try await client.get("first").kvs.count == 1)
                _ = await failure { try await client.put("more", Data(count: 100_000)) }
                try await Task.sleep(for: .milliseconds(100))
            }
            #expect(server.isRunning)
            #expect(try await client.list("/disk/", countOnly: true).count >= Int64(acknowledged))

            try FileManager.default.removeItem(atPath: ballast)
            try await eventually("writes are taken again") {
                await failure { try await client.put("recovered", "x") } == nil
            }
            try await eventually("the alarm clears by itself") {
                try await HTTPProbe.get(port: server.clientPort, "/health").status == 200
            }
            await client.close()

            // All data still exists after a crash.
            await server.killHard()
            try await server.start()
            let again = try server.client()
            #expect(try await again.list("/disk/", countOnly: true).count >= Int64(acknowledged))
            #expect(try await again.get("recovered").kvs.count == 1)
            await again.close()
        }
    }
}
