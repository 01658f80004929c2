import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity

/// Runs the first steps of `StartPlan` for a member whose cluster has join tokens: it creates the CA or joins the
/// cluster, and renews the certificates. It decides nothing. Owner: the task that starts the member.
struct ManagedStart {
    private let given: ServerConfiguration
    private let logger: Logger
    private let renewal: CertificateRenewal
    private var pki: MemberPKI
    private var facts = AuthorityFacts()

    /// Returns the settings with which the member starts. The caller holds the lock of the data directory.
    static func prepare(_ given: ServerConfiguration, logger: Logger) async throws -> ServerConfiguration {
        guard let pki = given.pki else { return given }

        try AddressCheck.run(given)
        for step in try given.directory.settle() { logger.warning("\(step)") }
        if given.isInContainer {
            let container = ContainerStart(configuration: given, logger: logger)
            container.publishEndpoint()
            try await container.makeRoomForNewCode()
        }

        var start = ManagedStart(given, pki, logger)
        return try await start.run()
    }

    private init(_ given: ServerConfiguration, _ pki: MemberPKI, _ logger: Logger) {
        self.given = given
        self.pki = pki
        self.logger = logger
        renewal = CertificateRenewal(given, pki: pki, logger: logger)
    }

    private mutating func run() async throws -> ServerConfiguration {
        for _ in 0..<MemberStart.stepsMax {
            try inspect()
            switch StartPlan.next(facts) {
            case .makeKey: try makeKey()
            case .makeAuthority: try makeAuthority()
            case .showToken(let isPatient): try await showToken(isPatient: isPatient)
            case .renewCertificates: facts.certificates = try renewal.prepare()
            case .proceed: return try proceed()
            case .refuse(let refusal): throw StartError(refusal, given.remedies)
            }
        }
        throw StartError(StartRefusal(.noProgress, member: nil).text(given.remedies))
    }

    // MARK: Facts

    private mutating func inspect() throws {
        facts.name = given.name
        facts.forces = given.forceNewCluster
        facts.content =
            switch try given.directory.content() {
            case .nothing: .nothing
            case .martlet, .earlierMartlet: .martlet
            case .etcd: .etcd
            }

        facts.keyFault = nil
        do throws(TLSError) { _ = try KeyFile.publicKey(pki.key) } catch { facts.keyFault = error.message }
        facts.hasCertificate = MemberPKI.exists(pki.peerCertificate)
        facts.isAddressCertified =
            (try? PeerCertificate(file: pki.peerCertificate))?.names(all: renewal.peerHosts) == true
        facts.hasAuthorityKey = MemberPKI.exists(pki.authorityKey)

        facts.peers = pki.peersState
        facts.administratorDirectory = administratorDirectory
        facts.token = try token

        // An enrolled member's store is opened later, by code that can repair it.
        let stored: StoredMembers? = facts.isEnrolled ? nil : StoredMembers(given.directory)
        facts.stored = stored.map { Membership(clusterID: 0, memberID: $0.ownID, members: $0.all) }
    }

    private var administratorDirectory: AuthorityFacts.AdministratorDirectory {
        let paths: [String] = [pki.administratorRoot, pki.administratorKey, pki.administratorCertificate]
        guard paths.contains(where: MemberPKI.exists) else { return .empty }
        return (try? PeerCertificate(file: pki.administratorRoot))?.commonName == MemberPKI.rootName ? .own : .foreign
    }

    private var token: AuthorityFacts.Token {
        get throws {
            guard let token = given.joinToken else { return .absent }
            // A damaged root proves nothing about the token.
            guard pki.isEnrolled, let own = try? PeerCertificate(file: pki.peerRoot), own.isSigned(by: own) else {
                return .given
            }
            return try own.publicKey == PeerCertificate(pem: token.rootPEM).publicKey ? .given : .ofOtherAuthority
        }
    }

    // MARK: Steps

    private func makeKey() throws {
        try SystemFileSystem().createDirectoryAndParents(pki.folder)
        _ = try pki.renewKeyIfDamaged(pki.key, logger)
        try SystemFileSystem().syncDirectory(pki.folder)
    }

    private mutating func makeAuthority() throws {
        try KeyFile.ensure(pki.authorityKey)
        pki.isNew = true

        let isEmpty: Bool = facts.content == .nothing
        logger.log(
            level: isEmpty ? .info : .warning,
            isEmpty
                ? "created a new CA"
                : "created a new CA for existing data: earlier certificates and tokens are not valid",
            metadata: ["administrator-files": "\(pki.administratorDirectory)"])
    }

    private mutating func showToken(isPatient: Bool) async throws {
        guard let token = given.joinToken else { invariantFailed("the plan shows a token that was not given") }
        let joining = Joining(token: token, configuration: given, renewal: renewal, logger: logger)
        facts.answer = try await joining.run(isPatient: isPatient)

        switch (facts.answer, facts.content) {
        case (.unanswered(let text), .nothing):
            logger.warning("cannot join, so starting as the member from before", metadata: ["error": "\(text)"])
        case (.unanswered(let text), _), (.refused(let text), .martlet):
            logger.warning("cannot get certificates for the new address", metadata: ["error": "\(text)"])
        default: break
        }
    }

    private mutating func proceed() throws -> ServerConfiguration {
        renewal.start()
        pki.keyDigest = try KeyFile.publicKey(pki.key).withUnsafeBytes(Digest.sha256)
        var configuration: ServerConfiguration = given
        configuration.pki = pki

        let own: [String] = given.initialAdvertisePeerURLs.map(\.description)
        let others: [String] = pki.peers.split(separator: ",").map(String.init).filter { !own.contains($0) }
        if facts.peers == .known, !others.isEmpty {
            // These settings take effect only if the store is empty. They make the member join its former peers.
            let parts: [String] = own.map { "\(given.name)=\($0)" } + others.map { "\(given.name)-peer=\($0)" }
            configuration.initialCluster = parts.joined(separator: ",")
            configuration.initialClusterState = .existing
        }
        return configuration
    }
}
