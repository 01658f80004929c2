import Logging
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// Makes join tokens and client certificates for the administrator. The CA's files are read on the `FileThread`.
///
/// - `POST /martlet/token?seconds=N&replace=ID` responds with a token. `replace` is optional, and hexadecimal.
///   With `&role=store-only`, and for the successor of a store-only member, the token is for such a member.
/// - `POST /martlet/certificate?seconds=N&name=NAME&key=KEY` responds with a certificate, an empty line and the root.
///   The public key is in DER form and Base64 for URLs.
struct IssuingEndpoints {
    private static let secondsMax: Int64 = 100 * 365 * 86_400
    private static let tokenPath = "/martlet/token"

    let pki: MemberPKI
    let stateMachine: StateMachine
    let logger: Logger

    func handles(_ request: HTTPRequest) -> Bool {
        request.path == Self.tokenPath || request.path == "/martlet/certificate"
    }

    /// Call this on the request's event loop.
    func respond(to request: HTTPRequest, reply: HTTPReply) {
        if let refusal = Self.refusal(of: request) { return reply.send(refusal) }

        let isToken = request.path == Self.tokenPath
        let query = request.query
        FileThread.submit(from: reply.eventLoop) {
            issue(isToken: isToken, query: query)
        } then: { result in
            switch result {
            case .success(let response): reply.send(response)
            case .failure(let status): reply.send(Self.refusal(503, status.message))
            }
        }
    }

    private static func refusal(of request: HTTPRequest) -> HTTPResponse? {
        guard (request.connection.peerIdentity as? PeerCertificate)?.commonName == MemberPKI.administrator else {
            return Self.refusal(
                403,
                "only the administrator's certificate, pki/client.crt in a data directory, may do this: use an "
                    + "https endpoint, and give --cacert, --cert and --key")
        }
        guard request.method == "POST" else { return Self.refusal(405, "the method must be POST") }
        return nil
    }

    private func issue(isToken: Bool, query: String) -> HTTPResponse {
        func parameter(_ name: String) -> String? {
            query.split(separator: "&").first { $0.hasPrefix(name + "=") }
                .map { String($0.dropFirst(name.count + 1)) }
        }

        guard let seconds = Int64(parameter("seconds") ?? ""), (1...Self.secondsMax).contains(seconds) else {
            return Self.refusal(400, "the time to live must be between a second and 100 years")
        }
        guard MemberPKI.exists(pki.authorityKey) else {
            return Self.refusal(503, "this member does not have the CA's key yet: name a voter in --endpoints")
        }

        do throws(TLSError) {
            if isToken { return try token(seconds: seconds, replacing: parameter("replace"), role: parameter("role")) }
            return try certificate(seconds: seconds, name: parameter("name") ?? "", key: parameter("key") ?? "")
        } catch { return Self.refusal(500, error.message) }
    }

    private func token(seconds: Int64, replacing: String?, role: String?) throws(TLSError) -> HTTPResponse {
        guard role == nil || role == "store-only" else { return Self.refusal(400, "the role can only be store-only") }

        let table = stateMachine.published.withLock { $0.table }
        let replaced = MemberID(UInt64(replacing ?? "", radix: 16) ?? 0)
        if replacing != nil, table[replaced] == nil { return Self.refusal(400, "member not found") }
        let urls = table.members.filter { $0.id != replaced }.flatMap(\.peerURLs)
        guard table.voters != [replaced] else {
            return Self.refusal(
                400, "the only voter cannot be replaced: add a second member with `martletctl token create` first")
        }

        let token = JoinToken.make(
            urls: urls, root: try PeerCertificate(file: pki.peerRoot), expiry: MemberPKI.now + seconds,
            replaced: replaced, bootstrap: stateMachine.bootstrap.load(ordering: .acquiring),
            isStoreOnly: role != nil || table[replaced]?.isStoreOnly == true, authority: try pki.authority(of: .peer))
        logger.info("created a join token", metadata: ["seconds": "\(seconds)"])
        return HTTPResponse(status: 200, text: token + "\n")
    }

    private func certificate(seconds: Int64, name: String, key: String) throws(TLSError) -> HTTPResponse {
        let isValidName =
            (1...64).contains(name.utf8.count) && !name.utf8.contains(UInt8(ascii: "%"))
            && name != MemberPKI.administrator
        guard isValidName, let key = Base64.url.decode(key.utf8), !key.isEmpty else {
            return Self.refusal(400, "a certificate needs a public key, and a name that is not the administrator's")
        }

        let issued = try pki.sign(.client, name: name, publicKey: key, until: MemberPKI.now + seconds)
        logger.info(
            "issued a certificate", metadata: ["name": "\(name)", "serial": "\(issued.certificate.serialText)"])

        let text = issued.certificatePEM + [UInt8(ascii: "\n")] + (try SecretFile.read(pki.root))
        return HTTPResponse(status: 200, text: String(decoding: text, as: UTF8.self))
    }

    private static func refusal(_ status: Int, _ text: String) -> HTTPResponse {
        HTTPResponse(status: status, text: text + "\n")
    }
}
