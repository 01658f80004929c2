// The keys and certificates of a member whose cluster has join tokens.
//
// One key signs under two roots with different names. Clients and the client port trust `ca.crt`, and the peer port
// trusts `peer-ca.crt`, so a certificate of one kind is worthless as the other. Every voter has the key, and renews its
// certificates without the cluster. All validity begins in 1970, because small machines start with a wrong clock.

import Glibc
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity

/// The files in `member/pki` and `pki` of a data directory. Used by any thread.
struct MemberPKI: Sendable {
    static let administrator = "root"
    static let rootName = "Martlet CA"
    static let peerRootName = "Martlet peer CA"
    static let validitySeconds: Int64 = 365 * 86_400
    static var now: Int64 { Int64(WallClock.nanoseconds() / 1_000_000_000) }

    let folder: String
    let administratorDirectory: String
    /// True if the operator has chosen the advertised peer URLs. A member that is alone then records them.
    var hasOwnPeerURLs = false
    /// The digest of the member's public key. Set by `ManagedStart`.
    var keyDigest: [UInt8] = []
    /// True if this process has made the CA.
    var isNew = false
    /// The result of the last check of the files.
    let faults = PKIFaults()

    init(dataDirectory: String) {
        folder = dataDirectory + "/member/pki"
        administratorDirectory = dataDirectory + "/pki"
    }

    var authorityKey: String { folder + "/ca.key" }
    var root: String { folder + "/ca.crt" }
    var peerRoot: String { folder + "/peer-ca.crt" }
    var key: String { folder + "/member.key" }
    var serverCertificate: String { folder + "/server.crt" }
    var peerCertificate: String { folder + "/peer.crt" }
    var administratorRoot: String { administratorDirectory + "/ca.crt" }
    var administratorKey: String { administratorDirectory + "/client.key" }
    var administratorCertificate: String { administratorDirectory + "/client.crt" }
    private var peersFile: String { folder + "/peers" }
    /// The file with the ID of the member that this one replaces. It exists until that member is removed.
    var replacedFile: String { folder + "/replaces" }
    /// Holds the ID that the member's token has named. A restore changes the member's ID, and keeps this file.
    var joinedFile: String { folder + "/joined" }
    /// Holds the `FollowedSettings` of a store-only member.
    var settingsFile: String { folder + "/settings" }

    /// True if the member has bootstrapped or joined a cluster. A refused join leaves only the member's key.
    var isEnrolled: Bool { Self.exists(peerCertificate) || Self.exists(authorityKey) }

    static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// The hosts of the URLs that a certificate can name.
    static func hosts(of urls: [ServerURL]) -> [String] {
        urls.compactMap(\.host).filter { !["", "0.0.0.0", "::"].contains($0) }
    }

    // MARK: Signing

    /// The kinds of certificates.
    enum Role {
        case server, peer, client
    }

    func authority(of role: Role) throws(TLSError) -> CertificateAuthority {
        try CertificateAuthority(commonName: role == .peer ? Self.peerRootName : Self.rootName, keyFile: authorityKey)
    }

    /// The expiry time for a member's certificate that is issued now. It is never earlier than the expiry of this
    /// member's own certificates, so a clock that is behind shortens no certificate.
    var memberCertificateEnd: Int64 {
        let ends = [(serverCertificate, root), (peerCertificate, peerRoot)].compactMap { path, root in
            (try? PeerCertificate(file: root)).flatMap { Self.certificate(in: path, signedBy: $0)?.notAfter }
        }
        return ends.reduce(Self.now + Self.validitySeconds, max)
    }

    /// - Parameter publicKey: in DER form.
    func sign(
        _ role: Role, name: String, hosts: [String] = [], publicKey: [UInt8], until end: Int64
    ) throws(TLSError) -> IssuedCertificate {
        var request = CertificateRequest(commonName: name, hosts: hosts, validitySeconds: 0)
        request.notBefore = 0
        request.notAfter = end
        request.isForServers = role != .client
        request.isForClients = role != .server
        return try authority(of: role).sign(request, publicKey: publicKey)
    }

    /// Responds to a member that asks for the CA's key.
    func authorityKey(for member: ClusterMember?) -> Result<Bytes, RPCStatus> {
        guard member?.isLearner == false else {
            return .failure(RPCStatus(.permissionDenied, "only voters get the key"))
        }
        do throws(TLSError) {
            _ = try authority(of: .peer)
            return .success(Bytes(try SecretFile.read(authorityKey)))
        } catch { return .failure(RPCStatus(.unavailable, error.message)) }
    }

    // MARK: Files

    /// Replaces a file atomically and durably.
    func write(_ content: [UInt8], to path: String) throws {
        try SecretFile.write(content, to: path, isSecret: path.hasSuffix(".key"))
        try SystemFileSystem().syncDirectory(parentDirectory(of: path))
    }

    /// The last known peer URLs of the other members, separated by commas. A member without a store queries them
    /// instead of bootstrapping a cluster.
    var peers: String { String(decoding: (try? SecretFile.read(peersFile)) ?? [], as: UTF8.self) }

    var peersState: AuthorityFacts.Peers {
        guard Self.exists(peersFile) else { return .none }
        guard let bytes = try? SecretFile.read(peersFile) else { return .unreadable }
        if bytes.isEmpty { return .none }
        return (try? ServerURL.list(String(decoding: bytes, as: UTF8.self))) == nil ? .unreadable : .known
    }

    func write(peers: String) throws { try write(Array(peers.utf8), to: peersFile) }

    /// The member that this one replaces; nil if there is none, or if the file cannot be read.
    var replaced: MemberID? { Self.memberID(in: replacedFile) }

    /// The member that the used token has named; nil if none was used, or if the file cannot be read.
    var joinedAs: MemberID? { Self.memberID(in: joinedFile) }

    private static func memberID(in path: String) -> MemberID? {
        (try? SecretFile.read(path)).flatMap { UInt64(String(decoding: $0, as: UTF8.self), radix: 16) }
            .map { MemberID($0) }
    }

    /// Removes the files of a CA that nobody has used.
    func discard() {
        let paths = [
            peerCertificate, authorityKey, root, peerRoot, key, serverCertificate, administratorKey,
            administratorCertificate, administratorRoot, folder, administratorDirectory,
        ]
        for path in paths { remove(path) }
    }
}
