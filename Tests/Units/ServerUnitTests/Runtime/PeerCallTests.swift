import MartletMemberCore
import MartletPeers
import MartletStateMachine
import MartletTransport
import Testing

@testable import MartletServer

/// Tests the calls that members send to each other.
@Suite struct PeerCallTests {
    /// The server classifies a forwarded call's failure by its status, and the simulator by the leader's error.
    @Test(
        arguments: [
            .noLeader, .notLeader, .leaderChanged, .leaderFailed, .connectionLost, .timeout, .stopped, .tooManyRequests,
            .malformed, .corrupt, .membership(.unhealthy), .membership(.learnerNotReady),
        ] as [RequestError])
    func failuresAreClassifiedAlike(_ error: RequestError) {
        #expect(PeerCallFailure(status: RPCStatus(error), wasSent: true).kind == LeaderCall.Failure(error))
    }

    @Test func thePeerPortShowsWritersOnlyIfItIsAsClosedAsTheClientPort() throws {
        var flags = MartletServer.ServerConfiguration()
        #expect(flags.showsWritersToPeers(isAuthEnabled: false))
        #expect(!flags.showsWritersToPeers(isAuthEnabled: true))

        flags.trustedCAFile = "ca.crt"
        flags.listenPeerURLs = [try ServerURL("https://127.0.0.1:2380")]
        #expect(!flags.showsWritersToPeers(isAuthEnabled: false))

        flags.peerTLS.clientCertificateAuth = true
        #expect(flags.showsWritersToPeers(isAuthEnabled: true))

        var automatic = flags
        var mixed = flags
        automatic.peerTLS.isAutomatic = true
        mixed.listenPeerURLs.append(try ServerURL("http://127.0.0.1:2381"))
        for open in [automatic, mixed] { #expect(!open.showsWritersToPeers(isAuthEnabled: false)) }
    }
}
