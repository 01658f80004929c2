import Logging
import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Testing

@testable import MartletPeers

/// Dials a member whose certificate is for another address than the one at which it listens.
@Suite(.timeLimit(.minutes(5))) struct KnownKeyTests {
    /// Returns why the connection has failed, or nil.
    private func failure(
        admitsByKey: Bool = true, knowsItsKey: Bool = true, isExpired: Bool = false
    ) async throws -> String? {
        let files = try PeerFiles()
        let own = try files.issue("m1")
        let moved = try files.issue("m2", hosts: ["10.0.0.2"], isExpired: isExpired)
        let member = try await TestMember(2, tls: files.tls("m2") { $0.admitsByKey = true })

        let keys = MemberKeys()
        keys.set([member.id: (knowsItsKey ? moved : own).keyDigest])
        var limits = PeerLimits()
        limits.connectTimeout = .seconds(30)
        let security = try PeerSecurity(files.tls("m1") { $0.admitsByKey = admitsByKey }, logger: Logger(label: ""))
        let dialer = PeerDialer(security: security, limits: limits, keys: keys)

        var failure: String?
        do {
            try await dialer.connect(ServerURL(member.url), on: group.next(), member: member.id).close()
        } catch let status as RPCStatus {
            failure = status.message
        }

        await member.network.stop()
        return failure
    }

    @Test("the recorded key stands in for the address")
    func recordedKey() async throws {
        #expect(try await failure() == nil)
    }

    @Test("another key does not")
    func otherKey() async throws {
        #expect(try await failure(knowsItsKey: false)?.contains("not for 127.0.0.1") == true)
    }

    @Test("the trial of a new address still needs a certificate for it")
    func trial() async throws {
        #expect(try await failure(admitsByKey: false)?.contains("not for 127.0.0.1") == true)
    }

    @Test("the key does not excuse an expired certificate")
    func expired() async throws {
        #expect(try await failure(isExpired: true)?.contains("expired") == true)
    }
}
