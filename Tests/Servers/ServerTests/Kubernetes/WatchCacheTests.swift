import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import MartletTransport
import NIOConcurrencyHelpers
import Testing

extension ServerTests {
    /// Tests the guarantees that the API server's watch cache needs, beyond the quick cases of the conformance suite.
    /// Source: docs/internals/kubernetes-contract.md, sections 3, 9 and 10.
    @Suite("Kubernetes watch cache") struct KubernetesWatchCache {
        /// Runs `count` writers on `prefix` while `body` runs.
        private func withWriters<T: Sendable>(
            _ server: TestServer, _ prefix: String, count: Int = 4, _ body: () async throws -> T
        ) async throws -> T {
            let client = try server.client()
            let tasks = (0..<count).map { writer in
                Task {
                    var number = 0
                    while !Task.isCancelled {
                        number += 1
                        let key = prefix + "k\(writer)-\(number % 20)"
                        _ = try? await (number % 7 == 0 ? client.delete(key) : client.put(key, "value \(number)"))
                    }
                }
            }

            let result: Result<T, any Error>
            do {
                result = .success(try await body())
            } catch {
                result = .failure(error)
            }

            for task in tasks { task.cancel() }
            for task in tasks { await task.value }
            await client.close()
            return try result.get()
        }

        @Test("1,000 keys on one lease expire in one revision and one message")
        func lease() async throws {
            try await withServer { server in
                let client = try server.client()

                // A slow machine may need a longer lease to write all keys in time.
                var revision: Int64?
                var ttl = Int64(1)
                var lease = Int64(0)
                while revision == nil {
                    ttl *= 2
                    var grant = Etcdserverpb_LeaseGrantRequest()
                    grant.ttl = ttl
                    lease = try await client.leaseGrant(grant).id
                    revision = try await Self.putEvents(client, lease: lease)
                }
                let last = try #require(revision)

                let stream = try await client.watch(EtcdClient.watchRequest("/registry/events/", from: last + 1))
                var iterator = stream.makeAsyncIterator()
                #expect(try await iterator.nextMessage()?.created == true)
                let response = try #require(try await iterator.nextMessage())

                #expect(response.events.count == 1000)
                for event in response.events {
                    #expect(event.type == .delete)
                    #expect(event.kv.modRevision == last + 1)
                    #expect(event.prevKv.value.count == 100)
                    #expect(event.prevKv.lease == lease)
                }

                #expect(try await client.list("/registry/events/", countOnly: true).count == 0)
                #expect(try await client.get("none").header.revision == last + 1)
                stream.cancel()
                await client.close()
            }
        }

        /// Returns the revision of the last put, or nil if the lease had already expired.
        private static func putEvents(_ client: EtcdClient, lease: Int64) async throws -> Int64? {
            let puts = (0..<1000).map { number in
                var request = Etcdserverpb_PutRequest()
                request.key = Data("/registry/events/e\(number)".utf8)
                request.value = Data(count: 100)
                request.lease = lease
                return request
            }

            let last = NIOLockedValueBox(Int64(0))
            let problem = await failure {
                try await forEach(puts, atOnce: 100) { request in
                    let revision = try await client.put(request).header.revision
                    last.withLockedValue { $0 = max($0, revision) }
                }
            }

            guard let problem else { return last.withLockedValue { $0 } }
            guard problem.code == .notFound else { throw problem }
            return nil
        }

        @Test("`created` responses come first and in order, and a stream survives invalid watches")
        func creation() async throws {
            try await withServer { server in
                let client = try server.client()
                for number in 0..<200 { try await client.put("/registry/k\(number)", "x") }
                try await client.compact(50)

                let stream = try await client.watchStream()
                for id in Int64(1)...100 {
                    var message = Etcdserverpb_WatchRequest()
                    message.createRequest = EtcdClient.watchRequest("/registry/", from: id * 4, id: id)
                    try await stream.send(message)
                }

                var created: [Int64] = []
                var ended: Set<Int64> = []
                var complete: Set<Int64> = []
                var iterator = stream.makeAsyncIterator()
                while ended.count + complete.count < 100 {
                    let response = try #require(try await iterator.nextMessage())
                    if response.created { created.append(response.watchID) }
                    #expect(created.contains(response.watchID))
                    if response.canceled {
                        #expect(response.compactRevision == 50)
                        ended.insert(response.watchID)
                    }
                    if response.events.last?.kv.modRevision == 201 { complete.insert(response.watchID) }
                    if created.count == 100, complete.count + ended.count >= 50 { break }
                }

                #expect(created == Array(1...100))
                // The revisions 4, 8, ... 48 are compacted. The other watches have events up to revision 201.
                #expect(ended == Set(1...12))

                try await eventually("the watches with history have been served") {
                    while complete.count < 38 {
                        guard let response = try await iterator.nextMessage() else { return false }
                        if response.events.last?.kv.modRevision == 201 { complete.insert(response.watchID) }
                    }
                    return true
                }
                stream.cancel()
                await client.close()
            }
        }

        @Test("an idle watch gets progress at the interval of the flag")
        func progressNotify() async throws {
            try await withServer(.martlet, ["--watch-progress-notify-interval", "500ms"]) { server in
                let client = try server.client()
                let stream = try await client.watch(EtcdClient.watchRequest("/registry/", from: 0, id: 1))
                var iterator = stream.makeAsyncIterator()
                #expect(try await iterator.nextMessage()?.created == true)

                let start = ContinuousClock.now
                let revision = try await client.put("/other", "1")
                var count = 0
                while count < 4 {
                    let response = try #require(try await iterator.nextMessage())
                    #expect(response.watchID == 1)
                    #expect(response.events.isEmpty)
                    #expect(!response.canceled)
                    // On a slow machine, a notification may have been sent before the put.
                    if response.header.revision == revision { count += 1 }
                }

                // There are three intervals. The first one may have begun earlier than the test.
                #expect(ContinuousClock.now - start >= .milliseconds(1000))
                stream.cancel()
                await client.close()
            }
        }

        /// Watchers that must catch up under load do so without missing events (etcd#17529).
        @Test("300 watches catch up from the beginning while the store is written")
        func starvation() async throws {
            try await withServer { server in
                let client = try server.client()
                let start = try await client.put("/registry/pods/first", "x")
                for number in 0..<2000 { try await client.put("/registry/pods/old\(number % 50)", "\(number)") }
                let streams = try await Self.recorders(server, count: 6)

                try await withWriters(server, "/registry/pods/", count: 2) {
                    for (recorder, _) in streams {
                        for id in Int64(1)...50 {
                            try await recorder.create(EtcdClient.watchRequest("/registry/pods/", from: start, id: id))
                        }
                    }
                    try await eventually("every watch has come past the beginning") {
                        streams.allSatisfy { recorder, _ in
                            let entries = recorder.entries
                            return entries.count == 50 && entries.values.allSatisfy { $0.count > 2500 }
                        }
                    }
                }

                let last = try await client.put("/registry/pods/last", "x")
                try await eventually("every watch has caught up") {
                    streams.allSatisfy { recorder, _ in
                        let entries = recorder.entries
                        return entries.count == 50
                            && entries.values.allSatisfy { $0.last.map { Self.revision($0) == last } ?? false }
                    }
                }

                for (recorder, other) in streams {
                    #expect(recorder.violations.isEmpty)
                    for entries in recorder.entries.values {
                        #expect(Set(entries.dropFirst().map(Self.revision)).count == Int(last - start + 1))
                    }
                    await other.close()
                }
                await client.close()
            }
        }

        private static func recorders(_ server: TestServer, count: Int) async throws -> [(WatchRecorder, EtcdClient)] {
            var all: [(WatchRecorder, EtcdClient)] = []
            for _ in 0..<count {
                let client = try server.client()
                all.append((try await WatchRecorder(client), client))
            }
            return all
        }

        private static func revision(_ entry: WatchRecorder.Entry) -> Int64 {
            if case .event(let event) = entry { event.kv.modRevision } else { 0 }
        }
    }
}
