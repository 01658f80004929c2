import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import NIOPosix

/// Decides whether a member may record the peer URLs of its flags in place of the recorded ones. It asks the other
/// members to dial both.
///
/// The request lists the URLs as `TextFields`. The response has one field for each URL. The field is empty if the
/// process at that URL has the caller's key, and otherwise contains the reason for the failure.
struct AddressChange {
    enum Verdict: Equatable {
        case record
        case keep(reason: String)
    }

    /// The limit for the URLs of one request.
    private static let urlsMax = 32

    let recorded: [String]
    let given: [String]

    /// - Parameter recorded: the URLs that the cluster records. A URL that is only another spelling of a given one is
    ///   left out.
    init(recorded: [String], given: [String]) {
        self.recorded = recorded.filter { !Self.isAmong(given, $0) }
        self.given = given
    }

    /// Returns whether a URL is a spelling of one of these normalised URLs.
    static func isAmong(_ urls: [String], _ url: String) -> Bool {
        urls.contains((try? ServerURL(url))?.description ?? url)
    }

    /// Returns the URLs to record. No two members may record the same text, so two members that have swapped addresses
    /// would wait for each other for ever. A URL that another member still holds is therefore written with a zero
    /// before its port, until that member has changed its URL. Every release dials both spellings alike.
    func urlsToRecord(by own: MemberID, _ table: MemberTable) -> [String] {
        let taken: [String] = table.members.filter { $0.id != own }.flatMap(\.peerURLs)
        return given.map { taken.contains($0) ? Self.interimSpelling(of: $0) : $0 }
    }

    static func interimSpelling(of url: String) -> String {
        guard let colon = url.lastIndex(of: ":") else { return url }
        return "\(url[...colon])0\(url[colon...].dropFirst())"
    }

    var request: Bytes { TextFields.encode(recorded + given) }

    /// Allows the change if no old URL leads to this member's key, every new URL does, and a majority has checked that.
    ///
    /// - Parameter responses: the result of each dial, for each member that has responded.
    func verdict(_ responses: [(member: ClusterMember, failures: [String])], own: MemberID, _ table: MemberTable)
        -> Verdict
    {
        let responses = responses.filter { $0.failures.count == recorded.count + given.count }
        for (member, failures) in responses {
            // The holder of the key at the old address may be the original of which this member is a copy.
            if let (url, _) = zip(recorded, failures).first(where: { $1.isEmpty }) {
                return .keep(reason: "\(url) still responds with this member's key")
            }
            if let (url, failure) = zip(given, failures.dropFirst(recorded.count)).first(where: { !$1.isEmpty }) {
                return .keep(reason: "member \(member.id) cannot connect to \(url): \(failure)")
            }
        }

        let agreeing = table.voters.count { id in id == own || responses.contains { $0.member.id == id } }
        guard !responses.isEmpty, agreeing > table.voters.count / 2 else {
            return .keep(reason: "too few members have tried the new address")
        }
        return .record
    }

    /// Handles another member's request: dials each URL, and checks that the process there has the caller's key.
    static func respond(
        _ body: Bytes, from caller: ClusterMember?, _ pki: MemberPKI,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void
    ) {
        guard let key = caller?.key, let texts = TextFields.decode(body), texts.count <= urlsMax,
            let urls = try? texts.map({ try ServerURL($0) })
        else { return reply(.failure(RPCStatus(.invalidArgument, "the request cannot be read"))) }

        let dials = urls.map { url in
            Task {
                var tls = PeerTLS()
                tls.certificateFile = pki.peerCertificate
                tls.keyFile = pki.key
                tls.trustedCAFile = pki.peerRoot

                let group = MultiThreadedEventLoopGroup.singleton
                return await PeerNetwork.failure(dialling: url, key: key, tls: tls, group: group)
            }
        }

        Task {
            var failures: [String] = []
            for dial in dials { failures.append(await dial.value.map { $0.nonEmpty ?? "no reason given" } ?? "") }
            reply(.success(TextFields.encode(failures)))
        }
    }
}
