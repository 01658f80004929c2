import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity

/// The settings of a member whose cluster has a CA of its own.
extension ServerConfiguration {
    /// Fills in the TLS settings if `--cluster-init` or `--join` is given, or was at an earlier start. `ManagedStart`
    /// makes the files later.
    ///
    /// - Parameter given: the names of the settings that the operator has given.
    mutating func adoptOwnAuthority(in directory: String, given: Set<String>) throws(ConfigurationError) {
        var files = MemberPKI(dataDirectory: directory)
        hasGivenPeerURLs = given.contains("initial-advertise-peer-urls")

        // A container that has neither data nor a token is accepted here. `ContainerStart` later logs advice, and
        // waits.
        let isContainer: Bool = storeOnly != nil && !Self.isOfSetUpHost(directory)
        guard createsAuthority || joinToken != nil || files.isEnrolled || isContainer else {
            if !certificateHosts.isEmpty { notes.append("--tls-san has no effect without --cluster-init or --join") }
            return try refuseLostFiles(in: directory)
        }

        let cause: String =
            if createsAuthority {
                "--cluster-init"
            } else if joinToken != nil {
                "--join"
            } else {
                files.folder
            }
        try refuseConflicts(with: cause)

        // The default URLs change from http to https.
        func secure(_ flag: String, _ urls: inout [ServerURL]) {
            if !given.contains(flag) {
                urls = urls.compactMap { try? ServerURL("https" + $0.description.dropFirst(4)) }
            }
        }
        secure("listen-client-urls", &listenClientURLs)
        secure("advertise-client-urls", &advertiseClientURLs)
        secure("listen-peer-urls", &listenPeerURLs)
        secure("initial-advertise-peer-urls", &initialAdvertisePeerURLs)

        if let url = (listenPeerURLs + initialAdvertisePeerURLs).first(where: { $0.scheme != .https }) {
            throw ConfigurationError("with \(cause), peer URLs must begin with https://, and \(url) does not")
        }
        if let url = initialAdvertisePeerURLs.first(where: { MemberPKI.hosts(of: [$0]).isEmpty }) {
            throw ConfigurationError("--initial-advertise-peer-urls must name this machine, and \(url) does not")
        }
        if initialAdvertisePeerURLs.isEmpty { throw ConfigurationError("--initial-advertise-peer-urls is empty") }

        if !initialCluster.isEmpty { notes.append("--initial-cluster has no effect with \(cause)") }
        initialCluster = ""
        initialClusterState = .new

        certificateFile = files.serverCertificate
        keyFile = files.key
        trustedCAFile = files.root
        clientCertificateAuth = true

        peerTLS.certificateFile = files.peerCertificate
        peerTLS.keyFile = files.key
        peerTLS.trustedCAFile = files.peerRoot
        peerTLS.clientCertificateAuth = true

        files.hasOwnPeerURLs = createsAuthority || hasGivenPeerURLs
        pki = files
    }

    /// The URLs of each member, for `PeerNetwork.setMembers`.
    func peerURLs(
        of members: [ClusterMember], own id: MemberID, listed: [ClusterMember] = []
    ) -> [(id: MemberID, peerURLs: [String])] {
        let guesses = guessedPeerURLs(own: id, among: members)
        return members.map { member in
            (member.id, peerURLs(of: member, listed: listed, guesses: member.id == id ? [] : guesses))
        }
    }

    /// The URLs at which a member is dialled: the recorded ones, those of `--moved-members`, those that other members
    /// have listed for it, and the guesses.
    func peerURLs(of member: ClusterMember, listed: [ClusterMember], guesses: [String]) -> [String] {
        let moved = (movedMembers?.urls(of: member.name) ?? []).map(\.description)
        var seen: Set<String> = []
        return (member.peerURLs + moved + listed.filter { $0.id == member.id }.flatMap(\.peerURLs) + guesses)
            .filter { seen.insert($0).inserted }
    }

    /// Returns the URLs at which the other members may be after a router has reassigned addresses. A member that has
    /// moved tries its own old URLs. A member whose host has received another member's address tries the URLs of all
    /// members. A wrong guess is harmless, because the key identifies the member that responds.
    func guessedPeerURLs(own id: MemberID, among members: [ClusterMember]) -> [String] {
        guard pki != nil, let own = members.first(where: { $0.id == id }) else { return [] }

        let isHere: (String) -> Bool = { (try? ServerURL($0))?.isForeign == false }
        let recorded: [String] = members.flatMap(\.peerURLs)
        if !own.peerURLs.contains(where: isHere), recorded.contains(where: isHere) {
            return recorded.filter { !isHere($0) }
        }
        return hasGivenPeerURLs ? own.peerURLs.filter { !AddressChange.isAmong(givenPeerURLs, $0) } : []
    }

    /// The peer URLs that the operator has given, in the form in which the cluster records them; empty for the default.
    var givenPeerURLs: [String] { hasGivenPeerURLs ? initialAdvertisePeerURLs.map(\.description).sorted() : [] }

    /// Returns whether this is the data directory of a host that `martletctl setup` has configured.
    static func isOfSetUpHost(_ directory: String) -> Bool {
        directory == "/var/lib/martlet" && MemberPKI.exists("/etc/martlet/host.conf")
    }

    /// Throws if the URLs use https but no flag names a certificate. That is how a member with join tokens looks when
    /// its disk is empty, so the usual advice to add certificate flags could be wrong.
    private func refuseLostFiles(in directory: String) throws(ConfigurationError) {
        guard let url = listenClientURLs.first(where: \.isSecure), listenPeerURLs.contains(where: \.isSecure),
            certificateFile.isEmpty, keyFile.isEmpty, !autoTLS, peerTLS.certificateFile.isEmpty, !peerTLS.isAutomatic
        else { return }

        if Self.isOfSetUpHost(directory) {
            throw ConfigurationError(
                "\(directory) has lost member/pki: mount its disk. If the disk is lost, run `martletctl invite "
                    + "--replace \(name)` at another member and its command here, or without one `martletctl restore`")
        }
        throw ConfigurationError(
            "an https client URL (\(url)) needs --cert-file and --key-file, or --auto-tls, or --cluster-init for a new "
                + "cluster. If this is a member of a cluster with join tokens, \(directory) has lost member/pki: mount "
                + "its disk. If the disk is lost, start with an empty directory, --join and the token that `martletctl "
                + "member replace \(name)` prints at another member, or restore a backup")
    }

    private func refuseConflicts(with cause: String) throws(ConfigurationError) {
        let conflicts: [(String, Bool)] = [
            ("--join", createsAuthority && joinToken != nil),
            ("--dry-run", isDryRun && (createsAuthority || joinToken != nil)),
            ("--cert-file", !certificateFile.isEmpty), ("--key-file", !keyFile.isEmpty),
            ("--trusted-ca-file", !trustedCAFile.isEmpty), ("--auto-tls", autoTLS),
            ("--peer-cert-file", !peerTLS.certificateFile.isEmpty), ("--peer-key-file", !peerTLS.keyFile.isEmpty),
            ("--peer-client-cert-file", !peerTLS.clientCertificateFile.isEmpty),
            ("--peer-trusted-ca-file", !peerTLS.trustedCAFile.isEmpty), ("--peer-auto-tls", peerTLS.isAutomatic),
            ("--peer-cert-allowed-cn", !peerTLS.allowedCommonNames.isEmpty),
            ("--peer-cert-allowed-hostname", !peerTLS.allowedHostnames.isEmpty),
            ("--discovery-srv", !discovery.domain.isEmpty), ("--discovery-token", !discovery.token.isEmpty),
            ("an --initial-cluster of several", ((try? InitialCluster(parsing: initialCluster))?.names.count ?? 0) > 1),
        ]

        guard let flag = conflicts.first(where: \.1)?.0 else { return }
        throw ConfigurationError(
            "\(cause) cannot be combined with \(flag): such a cluster issues its own certificates, one member creates "
                + "it, and the others join it with tokens")
    }
}

extension Flag {
    static let certificateHosts = custom(
        "tls-san", "HOST,...",
        "more host names and addresses for this member's certificate, with --cluster-init or --join"
    ) { (configuration, text) throws(ConfigurationError) in
        let hosts = text.split(separator: ",").map(\.trimmed)
        do throws(TLSError) { try CertificateRequest.check(hosts: hosts) } catch {
            throw ConfigurationError(error.message)
        }
        // As in k3s, the flag may be repeated.
        configuration.certificateHosts += hosts
    }

    static let movedMembers = custom(
        "moved-members", "NAME=URL,...", "where to reach other members whose recorded peer URLs are out of date"
    ) { (configuration, text) throws(ConfigurationError) in
        configuration.movedMembers = try? InitialCluster(parsing: text)
        guard configuration.movedMembers != nil || text.isEmpty else {
            throw ConfigurationError("write each member's name and peer URL, such as store-1=https://10.0.0.2:2380")
        }
    }
}
