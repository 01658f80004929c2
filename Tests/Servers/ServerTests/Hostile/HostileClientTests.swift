import Foundation
import MartletClient
import MartletEtcdAPI
import MartletPrimitives
import MartletTestSupport
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Clients that violate the protocol cost little and do not affect others.
    @Suite("hostile clients") struct HostileClients {
        @Test("connections that send nothing, half a preface, or garbage are harmless")
        func halfOpen() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("a", "b")
                let descriptors = server.descriptorCount

                let preface = RawCall.preface
                let openings: [[UInt8]] = [
                    [], Array(preface.prefix(10)), preface, preface + [0, 0, 4],
                    Array("GET /health HTTP/1.1\r\nHost".utf8), Array("GET ".utf8),
                    preface + RawCall.frame(type: 4, flags: 0, stream: 0, []),
                    // A frame that announces 16 MiB, a stream with an even number, and headers that never end.
                    preface + [0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1],
                    preface + RawCall.frame(type: 1, flags: 0, stream: 1, [0x83]),
                    preface + RawCall.frame(type: 1, flags: 4, stream: 2, [0xff, 0xff, 0xff]),
                    preface + RawCall.frame(type: 0, flags: 0, stream: 7, [1, 2, 3]),
                    [UInt8](repeating: 0x41, count: 70_000),
                ]

                var sockets = try await onThread {
                    try (0..<300).map { number in
                        let socket = try RawSocket(port: server.clientPort)
                        // The server may close the connection before everything is sent.
                        try? socket.send(openings[number % openings.count])
                        return socket
                    }
                }
                #expect(sockets.count == 300)

                for number in 0..<200 { try await client.put("a", "\(number)") }
                sockets = []
                try await eventually("the connections are gone") { server.descriptorCount <= descriptors + 2 }

                #expect(try await client.get("a").kvs[0].value == Data("199".utf8))
                await client.close()
            }
        }

        @Test("malformed requests are refused, and the connection stays open")
        func malformed() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("a", "b")

                // A channel is one connection, and never makes another.
                let channel = try await RPCChannel.connect(
                    to: .tcp(host: "127.0.0.1", port: server.clientPort), on: MultiThreadedEventLoopGroup.singleton)

                let requests: [(path: StaticString, message: [UInt8], code: RPCCode)] = [
                    ("/etcdserverpb.KV/Range", [0x0a, 0xff, 0xff], .internal),
                    ("/etcdserverpb.KV/Put", [0xff], .internal),
                    ("/etcdserverpb.KV/Txn", [0x12, 0x05, 1], .internal),
                    ("/etcdserverpb.KV/Compact", [0x0a], .internal),
                    ("/etcdserverpb.KV/DeleteRange", [0x0a, 0x7f], .internal),
                    ("/etcdserverpb.Lease/LeaseGrant", [0x08], .internal),
                    ("/etcdserverpb.Maintenance/HashKV", [0x0a], .internal),
                    ("/etcdserverpb.KV/Nothing", [], .unimplemented),
                    ("/nonsense", [], .unimplemented),
                ]
                var read = Etcdserverpb_RangeRequest()
                read.key = Data("a".utf8)

                for (path, message, code) in requests {
                    let refusal = await #expect(throws: RPCStatus.self, "\(path)") {
                        _ = try await channel.unary(RPCPath(path), message, deadline: .now() + .seconds(60))
                    }
                    #expect(refusal?.code == code, "\(path)")

                    let answer = try await channel.unary(
                        RPCPath("/etcdserverpb.KV/Range"), try read.serializedBytes(), deadline: .now() + .seconds(60))
                    #expect(
                        try Etcdserverpb_RangeResponse(serializedBytes: answer).kvs.map(\.value) == [Data("b".utf8)])
                }

                await channel.close()
                #expect(try await client.get("a").header.revision == 2)
                await client.close()
            }
        }

        @Test("watchers that do not read use limited memory and delay no other client")
        func slowReaders() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("/big/0", Data(count: 1000))

                var create = Etcdserverpb_WatchRequest()
                create.createRequest = EtcdClient.watchRequest("/big/", from: 0, id: 1)
                let message = try create.serializedData()
                // The clients have large flow-control windows, but nothing reads their sockets.
                let calls = try await onThread {
                    try (0..<40).map { _ in
                        try RawCall(
                            port: server.clientPort, path: "/etcdserverpb.Watch/Watch", message: message,
                            receiveBufferBytes: 4096)
                    }
                }

                let quick = try await WatchRecorder(client)
                try await quick.create(EtcdClient.watchRequest("/big/", from: 0, id: 1))
                try await eventually("all watch") {
                    let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
                    return page.contains("\netcd_debugging_mvcc_watcher_total 41\n")
                }

                let before = server.memory("RssAnon")
                // 300 MB are written in total, but the live data stays at 1 MB.
                let value = Data(repeating: 7, count: 100_000)
                for number in 0..<3000 {
                    try await client.put("/big/\(number % 10)", value)
                    if number % 500 == 499 { try await client.compact(Int64(number)) }
                }

                let growth = server.memory("RssAnon") - before
                #expect(growth < 256 << 20, "anonymous memory grew by \(growth >> 20) MiB")
                try await eventually("the quick watcher has everything") { quick.count == 3001 }
                withExtendedLifetime(calls) {}
                await client.close()
            }
        }

        /// etcd holds several copies of each response in memory. Martlet must not.
        @Test("20 parallel lists of 100 MB grow the memory by at most 64 MiB")
        func parallelLists() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.fill("/list/", count: 25_000, value: Data(repeating: 5, count: 4096))
                var list = Etcdserverpb_RangeRequest()
                list.key = Data("/list/".utf8)
                list.rangeEnd = EtcdClient.prefixEnd("/list/")
                let message = try list.serializedData()

                // The store persists writes later. The memory for waiting writes must not be counted.
                try await eventually("the writes are persisted") {
                    try await Self.isSettled(server)
                }

                let before = server.memory("RssAnon")
                let peak = Task {
                    var peak = 0
                    while !Task.isCancelled {
                        peak = max(peak, server.memory("RssAnon"))
                        try? await Task.sleep(for: .milliseconds(20))
                    }
                    return peak
                }

                let port = server.clientPort
                try await withThrowingTaskGroup(of: Int.self) { group in
                    for _ in 0..<20 {
                        group.addTask {
                            try await onThread {
                                let call = try RawCall(port: port, path: "/etcdserverpb.KV/Range", message: message)
                                try call.halfClose()
                                return try call.drain()
                            }
                        }
                    }
                    for try await bytes in group { #expect(bytes > 25_000 * 4096) }
                }

                peak.cancel()
                let growth = await peak.value - before
                #expect(growth <= 64 << 20, "anonymous memory grew by \(growth >> 20) MiB")
                await client.close()
            }
        }

        /// Returns true if the memory of the process has stopped changing.
        private static func isSettled(_ server: TestServer) async throws -> Bool {
            let first = server.memory("RssAnon")
            try await Task.sleep(for: .seconds(2))
            return abs(server.memory("RssAnon") - first) < 1 << 20
        }

        @Test("after SIGTERM running calls finish, and the server ends in time despite open watches")
        func drain() async throws {
            let server = try await TestServer.started(.martlet)
            let client = try server.client()
            let recorder = try await WatchRecorder(client)
            try await recorder.create(EtcdClient.watchRequest("k", from: 1, id: 1))

            let acknowledged = NIOLockedValueBox([Data: Int64]())
            let writers = (0..<8).map { writer in
                Task {
                    await failure {
                        for number in 0... {
                            let key = "k\(writer)-\(number)"
                            let revision = try await client.put(key, key)
                            acknowledged.withLockedValue { $0[Data(key.utf8)] = revision }
                        }
                    }
                }
            }
            try await eventually("the writers are at work") { acknowledged.withLockedValue { $0.count } > 20 }

            let status = await server.terminate()
            #expect(status == 0 || status == 128 + SIGTERM, "\(server.logTail)")
            for writer in writers {
                writer.cancel()
                let error = try #require(await writer.value)
                #expect(error.code == .unavailable || error.code == .cancelled || error.isDeadlineExceeded)
            }
            try await eventually("the watch has ended") { recorder.hasEnded }

            try await server.start()
            let reader = try server.client()
            let stored = try await reader.list("k")
            let revisions = Dictionary(uniqueKeysWithValues: stored.kvs.map { ($0.key, $0.modRevision) })
            #expect(acknowledged.withLockedValue { $0 }.allSatisfy { revisions[$0.key] == $0.value })
            #expect(stored.kvs.allSatisfy { $0.value == $0.key })
            #expect(stored.kvs.allSatisfy { $0.version == 1 })
            #expect(revisions.values.sorted() == Array(2...stored.header.revision))

            await reader.close()
            await client.close()
            await server.discard()
        }
    }
}
