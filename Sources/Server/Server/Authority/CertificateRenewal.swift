import IOInterfaces
import Logging
import Primitives
import SystemIO
import Transport
import TransportSecurity

/// Makes a voter's certificates and the administrator's, and renews them when half of their time has passed. TLS reloads
/// the changed files. Owner: the task of the start, then a task of its own.
struct CertificateRenewal: Sendable {
    /// The wall clock is polled because it can jump, and a timer would not notice that.
    private static let interval = Duration.seconds(2)
    private static let retrySeconds: Int64 = 60
    private static let marginSeconds = MemberPKI.validitySeconds / 2

    let pki: MemberPKI
    let serverHosts: [String]
    let peerHosts: [String]
    private let logger: Logger

    init(_ configuration: ServerConfiguration, pki: MemberPKI, logger: Logger) {
        self.pki = pki
        self.logger = logger
        peerHosts = MemberPKI.hosts(of: configuration.initialAdvertisePeerURLs)
        let urls =
            configuration.advertiseClientURLs + configuration.listenClientURLs + configuration.listenClientHTTPURLs
            + configuration.listenMetricsURLs
        serverHosts = Set(MemberPKI.hosts(of: urls) + peerHosts + ["localhost", "127.0.0.1", "::1"]).sorted()
    }

    /// Renews until the process ends. A learner begins when it has the CA's key.
    func start() {
        Task {
            var (due, last) = (Int64(0), Int64(0))
            while true {
                try? await Task.pause(for: Self.interval)
                let now = MemberPKI.now
                // A clock that was set back must not delay a retry.
                guard now >= due || now < last, MemberPKI.exists(pki.authorityKey) else { continue }
                last = now
                do { due = try run() } catch {
                    logger.error("cannot renew the certificates", metadata: ["error": "\(error)"])
                    due = now + Self.retrySeconds
                }
            }
        }
    }

    /// Writes every certificate that is missing, ends soon, or lacks a host. Returns the time of the next renewal.
    @discardableResult
    func run() throws -> Int64 {
        let files = SystemFileSystem()
        let (authority, peerAuthority) = (try pki.authority(of: .server), try pki.authority(of: .peer))
        let roots = [(pki.root, authority), (pki.peerRoot, peerAuthority), (pki.administratorRoot, authority)]
        let stale = roots.filter { (try? PeerCertificate(file: $0.0))?.publicKey != authority.publicKey }
        func renew(_ role: MemberPKI.Role, _ path: String, name: String, hosts: [String], key: [UInt8]) throws -> Int64
        {
            let old = try? PeerCertificate(file: path)
            if let old, stale.isEmpty, old.publicKey == key, hosts.allSatisfy(old.isValid),
                old.notAfter - Self.marginSeconds > MemberPKI.now
            {
                return old.notAfter
            }
            // The other members may still dial an earlier host.
            let all = Set(hosts + (old?.dnsNames ?? []) + (old?.addresses ?? [])).sorted()
            let issued = try pki.sign(role, name: name, hosts: all, publicKey: key)
            try pki.write(issued.certificatePEM, to: path)
            logger.info("issued a certificate", metadata: ["file": "\(path)"])
            return issued.certificate.notAfter
        }
        let key = try KeyFile.publicKey(pki.key)
        let server = try renew(.server, pki.serverCertificate, name: Self.memberName, hosts: serverHosts, key: key)
        let peer = try renew(.peer, pki.peerCertificate, name: Self.memberName, hosts: peerHosts, key: key)
        try files.createDirectoryAndParents(pki.administratorFolder)
        let client = try renew(
            .client, pki.administratorCertificate, name: MemberPKI.administrator, hosts: [],
            key: try KeyFile.ensure(pki.administratorKey))
        // The roots come last: after a crash they show that the certificates may be those of another key.
        let rootPEM = stale.contains { $0.0 == pki.root } ? authority.certificatePEM : try SecretFile.read(pki.root)
        for (path, issuer) in stale { try pki.write(issuer === authority ? rootPEM : issuer.certificatePEM, to: path) }
        return min(server, peer, client) - Self.marginSeconds
    }

    /// The common name of members' certificates. It decides nothing.
    static let memberName = "Martlet member"
}
