import Foundation
import MartletClient
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests how the process exits, and that nothing prevents it.
    @Suite("ends") struct Ends {
        /// A pipe that is always full.
        private final class FullPipe {
            let path: String
            private let descriptor: Int32

            init(in folder: TestDirectory) throws {
                path = folder.path("full")
                guard mkfifo(path, 0o600) == 0 else { throw TestFailure("no pipe: \(errno)") }
                descriptor = open(path, O_RDWR | O_NONBLOCK | O_CLOEXEC)
                guard descriptor >= 0 else { throw TestFailure("no pipe: \(errno)") }

                let bytes = [UInt8](repeating: 0x2e, count: 4096)
                while write(descriptor, bytes, bytes.count) > 0 {}
                while write(descriptor, bytes, 1) > 0 {}
            }

            deinit { close(descriptor) }
        }

        @Test("the process ends by the signal that it received", arguments: [SIGTERM, SIGINT])
        func bySignal(_ signal: Int32) async throws {
            let server = try await TestServer.started()

            server.signal(signal)
            #expect(await server.waitForEnd(within: .seconds(60)) == 128 + signal)
            #expect(server.logText.contains("stopped"))
            await server.discard()
        }

        /// Scheduling work on a stopped event loop is normally harmless. NIO's strict mode turns it into a crash, which
        /// this test detects.
        @Test("no work is left for ended event loops, even if requests arrive meanwhile")
        func inOrder() async throws {
            try await forEach(0..<3, atOnce: 3) { _ in
                let server = try TestServer(.martlet, environment: ["SWIFTNIO_STRICT": "1"])
                try await server.start()

                let port = server.clientPort
                let asking = Task {
                    await withTaskGroup(of: Void.self) { group in
                        for target in ["/metrics", "/health", "/readyz", "/metrics"] {
                            group.addTask {
                                while !Task.isCancelled, server.isRunning {
                                    _ = try? await HTTPProbe.get(port: port, target, timeoutSeconds: 5)
                                }
                            }
                        }
                    }
                }
                let client = try server.client(timeoutSeconds: 1)
                for number in 0..<20 { try await client.put("a", "\(number)") }

                #expect(await server.terminate() == 128 + SIGTERM, "\(server.logTail)")
                #expect(!server.logText.contains("Cannot schedule tasks"))

                asking.cancel()
                await asking.value
                await client.close()
                await server.discard()
            }
        }

        @Test("the process ends in time even if nothing reads its log")
        func blockedLog() async throws {
            let server = try TestServer(.martlet, ["--log-level", "debug"])
            let pipe = try FullPipe(in: server.folder)
            try server.launch(errors: pipe.path)
            try await server.waitUntilServing()

            let client = try server.client()
            try await client.put("a", "b")
            await client.close()

            #expect(await server.terminate(within: .seconds(60)) == 128 + SIGTERM)

            // A full pipe must not block the exit after a failed start either.
            try server.launch(["--max-txn-ops", "many"], errors: pipe.path)
            #expect(await server.waitForEnd(within: .seconds(60)) == 2)

            withExtendedLifetime(pipe) {}
            await server.discard()
        }
    }
}
