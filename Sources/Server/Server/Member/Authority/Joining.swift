import Glibc
import Logging
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix

/// The joining server's side of a join. It presents the token to the members until one has added it, and stores the
/// certificates. `JoinService` is the other side, and describes the messages.
final class Joining {
    private static let pause = Duration.milliseconds(500)
    /// Longer than the requests that a member makes for a join.
    private static let timeout = TimeAmount.seconds(30)

    /// The member is not admitted.
    private struct Failure: Error { let response: AuthorityFacts.Response }

    let token: JoinToken
    let configuration: ServerConfiguration
    let renewal: CertificateRenewal
    let logger: Logger

    init(token: JoinToken, configuration: ServerConfiguration, renewal: CertificateRenewal, logger: Logger) {
        self.token = token
        self.configuration = configuration
        self.renewal = renewal
        self.logger = logger
    }

    private var pki: MemberPKI { renewal.pki }

    /// Runs `AuthorityStep.showToken`.
    ///
    /// - Throws: if a file cannot be read or written.
    func run(isPatient: Bool) async throws -> AuthorityFacts.Response {
        var tls = PeerTLS()
        let pinned = pki.folder + "/token-ca.crt"
        try pki.write(token.rootPEM, to: pinned)
        defer { unlink(pinned) }
        tls.trustedCAFile = pinned

        do { try await join(publicKey: try KeyFile.publicKey(pki.key), tls, isPatient: isPatient) } catch {
            guard let failure = error as? Failure else { throw error }
            return failure.response
        }
        return .admitted
    }

    private func refusal(_ text: String) -> Failure { Failure(response: .refused(text)) }

    private func join(publicKey: [UInt8], _ tls: PeerTLS, isPatient: Bool) async throws {
        if !configuration.hasGivenPeerURLs, let url = token.urls.first(where: { !$0.isLoopback }) {
            throw refusal(
                "the member at \(url) cannot connect to this one at localhost: give --initial-advertise-peer-urls "
                    + "and --listen-peer-urls, as `martletctl token create --print-join-command` shows")
        }

        var request = [
            token.text, configuration.name, TextFields.text(publicKey),
            configuration.initialAdvertisePeerURLs.map(\.description).joined(separator: ","),
            renewal.serverHosts.joined(separator: ","), JoinService.removesPredecessor,
        ]
        if configuration.isInContainer { request.append(JoinService.inContainer) }

        let (url, response) = try await ask(TextFields.encode(request), tls, isPatient: isPatient)
        guard let files = TextFields.decode(response), files.count >= 3 else {
            throw refusal("the response of \(url) cannot be read")
        }

        if token.replaced == .none {
            unlink(pki.replacedFile)
        } else {
            try pki.write(Array("\(token.replaced)".utf8), to: pki.replacedFile)
        }
        if files.count > 3 { try FollowedSettings(text: files[3]).save(in: pki) }
        // The start must query the member that has responded, because that member already knows the new one.
        try pki.write(peers: url.description)
        try pki.write(token.rootPEM, to: pki.peerRoot)
        for (text, path) in zip(files, [pki.root, pki.serverCertificate, pki.peerCertificate]) {
            try pki.write(Array(text.utf8), to: path)
        }

        logger.info("joined the cluster", metadata: ["member-id": "\(token.member)", "through": "\(url)"])
    }

    /// Sends the request to each member in turn, until one accepts it or refuses it permanently.
    ///
    /// - Parameter isPatient: false to ask each member only once.
    private func ask(_ request: Bytes, _ tls: PeerTLS, isPatient: Bool) async throws -> (ServerURL, Bytes) {
        let urls = token.urls + ((try? ServerURL.list(pki.peers)) ?? []).filter { !token.urls.contains($0) }
        var logged = ""
        while true {
            var failures: [RPCStatus] = []
            for url in urls {
                do {
                    let group = MultiThreadedEventLoopGroup.singleton
                    return (
                        url,
                        try await PeerNetwork.join(
                            at: url, body: request, tls: tls, timeout: Self.timeout, group: group)
                    )
                } catch let status as RPCStatus {
                    if status.code == JoinService.refusal { throw refusal(status.message) }
                    failures.append(RPCStatus(status.code, "\(url): \(status.message)"))
                }
            }

            let reasons = failures.map(\.message).joined(separator: "; ")
            if failures.allSatisfy({ $0.code == .unauthenticated }) {
                throw refusal("the token is not for the cluster that responds, or a clock is wrong: \(reasons)")
            }
            if await shouldGiveUp(on: urls) {
                throw refusal("\(token.expiryText(clock: "this machine's clock")): \(reasons)")
            }
            guard isPatient else { throw Failure(response: .unanswered(reasons)) }

            if reasons != logged {
                var advice =
                    "if this persists, run `martletctl doctor` at another member. If the members' addresses have "
                    + "changed, create a new token"
                if token.isExpired { advice += ". By this machine's clock, the token has expired" }
                logger.warning(
                    "waiting to join the cluster", metadata: ["reason": "\(reasons)", "advice": "\(advice)"])
            }
            logged = reasons
            try await Task.pause(for: Self.pause)
        }
    }

    /// Returns whether the token seems to have expired, and no member is there to judge that. This machine's clock may
    /// be wrong, so a running member always decides. A container keeps trying, because nothing would start it again.
    private func shouldGiveUp(on urls: [ServerURL]) async -> Bool {
        guard token.isExpired, !pki.isEnrolled, !configuration.isInContainer else { return false }

        let loop = MultiThreadedEventLoopGroup.singleton.next()
        for url in urls {
            let channel = try? await OutgoingChannel.connect(to: url.address, on: loop, timeout: JoinTrial.dialTime) {
                _ in
            }
            channel?.close(promise: nil)
            if channel != nil { return false }
        }
        return true
    }
}
