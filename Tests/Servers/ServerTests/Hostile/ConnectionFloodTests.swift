import Foundation
import MartletClient
import MartletEtcdAPI
import MartletTestSupport
import Testing

extension ServerTests {
    /// Clients that open many connections and streams without using them.
    @Suite("connections") struct Connections {
        /// Without free descriptors the log could not start its next segment, and the process would exit.
        @Test("idle connections never take the descriptors that the log needs")
        func idle() async throws {
            let begin = ContinuousClock.now
            let server = try TestServer(.martlet, wrapper: ["/bin/sh", "-c", "ulimit -n 256; exec \"$0\" \"$@\""])
            try await server.start()
            let client = try server.client(timeoutSeconds: 60)
            try await client.put("a", "b")

            let port = server.clientPort
            let sockets = try await onThread { try (0..<400).map { _ in try RawSocket(port: port) } }
            try await eventually("the refusal is told") {
                server.logText.contains("cannot accept client connections")
            }
            // A refused connection uses a descriptor until it is closed.
            try await eventually("enough descriptors are free") { server.descriptorCount < 200 }

            // These writes need more than one segment of the log.
            let value = Data(repeating: 1, count: 1 << 20)
            for _ in 0..<70 { try await client.put("large", value) }
            #expect(server.isRunning)

            let told = server.logText.components(separatedBy: "cannot accept client connections").count - 1
            // The message is logged at most once in ten seconds.
            #expect(told <= 2 + Int((ContinuousClock.now - begin).components.seconds) / 10)

            withExtendedLifetime(sockets) {}
            await client.close()
            await server.discard()
        }

        @Test("thousands of short watches on one connection leave it alive")
        func shortWatches() async throws {
            try await withServer { server in
                let client = try server.client(timeoutSeconds: 60)
                let kept = try await client.watch(EtcdClient.watchRequest("kept", from: 0, id: 1))
                var answers = kept.makeAsyncIterator()
                #expect(try await answers.next()?.created == true)

                for _ in 0..<30 {
                    try await withThrowingTaskGroup(of: Void.self) { tasks in
                        for number in 0..<100 {
                            tasks.addTask {
                                let watch = try await client.watch(EtcdClient.watchRequest("short", from: 0, id: 1))
                                // Half of the watches end before their first response.
                                var answers = watch.makeAsyncIterator()
                                if number % 2 == 0 { _ = try await answers.next() }
                                watch.cancel()
                            }
                        }
                        try await tasks.waitForAll()
                    }
                }

                try await client.put("kept", "alive")
                #expect(try await answers.next()?.events.first?.kv.value == Data("alive".utf8))
                kept.cancel()
                await client.close()
            }
        }
    }
}
