import MartletHost
import MartletPeers
import MartletTransportSecurity
import Testing

/// The host commands ask whether a member listens at its peer URL.
@Suite(.timeLimit(.minutes(5))) struct RespondingMemberTests {
    /// etcd 3.5.1 speaks only TLS 1.2, in which a caller without a certificate completes no handshake.
    @Test("only a certificate of another CA proves that a listener is no member", arguments: TLSVersion.allCases)
    func listeners(version: TLSVersion) async throws {
        let files = try PeerFiles()
        let foreign = try PeerFiles()
        try files.issue("sound")
        try files.issue("stale", hosts: ["10.0.0.2"], isExpired: true)
        try foreign.issue("stranger")

        let members = [
            try await TestMember(1, tls: files.tls("sound")), try await TestMember(2, tls: files.tls("stale")),
            try await TestMember(3),
        ]
        let stranger = try await TestMember(4, tls: foreign.tls("stranger") { $0.maximumVersion = version })
        let urls = members.map(\.url) + [stranger.url]

        #expect(await HostNetwork.respondingMembers(urls, rootFile: files.path("ca.pem")) == Set(members.map(\.url)))
        #expect(await HostNetwork.respondingMembers(urls, rootFile: files.path("missing.pem")) == Set(urls))

        for member in members + [stranger] { await member.network.stop() }
    }
}
