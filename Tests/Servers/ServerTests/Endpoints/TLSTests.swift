import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

extension ServerTests {
    /// Tests TLS in the ways that operators use it: with their tools, their certificates and their rotations.
    @Suite("TLS") struct TLS {
        private func start(_ files: Certificates, clientCertificates: Bool) async throws -> TestServer {
            try await files.issue("server", serial: 0x11)
            try await files.issue("client", serial: 0x22)

            var flags = ["--cert-file", files.certificate("server"), "--key-file", files.key("server")]
            if clientCertificates { flags += ["--client-cert-auth", "--trusted-ca-file", files.authority] }
            let server = try TestServer(.martlet, flags, scheme: "https")
            try await server.start()
            return server
        }

        private func etcdctl(
            _ server: TestServer, _ files: Certificates, client: Certificates?, _ arguments: [String],
            timeout: String = "60s"
        ) async throws -> Shell.Result {
            var flags = ["--endpoints", server.endpoint, "--cacert", files.authority]
            flags += ["--command-timeout", timeout, "--dial-timeout", timeout]
            if let client { flags += ["--cert", client.certificate("client"), "--key", client.key("client")] }
            return try await Shell.run(
                [try Binaries.etcdctl()] + flags + arguments, environment: ["ETCDCTL_API": "3"], atMost: .seconds(90))
        }

        /// Returns true if etcdctl cannot connect. It retries until its time limit.
        private func isRefused(
            _ server: TestServer, _ files: Certificates, client: Certificates?
        ) async throws -> Bool {
            let result = try await etcdctl(server, files, client: client, ["get", "a"], timeout: "2s")
            return result.exitStatus != 0 && result.output.isEmpty
        }

        @Test("a server with a certificate accepts clients without one")
        func serverOnly() async throws {
            let files = try await Certificates()
            let server = try await start(files, clientCertificates: false)

            let put = try await etcdctl(server, files, client: nil, ["put", "a", "b"])
            #expect(put.exitStatus == 0, "\(put.errors)")
            #expect(try await etcdctl(server, files, client: nil, ["get", "a"]).output == "a\nb\n")

            // A client that trusts only another authority closes the connection.
            let others = try await Certificates(name: "other CA")
            #expect(try await isRefused(server, others, client: nil))

            await finish(server, [files, others])
        }

        @Test("a client certificate from the configured authority is required")
        func clientCertificates() async throws {
            let files = try await Certificates()
            let server = try await start(files, clientCertificates: true)
            #expect(try await etcdctl(server, files, client: files, ["put", "a", "b"]).exitStatus == 0)

            // The client has another authority's certificate but trusts the server.
            let others = try await Certificates(name: "other CA")
            try await others.issue("client", serial: 5)
            async let nobody = isRefused(server, files, client: nil)
            async let stranger = isRefused(server, files, client: others)
            let refused = try await [nobody, stranger]

            #expect(refused == [true, true])
            #expect(try await etcdctl(server, files, client: files, ["get", "a"]).output == "a\nb\n")

            await finish(server, [files, others])
        }

        /// Regression test: neither side reported the error, and the client retried until its timeout.
        @Test("the server logs a refused connection, and the client reports the reason at once")
        func refusalsAreTold() async throws {
            let files = try await Certificates()
            let others = try await Certificates(name: "other CA")
            try await others.issue("client", serial: 5)
            let server = try await start(files, clientCertificates: true)

            let plain = "http://127.0.0.1:\(server.clientPort)"
            let secure = server.endpoint
            func ask(_ endpoint: String, _ flags: [String]) async throws -> String {
                // A client that waited for these limits would exceed that of `Tool.run`.
                let result = try await Tool.run(
                    ["--endpoints", endpoint, "--command-timeout", "1h", "--dial-timeout", "1h"] + flags
                        + ["get", "a"])
                #expect(result.exitStatus != 0)
                return result.errors
            }

            let ours = ["--cacert", files.authority]
            let stranger = ["--cert", others.certificate("client"), "--key", others.key("client")]
            #expect(try await ask(secure, ours).contains("certificate required"))
            #expect(try await ask(secure, ours + stranger).contains("unknown CA"))
            #expect(try await ask(secure, ["--cacert", others.authority]).contains("was refused"))
            #expect(try await ask(plain, []).contains("TLS"))

            for reason in ["the client gave no certificate", "does not look like a TLS handshake", "unknown CA"] {
                try await eventually("the log has: \(reason)") {
                    server.logText.split(separator: "\n").contains {
                        $0.contains("rejected connection on client endpoint") && $0.contains("127.0.0.1:")
                            && $0.contains(reason)
                    }
                }
            }
            await finish(server, [files, others])

            try await withServer { server in
                let errors = try await ask("https://127.0.0.1:\(server.clientPort)", [])
                #expect(errors.contains("plain HTTP"), "\(errors)")
                #expect(server.logText.contains("the client speaks TLS to a port without TLS"))
            }
        }

        @Test("plain text and broken handshakes on a TLS port do no harm")
        func plainText() async throws {
            let files = try await Certificates()
            let server = try await start(files, clientCertificates: true)
            #expect(try await etcdctl(server, files, client: files, ["put", "a", "a"]).exitStatus == 0)
            let descriptors = server.descriptorCount

            for bytes in [
                Array("GET /health HTTP/1.1\r\nHost: x\r\n\r\n".utf8), Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8),
                [0x16, 0x03, 0x01, 0x40, 0x00, 0x01], [UInt8](repeating: 0xff, count: 5000), [0],
            ] {
                let answer = try await onThread {
                    let socket = try RawSocket(port: server.clientPort)
                    try socket.send(bytes)
                    socket.finishSending()
                    return socket.receiveUntilClosed()
                }
                #expect(!String(decoding: answer, as: UTF8.self).contains("health"))
            }

            #expect(try await etcdctl(server, files, client: files, ["put", "a", "b"]).exitStatus == 0)
            try await eventually("the connections are gone") {
                server.descriptorCount <= descriptors + 2
            }
            await finish(server, [files])
        }

        @Test("certificates are replaced while running, without dropping a watch")
        func rotation() async throws {
            let files = try await Certificates()
            let server = try await start(files, clientCertificates: true)
            #expect(try await Certificates.serial(port: server.clientPort, files, client: "client") == "serial=11")

            let output = server.folder.path("watch")
            let watch = try ChildProcess(
                [
                    try Binaries.etcdctl(), "--endpoints", server.endpoint, "--cacert", files.authority, "--cert",
                    files.certificate("client"), "--key", files.key("client"), "watch", "k", "--prefix", "--rev=1",
                ], environment: ["ETCDCTL_API": "3"], output: output, errors: output)
            #expect(try await etcdctl(server, files, client: files, ["put", "k1", "before"]).exitStatus == 0)
            try await eventually("the watch is there") { Shell.read(output).contains("before") }

            try await files.issue("server", serial: 0x33)
            try await eventually("the new certificate is shown") {
                try await Certificates.serial(port: server.clientPort, files, client: "client") == "serial=33"
            }
            #expect(try await etcdctl(server, files, client: files, ["put", "k2", "after"]).exitStatus == 0)
            try await eventually("the old connection still delivers") { Shell.read(output).contains("after\n") }
            #expect(Shell.read(output) == "PUT\nk1\nbefore\nPUT\nk2\nafter\n")
            watch.signal(SIGKILL)
            _ = await watch.wait(atMost: .seconds(60))

            // An invalid new certificate must not replace the working one.
            try "nonsense".write(toFile: files.certificate("server"), atomically: true, encoding: .utf8)
            try await eventually("it is noticed") {
                let output = try await etcdctl(server, files, client: files, ["get", "k1"]).output
                guard output == "k1\nbefore\n" else { throw TestFailure("refused or wrong: \(output)") }
                return server.logText.contains("certificates on disk are invalid")
            }
            #expect(try await etcdctl(server, files, client: files, ["get", "k1"]).output == "k1\nbefore\n")
            await finish(server, [files])
        }

        private func finish(_ server: TestServer, _ files: [Certificates]) async {
            await server.discard()
            for files in files { files.folder.remove() }
        }
    }
}
