package import MartletPrimitives
package import MartletTransport
package import NIOCore
import NIOPosix

/// Asks a member whether it would admit a server, and can dial it. Nothing changes, and the token stays unused.
///
/// The request is a call of `Join` with four `TextFields`: `word`, the token, the name and the peer URL. Releases
/// before 0.5.0 read the first field as the token, and therefore respond with `unreadable`.
package struct JoinTrial: Sendable {
    /// The status code of a permanent refusal, both of a trial and of a real join.
    package static let refusal = RPCCode.permissionDenied
    package static let unreadable = "the request cannot be read"
    /// The time for which the member dials.
    package static let dialTime = TimeAmount.seconds(5)
    private static let word = "trial"

    package let token: JoinToken
    package let name: String
    package let peerURL: ServerURL

    package init(token: JoinToken, name: String, peerURL: ServerURL) {
        self.token = token
        self.name = name
        self.peerURL = peerURL
    }

    /// Returns nil for another request.
    package init?(decoding body: Bytes) {
        guard let fields = TextFields.decode(body), fields.count >= 4, fields[0] == Self.word,
            let token = JoinToken(fields[1]), let url = try? ServerURL(fields[3])
        else { return nil }
        self.init(token: token, name: fields[2], peerURL: url)
    }

    /// Returns the first reason that a member gives against the join. A member that is down, or too old to know trials,
    /// raises no objection.
    ///
    /// - Parameters:
    ///   - rootFile: A file with the token's `rootPEM`.
    ///   - needsConsent: True to make it an objection if no member has agreed.
    package func objection(trusting rootFile: String, needsConsent: Bool = false) async -> String? {
        var tls = PeerTLS()
        tls.trustedCAFile = rootFile
        let request = TextFields.encode([Self.word, token.text, name, peerURL.description])

        var tlsErrors: [String] = []
        var failures: [String] = []
        for url in token.urls {
            do {
                _ = try await PeerNetwork.join(
                    at: url, body: request, tls: tls, timeout: .seconds(20),
                    group: MultiThreadedEventLoopGroup.singleton)
            } catch {
                failures.append("\(url): \((error as? RPCStatus)?.message ?? "\(error)")")
                guard let status = error as? RPCStatus else { continue }
                if status.code == Self.refusal, status.message != Self.unreadable { return status.message }
                if status.code == .unauthenticated { tlsErrors.append("\(url): \(status.message)") }
            }
        }

        guard tlsErrors.count == token.urls.count else {
            guard needsConsent, failures.count == token.urls.count else { return nil }
            return "no member has accepted the token: \(failures.joined(separator: "; "))"
        }
        return
            "the token is not for the cluster that responds, or a clock is wrong: \(tlsErrors.joined(separator: "; "))"
    }
}
