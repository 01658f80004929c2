import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ClusterTests {
    /// Members whose records are only in the store's file, as after a restart.
    @Suite("a cold store", .needs("a C compiler") { await SlowDisk.isAvailable })
    struct ColdStore {
        private static let value = Data(repeating: 7, count: 2000)
        private static let keyCount = 5000

        private static func key(_ number: Int) -> String { "cold/\(number + 1_000_000)" }

        /// Runs `body` with members that have restarted after `keyCount` keys were written.
        private func withColdCluster(
            _ size: Int, isStrict: Bool = false, _ body: (TestCluster, HangingReads) async throws -> Void
        ) async throws {
            let reads = try HangingReads()
            defer { reads.remove() }
            var environment = try await reads.environment()
            // All calls and the heartbeats share one loop, as on a small machine.
            environment["ETCD_EVENT_LOOPS"] = "1"
            environment["MARTLET_STRICT_READS"] = isStrict ? "1" : "0"

            try await withCluster(size, ["--election-timeout", "3000"], environment: environment) { cluster in
                try await cluster.members[0].client.fill("cold/", count: Self.keyCount, value: Self.value)
                try await cluster.waitUntilEqual()

                await withTaskGroup { group in
                    for member in cluster.members { group.addTask { await member.server.terminate() } }
                }
                try cluster.launchAll()
                try await cluster.waitUntilServing()

                try await body(cluster, reads)
            }
        }

        private static func range(_ change: (inout Etcdserverpb_RangeRequest) -> Void = { _ in })
            -> Etcdserverpb_RangeRequest
        {
            var request = Etcdserverpb_RangeRequest()
            request.key = Data("cold/".utf8)
            request.rangeEnd = EtcdClient.prefixEnd("cold/")
            change(&request)
            return request
        }

        /// A transaction without writes that compares the value of a key, and then reads a range.
        private static func txn(ifCold key: String, _ range: Etcdserverpb_RangeRequest) -> Etcdserverpb_TxnRequest {
            var request = Etcdserverpb_TxnRequest()
            var compare = Etcdserverpb_Compare()
            compare.key = Data(key.utf8)
            compare.target = .value
            compare.value = value

            var operation = Etcdserverpb_RequestOp()
            operation.requestRange = range
            request.compare = [compare]
            request.success = [operation, operation]
            return request
        }

        private static func putKeepingValue(_ key: String) -> Etcdserverpb_PutRequest {
            var request = Etcdserverpb_PutRequest()
            request.key = Data(key.utf8)
            request.ignoreValue = true
            request.prevKv = true
            return request
        }

        @Test("all code is locked in memory, also if it has not run", .needs("root") { geteuid() == 0 })
        func lockedCode() async throws {
            try await withCluster(1) { cluster in
                let file = try #require(FileHandle(forReadingAtPath: "/proc/\(cluster.members[0].server.pid)/smaps"))
                let maps = String(decoding: try #require(try file.readToEnd()), as: UTF8.self)
                let code = maps.matches(
                    of: /r-xp [^\n]* \/[^\n]*\nSize: +(\d+) kB(?:\n.*)+?\nRss: +(\d+) kB(?:\n.*)+?\nVmFlags:(.*)/)

                #expect(code.count > 1)
                for match in code {
                    let (mapping, size, residentSize, flags) = match.output
                    #expect(size == residentSize, "\(mapping)")
                    #expect(flags.contains(" lo "), "\(mapping)")
                }
            }
        }

        @Test("no call reads the file on a thread that serves others", arguments: [1, 3])
        func allPaths(_ size: Int) async throws {
            try await withColdCluster(size, isStrict: true) { cluster, _ in
                let member = cluster.members[0]
                let client = member.client
                let port = member.server.clientPort

                let all = try await client.range(Self.range()).kvs
                #expect(all.map(\.key) == (0..<Self.keyCount).map { Data(Self.key($0).utf8) })
                #expect(all.allSatisfy { $0.value == Self.value })
                #expect(try await client.get(Self.key(1)).kvs == [all[1]])
                #expect(try await client.rangeInParts(Self.range()).kvs == all)
                #expect(try await client.rangeInParts(Self.range { $0.keysOnly = true }).kvs.count == all.count)

                let byValue = Self.range { ($0.sortTarget, $0.sortOrder, $0.limit) = (.value, .ascend, 100) }
                let newest = Self.range { ($0.sortTarget, $0.sortOrder, $0.limit) = (.mod, .descend, 1) }
                for (range, rows) in [(byValue, Array(all.prefix(100))), (newest, [all[Self.keyCount - 100]])] {
                    #expect(try await client.range(range).kvs == rows)
                    let response = try await client.txn(Self.txn(ifCold: Self.key(2), range))
                    #expect(response.responses.map(\.responseRange.kvs) == [rows, rows])
                }

                let watch = try await client.watch(EtcdClient.watchRequest(Self.key(3), from: 1))
                #expect(try await client.put(Self.putKeepingValue(Self.key(4))).prevKv == all[4])
                try await client.put(Self.key(3), "new")
                var events = [Mvccpb_Event]()
                var iterator = watch.makeAsyncIterator()
                while events.count < 2, let response = try await iterator.nextMessage() { events += response.events }
                #expect(events.first?.kv == all[3])
                #expect(events.last?.prevKv == all[3])
                watch.cancel()

                // The keys are "cold/" and "cold0" in Base64.
                let body = #"{"key":"Y29sZC8=","range_end":"Y29sZDA=","limit":200}"#
                #expect(try await HTTPProbe.post(port: port, "/v3/kv/range", body).body.count > 200 * 2000)
                for path in ["value?key=\(Self.key(5))", "versions?key=\(Self.key(3))", "usage", "keys", "member"] {
                    #expect(try await HTTPProbe.get(port: port, "/console/api/" + path).status == 200, "\(path)")
                }

                #expect(try await HTTPProbe.metric(port: port, "etcd_mvcc_db_total_size_in_bytes") > 10_000_000)
                #expect(try await client.status().dbSize > 10_000_000)
                try await cluster.waitUntilEqual()
            }
        }

        @Test("reads that hang at the leader delay no heartbeat, write or read from memory")
        func hangingReads() async throws {
            try await withColdCluster(3) { cluster, reads in
                let leader = try await cluster.leader()
                let client = leader.client
                let term = try await leader.client.status().raftTerm
                #expect(try await client.get(Self.key(0)).kvs.count == 1)
                let watch = try await client.watch(EtcdClient.watchRequest("cold/", from: 0))
                var iterator = watch.makeAsyncIterator()
                #expect(try await iterator.nextMessage()?.created == true)

                try reads.begin(at: leader)
                async let gets: Void = forEach(10..<30, atOnce: 20) { number in
                    let response = try await client.get(Self.key(number))
                    #expect(response.kvs.first?.value == Self.value)
                }
                try await eventually("all readers hang") { reads.threads("read", at: leader) == 4 }

                // The watcher needs the previous value from the disk, but the write does not.
                let revision = try await client.put(Self.key(1), "first")
                try await client.put(Self.key(1), "second")
                #expect(try await leader.localValue(Self.key(1)) == "second")
                #expect(try await client.get(Self.key(0)).kvs.first?.value == Self.value, "a cached record")
                #expect(try await client.range(Self.range { $0.keysOnly = true }).kvs.count == Self.keyCount)
                #expect(try await HTTPProbe.get(port: leader.server.clientPort, "/livez").status == 200)
                #expect(reads.threads("read", at: leader) == 4)

                try reads.end(at: leader)
                try await gets
                var events: [Mvccpb_Event] = []
                while events.count < 2, let response = try await iterator.nextMessage() { events += response.events }
                #expect(events.map(\.kv.modRevision) == [revision, revision + 1])
                #expect(events.map(\.prevKv.value) == [Self.value, Data("first".utf8)])
                watch.cancel()
                #expect(try await client.status().raftTerm == term, "leadership moved")
            }
        }

        @Test("a leader whose apply hangs serves reads from memory, gives way, and can be stopped")
        func hangingApply() async throws {
            try await withColdCluster(3) { cluster, reads in
                let (leader, followers) = try await cluster.roles()
                #expect(try await leader.client.get(Self.key(0)).kvs.count == 1)

                try reads.begin(at: leader)
                _ = try await followers[0].client.put(Self.putKeepingValue(Self.key(1)))
                try await eventually("the apply thread hangs") { reads.threads("apply", at: leader) == 1 }

                let cached = Self.range { ($0.limit, $0.serializable) = (1, true) }
                #expect(try await leader.client.txn(Self.txn(ifCold: Self.key(0), cached)).succeeded)

                let id = try await leader.id()
                try await eventually("another member leads") {
                    ![0, id].contains(await followers[0].status()?.leader ?? 0)
                }
                #expect(leader.server.logText.contains("applying an entry hangs"))
                #expect(try await leader.client.status().errors.contains("the disk of the store does not respond"))

                #expect(await leader.server.terminate() != nil)
                #expect(leader.server.logText.contains("stopped without closing the store"))
                try await leader.server.start()
                try await cluster.waitUntilEqual()
            }
        }
    }
}
