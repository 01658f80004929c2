import Foundation
import MartletIOInterfaces
import MartletServerProcesses
import MartletSystemIO
import MartletTestSupport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Testing

/// An `openssl` process that a test types into. It is killed when the object is released.
final class OpenSSLCommand {
    private let directory: TemporaryDirectory
    private let input = Pipe()
    private let process: ChildProcess

    init(_ arguments: [String]) throws {
        directory = try TemporaryDirectory("openssl")
        process = try ChildProcess(
            ["openssl"] + arguments, input: "/dev/fd/\(input.fileHandleForReading.fileDescriptor)",
            output: directory.path("out"), errors: directory.path("out"))
    }

    var text: String { Shell.read(directory.path("out")) }

    func type(_ line: String) throws { try input.fileHandleForWriting.write(contentsOf: Data(line.utf8)) }

    /// Waits until the output contains `part` this many times.
    func wait(for part: String, times: Int = 1) async throws {
        try await eventually("openssl prints \(part)") { text.components(separatedBy: part).count > times }
    }

    func exitCode() async throws -> Int32 { try #require(await process.wait(atMost: .seconds(60))) }
}

/// Tests against another TLS implementation.
@Suite(.timeLimit(.minutes(5)), .serialized) struct OpenSSLCommandTests {
    static func client(_ port: Int, _ files: Certificates, _ more: [String]) throws -> OpenSSLCommand {
        try OpenSSLCommand(
            ["s_client", "-connect", "127.0.0.1:\(port)", "-CAfile", files.path("ca.pem"), "-servername", "localhost"]
                + ["-verify_hostname", "localhost", "-verify_return_error"] + more)
    }

    @Test(arguments: ["-tls1_2", "-tls1_3"]) func theirClient(version: String) async throws {
        let files = try Certificates()
        let server = try await EchoServer(TLSContextSource(files.serverConfiguration(mutual: true)))
        let command = try Self.client(
            server.port, files,
            [version, "-alpn", "http/1.1,h2", "-cert", files.path("client.pem"), "-key", files.path("client-key.pem")])

        try command.type("from their side\n")
        try await command.wait(for: "from their side")
        try await command.wait(for: "Verify return code: 0 (ok)")
        try await command.wait(for: "ALPN protocol: h2")
        try await command.wait(for: version == "-tls1_2" ? "TLSv1.2" : "TLSv1.3")
        try await command.wait(for: "Acceptable client certificate CA names")

        try command.type("Q\n")
        #expect(try await command.exitCode() == 0)
        #expect(await server.nextOutcome() == nil, "Q says close_notify")
        try await server.channel.close().get()
    }

    @Test func keysAreUpdatedInBothDirections() async throws {
        let files = try Certificates()
        let server = try await EchoServer(TLSContextSource(files.serverConfiguration()))
        let command = try Self.client(server.port, files, ["-tls1_3"])
        try await command.wait(for: "Verify return code: 0 (ok)")

        for round in 1...3 {
            try command.type("K\n")
            // The command needs a separate read for the letter K. A line that is typed before that would be lost.
            try await command.wait(for: "KEYUPDATE", times: round)
            try command.type("after update \(round)\n")
            try await command.wait(for: "after update \(round)")
        }

        try command.type("Q\n")
        #expect(try await command.exitCode() == 0)
        #expect(await server.nextOutcome() == nil)
        try await server.channel.close().get()
    }

    @Test func renegotiationIsRefused() async throws {
        let files = try Certificates()
        let server = try await EchoServer(TLSContextSource(files.serverConfiguration()))
        let command = try Self.client(server.port, files, ["-tls1_2"])
        try await command.wait(for: "Verify return code: 0 (ok)")

        try command.type("R\n")
        try await command.wait(for: "no renegotiation")
        try await server.channel.close().get()
    }

    @Test(arguments: [["-tls1_1"], ["-tls1"]]) func oldVersionsAreRefused(version: [String]) async throws {
        let files = try Certificates()
        let server = try await EchoServer(TLSContextSource(files.serverConfiguration()))

        let command = try Self.client(server.port, files, version + ["-cipher", "ALL@SECLEVEL=0"])
        let outcome = await server.nextOutcome()

        #expect(outcome?.code == .handshake)
        #expect(outcome?.message.contains("protocol") == true, "\(outcome?.message ?? "")")
        #expect(try await command.exitCode() != 0)
        try await command.wait(for: "alert protocol version")
        try await server.channel.close().get()
    }

    @Test(arguments: ["-tls1_2", "-tls1_3"]) func theirClientWithoutACertificate(version: String) async throws {
        let files = try Certificates()
        let server = try await EchoServer(TLSContextSource(files.serverConfiguration(mutual: true)))

        let command = try Self.client(server.port, files, [version])
        #expect(await server.nextOutcome()?.code == .peerCertificate)
        let alert = version == "-tls1_2" ? "handshake failure" : "certificate required"
        try await command.wait(for: "alert " + alert)
        try await server.channel.close().get()
    }

    @Test(arguments: ["-tls1_2", "-tls1_3"]) func theirServer(version: String) async throws {
        let files = try Certificates()
        let command = try OpenSSLCommand([
            "s_server", "-accept", "127.0.0.1:0", "-cert", files.path("server.pem"), "-key",
            files.path("server-key.pem"), "-CAfile", files.path("ca.pem"), "-Verify", "1", "-verify_return_error",
            "-alpn", "h2", "-rev", "-naccept", "1", version,
        ])
        let announcement = /ACCEPT 127.0.0.1:(\d+)\n/
        try await eventually("openssl listens") { command.text.contains(announcement) }
        let port = try #require(command.text.firstMatch(of: announcement).flatMap { Int($0.1) })

        let client = try await EchoClient(
            port: port, TLSContextSource(files.clientConfiguration(mutual: true)), wanted: 7)
        let handshake = try await client.handshake.get()
        #expect(handshake.negotiatedProtocol == "h2")
        #expect(handshake.version == (version == "-tls1_2" ? .tls12 : .tls13))
        #expect(handshake.peer?.serialNumber == files.server.certificate.serialNumber)

        try await client.channel.writeAndFlush(ByteBuffer(string: "abcdef\n")).get()
        #expect(try await client.all.get() == ByteBuffer(string: "fedcba\n"))

        try await client.channel.close().get()
        #expect(try await command.exitCode() == 0)
    }

    @Test func theirToolsReadOurCertificates() async throws {
        let files = try Certificates()
        try files.write(files.authority.revocationList(of: [files.client.certificate]), "crl.pem")

        let verify = try OpenSSLCommand([
            "verify", "-x509_strict", "-purpose", "sslserver", "-verify_hostname", "a.wild.test", "-CAfile",
            files.path("ca.pem"), files.path("server.pem"),
        ])
        #expect(try await verify.exitCode() == 0)
        try await verify.wait(for: "server.pem: OK")

        let revoked = try OpenSSLCommand([
            "verify", "-crl_check", "-CRLfile", files.path("crl.pem"), "-CAfile", files.path("ca.pem"),
            files.path("client.pem"),
        ])
        #expect(try await revoked.exitCode() != 0)
        try await revoked.wait(for: "certificate revoked")
    }
}
