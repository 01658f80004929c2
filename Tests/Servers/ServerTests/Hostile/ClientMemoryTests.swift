import Foundation
import MartletClient
import MartletEtcdAPI
import MartletServerProcesses
import MartletTestSupport
import NIOConcurrencyHelpers
import SwiftProtobuf
import Testing

extension ServerTests {
    /// Clients that send requests without reading the responses, or never complete their requests. All of them share
    /// one memory budget, and the memory is released later.
    @Suite("memory of clients") struct ClientMemory {
        /// The budget of 256 MiB, and an allowance for the rest of the process.
        private static let growthMax = 400 << 20

        /// Runs `body`, which makes the server use memory, while another client continues to write. The memory must
        /// stay below `growthMax`, and must be released after the sockets of `body` are closed.
        private func measure(
            _ server: TestServer, growthMin: Int = 0, growthMax: Int = Self.growthMax,
            _ body: () async throws -> [RawSocket]
        ) async throws {
            let client = try server.client()
            try await client.put("a", "b")

            let before = server.memory("RssAnon")
            let peak = NIOLockedValueBox(before)
            let watching = Task {
                while !Task.isCancelled {
                    peak.withLockedValue { $0 = max($0, server.memory("RssAnon")) }
                    // The last put may be cancelled.
                    do {
                        try await client.put("a", "c")
                    } catch {
                        if !Task.isCancelled { throw error }
                    }
                    try? await Task.sleep(for: .milliseconds(10))
                }
            }

            var sockets = try await body()
            // The server may still be working on what the clients have sent.
            try await eventually("the server holds memory") { peak.withLockedValue { $0 } - before >= growthMin }
            watching.cancel()
            try await watching.value

            let growth = peak.withLockedValue { $0 } - before
            #expect(growth < growthMax, "anonymous memory grew by \(growth >> 20) MiB")
            #expect(sockets.count > 0)

            sockets = []
            try await eventually("the memory has come back") { server.memory("RssAnon") < before + (64 << 20) }
            await client.close()
        }

        @Test("unread metrics on one connection use limited memory")
        func unreadMetrics() async throws {
            let port = try FreePorts.next()
            try await withServer(.martlet, ["--listen-metrics-urls", "http://127.0.0.1:\(port)"]) { server in
                try await measure(server, growthMax: 64 << 20) {
                    try await onThread {
                        let socket = try RawSocket(port: port, timeoutSeconds: 1, receiveBufferBytes: 4096)
                        let requests = String(repeating: "GET /metrics HTTP/1.1\r\nHost: a\r\n\r\n", count: 1000)
                        // At some point the server stops reading, and the client's send times out.
                        for _ in 0..<200 where (try? socket.send(Array(requests.utf8))) == nil { break }
                        return [socket]
                    }
                }
            }
        }

        @Test("unfinished requests on many connections use limited memory")
        func unfinishedRequests() async throws {
            try await withServer { server in
                let port = server.clientPort
                try await measure(server, growthMin: 64 << 20) {
                    try await onThread {
                        // The requests announce 700 MB in total.
                        let message = [UInt8](repeating: 1, count: 16_000)
                        let announced = [0] + RawCall.bigEndian(1_500_000)
                        return try (0..<20).map { _ in
                            let socket = try RawSocket(port: port)
                            try socket.send(RawCall.preface + RawCall.frame(type: 4, flags: 0, stream: 0, []))
                            // The server's flow-control windows are valid after its settings are acknowledged.
                            _ = socket.receive()
                            try socket.send(RawCall.frame(type: 4, flags: 1, stream: 0, []))

                            for stream in (0..<36).map({ UInt32(2 * $0 + 1) }) {
                                var bytes = RawCall.frame(
                                    type: 1, flags: 4, stream: stream, RawCall.headers("/etcdserverpb.KV/Put"))
                                bytes += RawCall.frame(type: 0, flags: 0, stream: stream, announced)
                                let part = RawCall.frame(type: 0, flags: 0, stream: stream, message)
                                for _ in 0..<60 { bytes += part }
                                // The server may close the connection before everything is sent.
                                guard (try? socket.send(bytes)) != nil else { break }
                            }
                            return socket
                        }
                    }
                }
            }
        }

        @Test("unread watches on many connections use limited memory")
        func unreadWatches() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("/big/0", Data(count: 1000))

                let port = server.clientPort
                let connections = 100
                let streams = 5
                let recorder = try await WatchRecorder(client)
                try await recorder.create(EtcdClient.watchRequest("/big/", from: 0, id: 1))
                let message = try Etcdserverpb_WatchRequest.with {
                    $0.createRequest = EtcdClient.watchRequest("/big/", from: 0, id: 1)
                }.serializedData()

                // Every stream waits with an event of a megabyte, which all of them share.
                try await measure(server) {
                    let sockets = try await onThread {
                        try (0..<connections).map { _ in
                            let socket = try RawSocket(port: port, receiveBufferBytes: 4096)
                            var bytes = RawCall.preface
                            bytes += RawCall.frame(
                                type: 4, flags: 0, stream: 0, [0, 4] + RawCall.bigEndian(0x7fff_ffff))
                            bytes += RawCall.frame(type: 8, flags: 0, stream: 0, RawCall.bigEndian(0x7fff_0000))

                            for stream in (0..<streams).map({ UInt32(2 * $0 + 1) }) {
                                bytes += RawCall.frame(
                                    type: 1, flags: 4, stream: stream, RawCall.headers("/etcdserverpb.Watch/Watch"))
                                let prefix = [0] + RawCall.bigEndian(UInt32(message.count))
                                bytes += RawCall.frame(type: 0, flags: 0, stream: stream, prefix + message)
                            }
                            try socket.send(bytes)
                            return socket
                        }
                    }

                    try await eventually("all watch") {
                        let page = try await HTTPProbe.get(port: port, "/metrics").body
                        return page.contains("\netcd_debugging_mvcc_watcher_total \(connections * streams + 1)\n")
                    }
                    let value = Data(repeating: 7, count: 1_000_000)
                    for number in 0..<12 { try await client.put("/big/\(number % 10)", value) }
                    return sockets
                }

                // A client that reads its events misses none.
                try await eventually("the quick watcher has everything") { recorder.count == 13 }
                await client.close()
            }
        }

        @Test("large answers that wait for the windows of their streams")
        func unreadAnswers() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("/big", Data(count: 1_000_000))
                let port = server.clientPort

                try await measure(server, growthMin: 32 << 20) {
                    try await onThread {
                        let socket = try RawSocket(port: port, timeoutSeconds: 1)
                        var bytes = RawCall.preface + RawCall.frame(type: 4, flags: 0, stream: 0, [])
                        bytes += RawCall.frame(type: 8, flags: 0, stream: 0, RawCall.bigEndian(0x7fff_0000))

                        let request: [UInt8] = [0] + RawCall.bigEndian(6) + [0x0a, 4] + Array("/big".utf8)
                        for stream in (0..<600).map({ UInt32(2 * $0 + 1) }) {
                            bytes += RawCall.frame(
                                type: 1, flags: 4, stream: stream, RawCall.headers("/etcdserverpb.KV/Range"))
                            bytes += RawCall.frame(type: 0, flags: 1, stream: stream, request)
                        }
                        try socket.send(bytes)

                        // Reads all incoming data, but never extends the flow-control window.
                        while let part = socket.receive(atMost: 1 << 20), !part.isEmpty {}
                        return [socket]
                    }
                }
                await client.close()
            }
        }

        /// A Kubernetes API server has thousands of watches on one connection.
        @Test("six thousand watches on one connection")
        func manyStreams() async throws {
            try await withServer { server in
                let client = try server.client()
                try await client.put("/k/0", "v")

                let watches = try await withThrowingTaskGroup(of: Bool.self) { group in
                    for number in 0..<6000 {
                        group.addTask {
                            let request = EtcdClient.watchRequest("/k/\(number % 100)", from: 0, id: 1)
                            let watch = try await client.watch(request)
                            var answers = watch.makeAsyncIterator()
                            guard try await answers.next()?.created == true else { return false }
                            return try await answers.next()?.events.isEmpty == false
                        }
                    }

                    try await eventually("all watch") {
                        let page = try await HTTPProbe.get(port: server.clientPort, "/metrics").body
                        return page.contains("\netcd_debugging_mvcc_watcher_total 6000\n")
                    }
                    for number in 0..<100 { try await client.put("/k/\(number)", "v") }
                    return try await group.reduce(0) { $0 + ($1 ? 1 : 0) }
                }

                #expect(watches == 6000)
                await client.close()
            }
        }
    }
}
