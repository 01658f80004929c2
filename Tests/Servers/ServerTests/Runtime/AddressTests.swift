import Foundation
import MartletClient
import MartletServerProcesses
import MartletTestSupport
import NIOPosix
import Testing

extension ServerTests {
    /// Tests host names, address families and kinds of sockets.
    @Suite("addresses") struct Addresses {
        /// Starts a new cluster of three members with the given peer URLs, and writes at each member.
        private func withMembers(
            wrapper: [String] = [], environment: [String: String] = [:], peerURL: (Int, Int) -> String,
            _ body: ([TestServer]) async throws -> Void = { _ in }
        ) async throws {
            let ports = try (0..<3).map { _ in (client: try FreePorts.next(), peer: try FreePorts.next()) }
            let urls = ports.enumerated().map { peerURL($0.offset, $0.element.peer) }
            let cluster = urls.enumerated().map { "m\($0.offset)=\($0.element)" }.joined(separator: ",")

            var servers: [TestServer] = []
            for (number, port) in ports.enumerated() {
                let folder = try TestDirectory("address")
                let client = "http://localhost:\(port.client)"
                servers.append(
                    try TestServer(
                        .martlet, folder: folder, clientPort: port.client, peerPort: port.peer,
                        arguments: [
                            "--name", "m\(number)", "--data-dir", folder.path("data"), "--listen-client-urls", client,
                            "--advertise-client-urls", client, "--listen-peer-urls", urls[number],
                            "--initial-advertise-peer-urls", urls[number], "--initial-cluster", cluster,
                        ], environment: environment, wrapper: wrapper))
            }

            do {
                for server in servers { try server.launch() }
                for server in servers {
                    try await server.waitUntilServing()
                    let client = try server.client()
                    try await client.put("from \(server.clientPort)", "1")
                    await client.close()
                }
                try await body(servers)
            } catch {
                Issue.record("\(error)\n\(servers.map(\.logTail))")
            }

            for server in servers { await server.discard() }
        }

        /// In the hosts file of Debian and Docker, getaddrinfo returns `::1` first.
        @Test("localhost may resolve to IPv6 first", .needsMounts)
        func hosts() async throws {
            let folder = try TestDirectory("hosts")
            try "127.0.0.1 localhost\n::1 localhost ip6-localhost\n"
                .write(toFile: folder.path("hosts"), atomically: true, encoding: .utf8)
            let script = "mount --bind '\(folder.path("hosts"))' /etc/hosts && exec \"$0\" \"$@\""
            let wrapper = ["unshare", "-m", "/bin/sh", "-c", script]

            try await withMembers(wrapper: wrapper, peerURL: { "http://localhost:\($1)" }) { servers in
                // The first address refuses the connection, and the second one accepts it.
                let tool = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path + "/martletctl"
                let endpoint = "http://localhost:\(servers[0].clientPort)"
                let got = try await Shell.run(wrapper + [tool, "--endpoints", endpoint, "get", "--prefix", "from"])
                #expect(got.exitStatus == 0, "\(got)")
                #expect(got.output.split(separator: "\n").count == 6, "\(got)")
            }
            folder.remove()
        }

        @Test("members talk over unix sockets")
        func unixPeers() async throws {
            let folder = try TestDirectory("unix")
            try await withMembers(peerURL: { number, _ in "unix://\(folder.path("p\(number)"))" })
            folder.remove()
        }

        @Test("one port serves http and https")
        func bothSchemes() async throws {
            let files = try await Certificates()
            try await files.issue("server", serial: 1)
            let port = try FreePorts.next()
            let folder = try TestDirectory("both")
            let urls = "http://127.0.0.1:\(port),https://127.0.0.1:\(port),http://localhost:\(port)"
            let server = try TestServer(
                .martlet, folder: folder, clientPort: port, peerPort: 0,
                arguments: [
                    "--data-dir", folder.path("data"), "--cert-file", files.certificate("server"), "--key-file",
                    files.key("server"), "--listen-client-urls", urls, "--advertise-client-urls", urls,
                    "--listen-peer-urls", "http://127.0.0.1:\(try FreePorts.next())",
                ])

            // `start` waits for the server with a plain-text read.
            try await server.start()
            #expect(try await server.etcdctl(["put", "a", "b"]).exitStatus == 0)

            let secure = ["--endpoints", "https://127.0.0.1:\(port)", "--cacert", files.authority, "get", "a"]
            let got = try await Shell.run([try Binaries.etcdctl()] + secure, environment: ["ETCDCTL_API": "3"])
            #expect(got.output == "a\nb\n", "\(got.errors)")

            await server.discard()
            files.folder.remove()
        }

        @Test("a port in use is reported as the reason, and all event loops end in order")
        func peerPortInUse() async throws {
            try await withServer { server in
                // The member looks up and connects to other members when it finds that it cannot listen.
                let own = try FreePorts.next()
                let taken = server.clientPort
                let folder = try TestDirectory("in-use")
                let unused = try FreePorts.next(4)
                let others = (0..<4).map { "m\($0 + 1)=http://localhost:\(unused + $0)" }.joined(separator: ",")
                let second = try TestServer(
                    .martlet, folder: folder, clientPort: own, peerPort: taken,
                    arguments: [
                        "--name", "m0", "--data-dir", folder.path("data"), "--listen-client-urls",
                        "http://127.0.0.1:\(own)", "--advertise-client-urls", "http://127.0.0.1:\(own)",
                        "--listen-peer-urls", "http://127.0.0.1:\(taken)", "--initial-advertise-peer-urls",
                        "http://127.0.0.1:\(taken)", "--initial-cluster", "m0=http://127.0.0.1:\(taken),\(others)",
                        // In strict mode, a task for a stopped event loop crashes the process.
                    ], environment: ["SWIFTNIO_STRICT": "1"])

                try second.launch()
                #expect(await second.waitForEnd(within: .seconds(60)) == 1)

                let reason = "listen tcp 127.0.0.1:\(taken): bind: address already in use"
                let errors = second.logText.split(separator: "\n").filter { !$0.contains("\"level\":\"info\"") }
                #expect(errors.last?.contains(reason) == true, "\(errors)")
                #expect(!second.logText.contains("EventLoop"), "\(errors)")
                await second.discard()
            }
        }
    }
}
