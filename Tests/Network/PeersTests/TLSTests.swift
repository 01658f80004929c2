import Foundation
import Logging
import MartletIOInterfaces
import MartletPrimitives
import MartletRaftCore
import MartletServerProcesses
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity
import NIOConcurrencyHelpers
import NIOCore
import Testing

@testable import MartletPeers

/// The certificates of one test, in a directory that is removed when the object is released.
final class PeerFiles {
    private let temporary: TemporaryDirectory
    var directory: String { temporary.path }
    private(set) var authority: CertificateAuthority

    init() throws {
        temporary = try TemporaryDirectory("peers")
        authority = try CertificateAuthority(commonName: "peer CA")
        try write(authority.certificatePEM, "ca.pem")
    }

    func path(_ name: String) -> String { directory + "/" + name }

    func write(_ bytes: [UInt8], _ name: String) throws {
        try Data(bytes).write(to: URL(fileURLWithPath: path(name)), options: .atomic)
    }

    /// Issues a certificate with the file name `name`, by `authority` or by the directory's own authority.
    @discardableResult
    func issue(
        _ name: String, cn: String? = nil, hosts: [String] = ["127.0.0.1"], isExpired: Bool = false,
        by authority: CertificateAuthority? = nil
    ) throws -> PeerCertificate {
        var request = CertificateRequest(commonName: cn ?? name, hosts: hosts, validitySeconds: 3600)
        if isExpired {
            request.notBefore -= 7200
            request.notAfter -= 7200
        }

        let issued = try (authority ?? self.authority).issue(request)
        try issued.write(certificateFile: path(name + ".pem"), keyFile: path(name + "-key.pem"))
        return issued.certificate
    }

    /// Replaces the certificate authority on disk. New certificates must be issued afterwards.
    func replaceAuthority() throws {
        authority = try CertificateAuthority(commonName: "new peer CA")
        try write(authority.certificatePEM, "ca.pem")
    }

    /// The settings for mutual TLS with the certificate `name`.
    func tls(_ name: String, change: (inout PeerTLS) -> Void = { _ in }) -> PeerTLS {
        var tls = PeerTLS()
        tls.certificateFile = path(name + ".pem")
        tls.keyFile = path(name + "-key.pem")
        tls.trustedCAFile = path("ca.pem")
        tls.requiresClientCertificate = true
        change(&tls)
        return tls
    }
}

/// An `openssl` process that is killed when this object is released.
final class OpenSSL: Sendable {
    private let process: ChildProcess
    private let directory: TemporaryDirectory
    /// Keeps the process's standard input open, because `openssl` exits at the end of its input.
    private let input: Int32

    init(list arguments: [String]) throws {
        let directory = try TemporaryDirectory("openssl")
        let pipe = directory.path("in")
        let output = directory.path("out")
        _ = mkfifo(pipe, 0o600)
        self.directory = directory
        input = open(pipe, O_RDWR | O_CLOEXEC)
        process = try ChildProcess(["/usr/bin/openssl"] + arguments, input: pipe, output: output, errors: output)
    }

    deinit { close(input) }

    var text: String { Shell.read(directory.path("out")) }

    /// Starts a TLS server with a certificate of `files`. Returns the server and its port.
    static func server(_ files: PeerFiles, _ name: String) async throws -> (OpenSSL, port: Int) {
        let server = try OpenSSL(list: [
            "s_server", "-accept", "127.0.0.1:0", "-cert", files.path(name + ".pem"), "-key",
            files.path(name + "-key.pem"), "-alpn", "h2",
        ])

        var port: Int?
        let isListening = try await eventually {
            // An incomplete last line is ignored.
            let lines = server.text.split(separator: "\n", omittingEmptySubsequences: false).dropLast()
            port = lines.first { $0.hasPrefix("ACCEPT ") }?.split(separator: ":").last.flatMap { Int($0) }
            return port != nil
        }
        #expect(isListening, "\(server.text)")
        return (server, port ?? 0)
    }
}

/// TLS between members: who is accepted, what both sides log, and how certificates are replaced.
@Suite(.timeLimit(.minutes(5))) struct TLSTests {
    /// Checks that messages go both ways between two members.
    private func expectExchange(_ a: TestMember, _ b: TestMember) async throws {
        TestMember.introduce(a, b)
        #expect(
            try await eventually { a.isConnected(to: b) && b.isConnected(to: a) }, "\(a.log.lines()) \(b.log.lines())")

        for index in 1...200 {
            a.network.send([a.append(to: b, index)])
            b.network.send([b.append(to: a, index)])
        }

        #expect(try await eventually { a.received(from: b).count == 200 && b.received(from: a).count == 200 })
        #expect(a.received(from: b) == (1...200).map { b.append(to: a, $0) })
    }

    private func stop(_ members: TestMember...) async {
        for member in members { await member.network.stop() }
    }

    @Test(arguments: [TLSVersion.tls12, .tls13]) func mutual(version: TLSVersion) async throws {
        let files = try PeerFiles()
        var members: [TestMember] = []
        for id in 1...2 as ClosedRange<UInt64> {
            try files.issue("m\(id)")
            let tls = files.tls("m\(id)") { $0.maximumVersion = version }
            members.append(try await TestMember(id, tls: tls))
        }

        try await expectExchange(members[0], members[1])

        let told = try await PeerNetwork.fetchMembers(
            from: [ServerURL(members[0].url)], tls: files.tls("m2"), timeout: .seconds(60), group: group)
        #expect(told.clusterID == 0xc1)
        await stop(members[0], members[1])
    }

    @Test("A member's certificate is valid for that member only")
    func impersonation() async throws {
        let files = try PeerFiles()
        for name in ["m1", "m3"] { try files.issue(name) }
        let member = try await TestMember(1, tls: files.tls("m1"))
        let other = try await TestMember(3, tls: files.tls("m3"))
        let impostor = try await TestMember(2, tls: files.tls("m3"))

        // The real member 2 is at another host.
        member.network.setMembers([
            (MemberID(2), ["https://m2.invalid:2380"]), (MemberID(3), [other.url]),
        ])
        for caller in [other, impostor] { caller.network.setMembers([(MemberID(1), [member.url])]) }
        #expect(try await eventually { other.isConnected(to: member) })
        #expect(
            try await eventually { !member.log.lines("refused a peer", "the certificate is that of member 3").isEmpty })

        impostor.network.send([impostor.append(to: member, 1)])
        other.network.send([other.append(to: member, 1)])
        #expect(try await eventually { member.received(from: other).count == 1 })
        #expect(member.received(from: impostor).isEmpty)

        await stop(member, other, impostor)
    }

    @Test func automatic() async throws {
        let files = try PeerFiles()
        var members: [TestMember] = []
        for id in 1...2 as ClosedRange<UInt64> {
            let data = files.path("data\(id)")
            try FileManager.default.createDirectory(atPath: data, withIntermediateDirectories: true)
            let tls = try PeerTLS.automatic(
                dataDirectory: data, listenURLs: [ServerURL("https://127.0.0.1:1")], validityYears: 1)
            #expect(FileManager.default.fileExists(atPath: data + "/fixtures/peer/cert.pem"))
            members.append(try await TestMember(id, tls: tls))
        }

        try await expectExchange(members[0], members[1])
        await stop(members[0], members[1])
    }

    // MARK: Connections that the member refuses

    /// A client that must be refused. The `openssl` command must show the error, and the member must log the reason.
    enum Stranger: String, CaseIterable {
        case withoutCertificate, ofAnotherAuthority, expired, oldProtocol, wrongAddress
    }

    @Test(arguments: Stranger.allCases) func strangersAreRefused(stranger: Stranger) async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        try files.issue("expired", isExpired: true)
        try files.issue("foreign", by: try CertificateAuthority(commonName: "another CA"))
        try files.issue("elsewhere", hosts: ["10.9.8.7"])
        let a = try await TestMember(1, tls: files.tls("m1"))

        func show(_ name: String) -> [String] {
            ["-cert", files.path(name + ".pem"), "-key", files.path(name + "-key.pem")]
        }
        let (more, theirs, ours): ([String], String, String) =
            switch stranger {
            case .withoutCertificate: ([], "certificate required", "the client gave no certificate")
            case .ofAnotherAuthority:
                (show("foreign"), "unknown ca", "\"foreign\" was refused: unable to get local issuer")
            case .expired: (show("expired"), "certificate expired", "certificate has expired")
            case .oldProtocol: (["-tls1_1", "-cipher", "ALL:@SECLEVEL=0"], "protocol version", "protocol")
            case .wrongAddress: (show("elsewhere"), "CONNECTED", "valid for 10.9.8.7, not 127.0.0.1")
            }

        let arguments = ["s_client", "-connect", "127.0.0.1:\(a.port)", "-CAfile", files.path("ca.pem"), "-alpn", "h2"]
        let command = try OpenSSL(list: arguments + more)

        #expect(try await eventually { command.text.contains(theirs) }, "\(command.text)")
        #expect(
            try await eventually {
                a.log.lines("warning rejected connection on peer endpoint", "remote-addr=127.0.0.1", ours).count == 1
            },
            "\(a.log.lines())")
        #expect(a.log.lines("rejected connection on peer endpoint").count == 1)
        await stop(a)
    }

    // MARK: Servers that the member refuses

    @Test func serversAreVerified() async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        try files.issue("misnamed", hosts: ["elsewhere.test"])
        try files.issue("expired", isExpired: true)
        try files.issue("foreign", by: try CertificateAuthority(commonName: "another CA"))
        let a = try await TestMember(1, tls: files.tls("m1"))
        let b = MemberID(2)

        for (name, reason) in [
            ("misnamed", "valid for elsewhere.test, not for 127.0.0.1"), ("expired", "certificate has expired"),
            ("foreign", "unable to get local issuer"),
        ] {
            let (server, port) = try await OpenSSL.server(files, name)
            a.network.setMembers([(b, ["https://127.0.0.1:\(port)"])])

            #expect(
                try await eventually {
                    a.log.lines(
                        "warning prober detected unhealthy status", "remote-peer-id=2", "url=https://127.0.0.1:\(port)",
                        reason
                    )
                    .count
                        == 1
                }, "\(a.log.lines()) \(server.text)")
            #expect(a.network.statuses()[0].isConnected == false)
            #expect(a.network.statuses()[0].lastError?.contains(reason) == true)

            // The server must live until all checks are done, because its exit would cause a different error.
            withExtendedLifetime(server) {}
        }
        await stop(a)
    }

    @Test func aMemberWithoutCertificateHearsWhy() async throws {
        let files = try PeerFiles()
        try files.issue("m2")
        var tls = PeerTLS()
        tls.trustedCAFile = files.path("ca.pem")
        let a = try await TestMember(1, tls: tls)
        let b = try await TestMember(2, tls: files.tls("m2"))

        a.knows((b, b.url))
        #expect(
            try await eventually {
                !a.log.lines("prober detected unhealthy status", "remote-peer-id=2", "certificate required").isEmpty
            },
            "\(a.log.lines())")

        #expect(try await eventually { a.status(b)?.failures ?? 0 >= 4 })
        #expect(a.log.lines("prober detected unhealthy status").count == 1, "\(a.log.lines())")
        #expect(b.log.lines("rejected connection on peer endpoint", "gave no certificate").count == 1)
        #expect(b.log.lines("rejected connection on peer endpoint").count == 1)
        await stop(a, b)
    }

    @Test func plainTextAndTLSDoNotMix() async throws {
        let files = try PeerFiles()
        try files.issue("m2")
        let a = try await TestMember(1)
        let b = try await TestMember(2, tls: files.tls("m2"))

        a.network.setMembers([(b.id, ["http://127.0.0.1:\(b.port)"])])
        b.network.setMembers([(a.id, ["https://127.0.0.1:\(a.port)"])])

        #expect(
            try await eventually { !b.log.lines("rejected connection on peer endpoint", "HTTP/2 without TLS").isEmpty },
            "\(b.log.lines())")
        #expect(
            try await eventually { !b.log.lines("prober detected unhealthy status", "remote-peer-id=1").isEmpty },
            "\(b.log.lines())")
        #expect(
            try await eventually { !a.log.lines("prober detected unhealthy status", "remote-peer-id=2").isEmpty },
            "\(a.log.lines())")
        await stop(a, b)
    }

    // MARK: Allow lists and revocation

    @Test func allowedNames() async throws {
        let files = try PeerFiles()
        try files.issue("m1", cn: "etcd-peer", hosts: ["127.0.0.1", "one.test"])
        try files.issue("m2", cn: "etcd-peer", hosts: ["127.0.0.1", "two.test"])
        try files.issue("m3", cn: "somebody", hosts: ["127.0.0.1", "three.test"])

        let byName: (inout PeerTLS) -> Void = { $0.allowedCommonNames = ["other", "etcd-peer"] }
        let byHost: (inout PeerTLS) -> Void = { $0.allowedHostnames = ["one.test", "two.test"] }
        for (change, reason) in [
            (byName, "the common name \"somebody\" is none of the allowed ones"),
            (byHost, "valid for none of the allowed host names"),
        ] {
            let a = try await TestMember(1, tls: files.tls("m1", change: change))
            let b = try await TestMember(2, tls: files.tls("m2", change: change))
            let c = try await TestMember(3, tls: files.tls("m3"))

            try await expectExchange(a, b)

            c.knows((a, a.url))
            #expect(
                try await eventually { !a.log.lines("rejected connection on peer endpoint", reason).isEmpty },
                "\(a.log.lines())")
            // Both sides log the reason.
            #expect(
                try await eventually { !c.log.lines("prober detected unhealthy status", reason).isEmpty },
                "\(c.log.lines())")

            b.knows((c, c.url))
            #expect(
                try await eventually { !b.log.lines("prober detected unhealthy status", reason).isEmpty },
                "\(b.log.lines())")
            await stop(a, b, c)
        }
    }

    @Test func aRevokedCertificate() async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        let revoked = try files.issue("m2")
        try files.write(try files.authority.revocationList(of: [revoked]), "crl.pem")
        let a = try await TestMember(1, tls: files.tls("m1") { $0.revocationListFile = files.path("crl.pem") })
        let b = try await TestMember(2, tls: files.tls("m2"))

        b.knows((a, a.url))
        #expect(try await eventually { !a.log.lines("rejected connection on peer endpoint", "revoked").isEmpty })
        #expect(
            try await eventually { !b.log.lines("prober detected unhealthy status", "revoked").isEmpty },
            "\(b.log.lines())")
        await stop(a, b)
    }

    // MARK: The client's address

    /// This name is never looked up, because a label has at most 63 bytes (RFC 1035, section 2.3.4). A slow name server
    /// would exceed the time limit of the other side.
    private static let unknownName = String(repeating: "x", count: 64) + ".invalid"

    @Test(arguments: [
        (["10.9.8.7"], false, false), (["10.9.8.7"], true, true), (["10.9.8.7", "localhost"], false, true),
        ([Self.unknownName], false, false), ([], false, true),
    ])
    func clientAddress(hosts: [String], skips: Bool, isAccepted: Bool) async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        try files.issue("m2", hosts: hosts)
        let a = try await TestMember(1, tls: files.tls("m1") { $0.skipsClientSANVerification = skips })
        let b = try await TestMember(2, tls: files.tls("m2"))

        b.knows((a, a.url))
        if isAccepted {
            #expect(try await eventually { b.isConnected(to: a) }, "\(a.log.lines())")
        } else {
            let reason = "x509: certificate is valid for \(hosts.joined(separator: ", ")), not 127.0.0.1"
            #expect(
                try await eventually { !a.log.lines("rejected connection on peer endpoint", reason).isEmpty },
                "\(a.log.lines())")
            #expect(
                try await eventually { !b.log.lines("prober detected unhealthy status", reason).isEmpty },
                "\(b.log.lines())")
            #expect(b.isConnected(to: a) == false)
        }
        await stop(a, b)
    }

    @Test func addressesOfBothFamilies() throws {
        #expect(try SocketAddress(ipAddress: "::ffff:10.0.0.1", port: 1).unmapped.ipAddress == "10.0.0.1")
        for same in ["10.0.0.1", "::1", "::fffe:a:1", "fe80::1"] {
            let address = try SocketAddress(ipAddress: same, port: 1)
            #expect(address.unmapped == address)
        }

        #expect(NameLookup.resolves(["*.invalid", "localhost"], to: "127.0.0.1"))
        #expect(!NameLookup.resolves([Self.unknownName], to: "127.0.0.1"))
    }

    // MARK: Reload

    @Test func certificatesAreReplacedWithoutRestart() async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        try files.issue("m2")
        try files.issue("old")
        let a = try await TestMember(1, tls: files.tls("m1"))
        let b = try await TestMember(2, tls: files.tls("m2"))
        let proxy = try await Proxy.start(to: b.port)
        a.network.setMembers([(b.id, ["https://127.0.0.1:\(proxy.port)"])])
        #expect(try await eventually { a.isConnected(to: b) })

        // A member that keeps its files from the old authority.
        let old = try PeerFiles()
        for name in ["old.pem", "old-key.pem", "ca.pem"] {
            try old.write([UInt8](Data(contentsOf: URL(fileURLWithPath: files.path(name)))), name)
        }

        try files.replaceAuthority()
        try files.issue("m1")
        try files.issue("m2")

        // A check may fall between two of these writes, so a connection with the new files is the proof of the reload.
        try files.issue("m4")
        let fresh = try await TestMember(4, tls: files.tls("m4"))
        fresh.knows((b, b.url))
        #expect(try await eventually { fresh.isConnected(to: b) })
        await stop(fresh)

        proxy.cut()
        #expect(try await eventually { a.log.lines("peer became active").count == 2 }, "\(a.log.lines())")
        for member in [a, b] {
            #expect(try await eventually { !member.log.lines("peer certificates were reloaded").isEmpty })
        }

        let c = try await TestMember(3, tls: old.tls("old"))
        c.knows((b, b.url))
        #expect(try await eventually { c.status(b)?.lastError != nil })
        #expect(!c.isConnected(to: b))

        await stop(a, b, c)
        await proxy.stop()
    }

    @Test func badConfigurations() async throws {
        let files = try PeerFiles()
        try files.issue("m1")
        var noCertificate = PeerTLS()
        noCertificate.trustedCAFile = files.path("ca.pem")

        let cases: [(PeerTLS?, String)] = [
            (nil, "needs --peer-cert-file"), (noCertificate, "needs --peer-cert-file"),
            (files.tls("missing"), "missing.pem"),
            (
                files.tls("m1") {
                    $0.allowedCommonNames = ["a"]
                    $0.allowedHostnames = ["b"]
                }, "mutually exclusive"
            ),
            (files.tls("m1") { $0.trustedCAFile = nil }, "without a trusted CA file"),
            (files.tls("m1") { $0.cipherSuites = ["NO_SUCH_SUITE"] }, "NO_SUCH_SUITE"),
        ]

        for (tls, text) in cases {
            let configuration = PeerConfiguration(
                clusterID: 1, memberID: MemberID(1), listenURLs: [try ServerURL("https://127.0.0.1:0")], tls: tls,
                seed: 1,
                encode: TestCodec.encode, decode: TestCodec.decode)

            let error = #expect(throws: PeerError.self) {
                try PeerNetwork(
                    configuration: configuration, group: group, delegate: Recorder(name: ""),
                    logger: .init(label: "") { _ in LogLines() })
            }
            #expect(error?.code == .configuration, "\(String(describing: error))")
            #expect(error?.message.contains(text) == true, "\(String(describing: error))")
        }
    }
}
