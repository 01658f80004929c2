import Logging
import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Testing

@testable import MartletPeers

/// Tests the limits for callers without a certificate, in a cluster that admits members by their keys.
@Suite(.timeLimit(.minutes(5))) struct StrangerTests {
    private func pair(_ files: PeerFiles) async throws -> (TestMember, TestMember) {
        let keys = [MemberID(1): try files.issue("m1").keyDigest, MemberID(2): try files.issue("m2").keyDigest]
        let a = try await TestMember(1, tls: files.tls("m1") { $0.admitsByKey = true })
        let b = try await TestMember(2, tls: files.tls("m2") { $0.admitsByKey = true }) {
            $0.limits.connectionsMax = 64
        }
        for member in [a, b] { member.network.setKeys(keys) }
        return (a, b)
    }

    private func connectWithoutCertificate(to member: TestMember, _ files: PeerFiles) async throws -> PeerConnection {
        var tls = PeerTLS()
        tls.trustedCAFile = files.path("ca.pem")
        var limits = PeerLimits()
        limits.connectTimeout = .seconds(30)

        let dialer = PeerDialer(security: try PeerSecurity(tls, logger: Logger(label: "")), limits: limits)
        return try await dialer.connect(ServerURL(member.url), on: group.next())
    }

    @Test("idle callers leave the members their connections")
    func crowd() async throws {
        let files = try PeerFiles()
        let (a, b) = try await pair(files)

        var crowd: [PeerConnection] = []
        // The port would refuse the last ones if it had kept the first.
        for _ in 0..<70 { crowd.append(try await connectWithoutCertificate(to: b, files)) }
        try await crowd[0].channel.closed.get()

        a.knows((b, b.url))
        #expect(try await eventually { a.isConnected(to: b) })

        for connection in crowd { connection.close() }
        for member in [a, b] { await member.network.stop() }
    }

    @Test("a caller may send a few requests to join, and no more")
    func bytes() async throws {
        let files = try PeerFiles()
        let (a, b) = try await pair(files)
        let connection = try await connectWithoutCertificate(to: b, files)

        var answered = 0
        for _ in 0..<10 {
            do throws(RPCStatus) {
                let request = [UInt8](repeating: 0, count: 15_000)
                _ = try await connection.channel.unary(PeerProtocol.joinPath, request, deadline: .now() + .seconds(30))
            } catch {
                if error.message == "the member does not serve yet" { answered += 1 }
            }
        }

        #expect(answered == 4)
        for member in [a, b] { await member.network.stop() }
    }

    @Test("a caller's time ends")
    func time() async throws {
        let strangers = AnonymousConnections(AnonymousConnections.Limits(time: .milliseconds(10)))
        let server = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
        let channel = try await ClientBootstrap(group: group).connect(to: try #require(server.localAddress)).get()

        try await channel.eventLoop.submit { try strangers.watch(channel) }.get()
        #expect(try await eventually { !channel.isActive })
        try await server.close()
    }
}
