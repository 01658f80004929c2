import Logging
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity
import NIOCore

/// Issues the certificates of a voter and of the administrator. It reissues a certificate that is damaged, lacks a
/// host, or expires within half a year. TLS reloads the changed files. Owner: the task that starts the member, and then
/// a task of its own.
struct CertificateRenewal: Sendable {
    /// The common name of the members' certificates. It grants no rights.
    static let memberName = "Martlet member"

    /// The wall clock is polled because it can jump, and a timer would not notice that.
    private static let interval = Duration.seconds(2)
    /// The time between two checks of the files.
    private static let checkInterval = TimeAmount.seconds(60)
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
        let others = peerHosts + configuration.certificateHosts + ["localhost", "127.0.0.1", "::1"]
        serverHosts = Set(MemberPKI.hosts(of: urls) + others).sorted()
    }

    /// Issues the certificates that the member can issue itself, and returns whether it can then serve.
    func prepare() throws -> AuthorityFacts.Certificates {
        check()
        // Valid certificates are enough to serve. If the CA's key is damaged, the member fetches it from a peer later.
        guard let file = pki.firstUnusableCertificate(key: try KeyFile.publicKey(pki.key)) else { return .usable }
        guard let fault = pki.faults.current, (try? pki.authority(of: .peer)) != nil else { return .lost(file: file) }
        return .unmade(file: file, fault: fault)
    }

    /// Checks and renews the certificates until the process exits. A learner skips this until it has the CA's key.
    func start() {
        Task {
            var nextRenewal = Int64.min
            var nextCheck = NIODeadline.now()
            var hadKey = false

            while true {
                try? await Task.pause(for: Self.interval)
                let hasKey = MemberPKI.exists(pki.authorityKey)
                let isDue = MemberPKI.now >= nextRenewal || .now() >= nextCheck
                if isDue || hasKey != hadKey || pki.faults.current != nil {
                    nextRenewal = check()
                    nextCheck = .now() + Self.checkInterval
                }
                hadKey = hasKey
            }
        }
    }

    /// Renews the certificates if this member has the CA's key, and records a failure. Returns the time of the next
    /// renewal, in seconds since 1970.
    @discardableResult
    private func check() -> Int64 {
        guard MemberPKI.exists(pki.authorityKey) else { return .max }

        do {
            let nextRenewal = try run()
            pki.faults.set(nil)
            return nextRenewal
        } catch {
            let reason = (error as? TLSError)?.message ?? "\(error)"
            if pki.faults.set(reason) {
                logger.error("cannot renew the certificates", metadata: ["error": "\(reason)"])
            }
            return .max
        }
    }

    /// Writes every certificate that needs it. Returns the time of the next renewal.
    private func run() throws -> Int64 {
        let authority = try pki.authority(of: .server)
        let peerAuthority = try pki.authority(of: .peer)
        let root = try PeerCertificate(pem: authority.certificatePEM)
        let peerRoot = try PeerCertificate(pem: peerAuthority.certificatePEM)

        let key = try KeyFile.publicKey(pki.key)
        let server = try renew(.server, pki.serverCertificate, under: root, hosts: serverHosts, key: key)
        let peer = try renew(.peer, pki.peerCertificate, under: peerRoot, hosts: peerHosts, key: key)

        try SystemFileSystem().createDirectoryAndParents(pki.administratorDirectory)
        let client = try renew(
            .client, pki.administratorCertificate, under: root, hosts: [],
            key: try pki.renewKeyIfDamaged(pki.administratorKey, logger))

        try keep(root, in: pki.root, otherwise: authority.certificatePEM)
        try keep(peerRoot, in: pki.peerRoot, otherwise: peerAuthority.certificatePEM)
        // This file comes last, so that scripts can wait for it.
        try keep(root, in: pki.administratorRoot, otherwise: try SecretFile.read(pki.root))

        return min(server, peer, client) - Self.marginSeconds
    }

    /// Renews one certificate if needed, and returns when the certificate in the file expires. A new certificate has
    /// all hosts of the old one, and does not expire earlier.
    private func renew(
        _ role: MemberPKI.Role, _ path: String, under root: PeerCertificate, hosts: [String], key: [UInt8]
    ) throws -> Int64 {
        let old = MemberPKI.certificate(in: path, signedBy: root)
        if let old, old.publicKey == key, old.names(all: hosts), old.notAfter - Self.marginSeconds > MemberPKI.now {
            return old.notAfter
        }

        // The other members may still dial an earlier host.
        let all = Set(hosts + (old?.dnsNames ?? []) + (old?.addresses ?? [])).sorted()
        let issued = try pki.sign(
            role, name: role == .client ? MemberPKI.administrator : Self.memberName, hosts: all, publicKey: key,
            until: max(pki.memberCertificateEnd, old?.notAfter ?? 0))
        try write(issued.certificatePEM, to: path, wasSound: old != nil)
        logger.info("issued a certificate", metadata: ["file": "\(path)"])
        return issued.certificate.notAfter
    }

    /// Writes `content` unless the file contains a valid root certificate with the name and the key of `root`.
    private func keep(_ root: PeerCertificate, in path: String, otherwise content: [UInt8]) throws {
        guard MemberPKI.certificate(in: path, signedBy: root)?.publicKey != root.publicKey else { return }
        try write(content, to: path, wasSound: false)
    }

    private func write(_ content: [UInt8], to path: String, wasSound: Bool) throws {
        let existed = MemberPKI.exists(path)
        try pki.write(content, to: path)

        guard existed, !wasSound else { return }
        logger.warning("replaced a certificate that is damaged or of another CA", metadata: ["file": "\(path)"])
    }
}
