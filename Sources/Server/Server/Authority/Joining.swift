import Glibc
import Logging
import MemberCore
import NIOCore
import NIOPosix
import Peers
import Primitives
import Transport
import TransportSecurity

/// A server's side of a join: shows the token to the members until one has added it, and stores the certificates.
/// `JoinService` is the other side, and describes the messages.
struct Joining {
    private static let pause = Duration.milliseconds(500)
    /// Longer than the requests that a member makes for a join.
    private static let timeout = TimeAmount.seconds(30)

    let token: JoinToken
    let configuration: ServerConfiguration
    let renewal: CertificateRenewal
    let logger: Logger

    private var pki: MemberPKI { renewal.pki }

    /// - Parameter isDue: false for a member that has started before, which needs its token no more.
    func run(publicKey: [UInt8], isDue: Bool) async throws {
        var tls = PeerTLS()
        let pinned = pki.folder + "/token-ca.crt"
        try pki.write(token.rootPEM, to: pinned)
        defer { unlink(pinned) }
        tls.trustedCAFile = pinned
        if pki.isEnrolled, let own = try? PeerCertificate(file: pki.peerRoot),
            try own.publicKey != PeerCertificate(file: pinned).publicKey
        {
            throw StartError("--join: the token is of another cluster than \(configuration.effectiveDataDirectory)")
        }
        guard isDue else { return }
        let request = [
            token.text, configuration.name, TextFields.text(publicKey),
            configuration.initialAdvertisePeerURLs.map(\.description).joined(separator: ","),
            renewal.serverHosts.joined(separator: ","),
        ]
        let (url, answer) = try await ask(TextFields.encode(request), tls)
        guard let files = TextFields.decode(answer), files.count >= 3 else {
            throw StartError("--join: the answer of \(url) cannot be read")
        }
        // The member that has answered knows the new one already.
        try pki.write(peers: url.description)
        try pki.write(token.rootPEM, to: pki.peerRoot)
        for (text, path) in zip(files, [pki.root, pki.serverCertificate, pki.peerCertificate]) {
            try pki.write(Array(text.utf8), to: path)
        }
        logger.info("joined the cluster", metadata: ["member-id": "\(token.member)", "through": "\(url)"])
    }

    /// Asks until a member agrees or refuses for good.
    private func ask(_ request: Bytes, _ tls: PeerTLS) async throws -> (ServerURL, Bytes) {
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
                    if status.code == JoinService.refusal { throw StartError("--join: \(status.message)") }
                    failures.append(RPCStatus(status.code, "\(url): \(status.message)"))
                }
            }
            let reasons = failures.map(\.message).joined(separator: "; ")
            if failures.allSatisfy({ $0.code == .unauthenticated }) {
                throw StartError(
                    "--join: the token is not of the cluster that answers, or a clock is wrong: \(reasons)")
            }
            if token.isExpired, !pki.isEnrolled { throw StartError("--join: the token has expired: \(reasons)") }
            if reasons != logged { logger.warning("waiting to join the cluster", metadata: ["reason": "\(reasons)"]) }
            logged = reasons
            try await Task.pause(for: Self.pause)
        }
    }
}
