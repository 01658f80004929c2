import Transport

/// The settings of a member whose cluster has a CA of its own.
extension ServerConfiguration {
    /// Fills in the TLS settings if `--cluster-init` or `--join` is given, or was at an earlier start. `ManagedStart`
    /// makes the files later.
    ///
    /// - Parameter given: the names of the settings that the operator has given.
    mutating func adoptOwnAuthority(in directory: String, given: Set<String>) throws(ConfigurationError) {
        var files = MemberPKI(dataDirectory: directory)
        guard foundsAuthority || joinToken != nil || files.isEnrolled else { return }
        let cause = foundsAuthority ? "--cluster-init" : joinToken != nil ? "--join" : files.folder
        try refuseConflicts(with: cause)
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
        (initialCluster, initialClusterState) = ("", .new)
        (certificateFile, keyFile, trustedCAFile) = (files.serverCertificate, files.key, files.root)
        clientCertificateAuth = true
        (peerTLS.certificateFile, peerTLS.keyFile) = (files.peerCertificate, files.key)
        (peerTLS.trustedCAFile, peerTLS.clientCertificateAuth) = (files.peerRoot, true)
        files.hasOwnPeerURLs = foundsAuthority || given.contains("initial-advertise-peer-urls")
        pki = files
    }

    private func refuseConflicts(with cause: String) throws(ConfigurationError) {
        let conflicts: [(String, Bool)] = [
            ("--join", foundsAuthority && joinToken != nil),
            ("--dry-run", isDryRun && (foundsAuthority || joinToken != nil)),
            ("--cert-file", !certificateFile.isEmpty), ("--key-file", !keyFile.isEmpty),
            ("--trusted-ca-file", !trustedCAFile.isEmpty), ("--auto-tls", autoTLS),
            ("--peer-cert-file", !peerTLS.certificateFile.isEmpty), ("--peer-key-file", !peerTLS.keyFile.isEmpty),
            ("--peer-client-cert-file", !peerTLS.clientCertificateFile.isEmpty),
            ("--peer-trusted-ca-file", !peerTLS.trustedCAFile.isEmpty), ("--peer-auto-tls", peerTLS.isAutomatic),
            ("--peer-cert-allowed-cn", !peerTLS.allowedCommonNames.isEmpty),
            ("--peer-cert-allowed-hostname", !peerTLS.allowedHostnames.isEmpty),
            ("--discovery-srv", !discovery.domain.isEmpty), ("--discovery-token", !discovery.token.isEmpty),
            ("an --initial-cluster of several", (try? InitialCluster(parsing: initialCluster))?.names.count ?? 0 > 1),
        ]
        guard let flag = conflicts.first(where: \.1)?.0 else { return }
        throw ConfigurationError(
            "\(cause) cannot be combined with \(flag): such a cluster makes its own certificates, one member founds it, "
                + "and the others join it with tokens")
    }
}
