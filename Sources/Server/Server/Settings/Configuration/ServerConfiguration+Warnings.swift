import MartletBackups
import MartletDiagnosis
import MartletTransport
import MartletTransportSecurity
import NIOCore

/// Combinations of settings that protect less, or do less, than they seem to.
extension ServerConfiguration {
    /// The way in which a client could impersonate a member; nil if there is none. Reads the CA files.
    var peerPortGap: PeerPortGap? {
        // With a CA of the cluster's own, peers are admitted by their keys.
        guard pki == nil, !trustedCAFile.isEmpty, listenClientURLs.contains(where: \.isSecure) else { return nil }

        let needsNoCertificate = listenPeerURLs.contains { !$0.isLocal && !($0.isSecure && verifiesPeers) }
        if needsNoCertificate { return .noCertificate }

        let acceptsAnyName = peerTLS.allowedCommonNames.isEmpty && peerTLS.allowedHostnames.isEmpty
        guard verifiesPeers, listenPeerURLs.contains(where: \.isSecure), acceptsAnyName,
            (try? TLSRehearsal.trusts(peerTLS.trustedCAFile, authoritiesOf: trustedCAFile)) == true
        else { return nil }
        return .sharedAuthority
    }

    /// The warnings for the log. Reads the CA files.
    var warnings: [String] {
        let gap = peerPortGap.map { "the peer port \($0.problem). \($0.remedy) \($0.flags)" }
        return idleFlags + (gap.map { [$0] } ?? [])
    }

    private var verifiesPeers: Bool {
        !peerTLS.trustedCAFile.isEmpty && !(peerTLS.isAutomatic && peerTLS.certificateFile.isEmpty)
    }

    /// Names the flags that are given, but that other settings leave without effect.
    private var idleFlags: [String] {
        var texts: [String] = []
        func idle(_ flags: KeyValuePairs<String, Bool>, if isIdle: Bool, _ reason: String) {
            for (name, isGiven) in flags where isGiven && isIdle { texts.append("--\(name) has no effect\(reason)") }
        }

        if let url = (listenClientURLs + listenClientHTTPURLs).first(where: { !$0.isSecure }) {
            idle(["trusted-ca-file": !trustedCAFile.isEmpty], if: true, " on \(url): its clients need no certificate")
        }
        if let url = listenPeerURLs.first(where: { !$0.isSecure }) {
            idle(["peer-trusted-ca-file": verifiesPeers], if: true, " on \(url): its peers need no certificate")
        }

        idle(
            [
                "client-crl-file": !clientCRLFile.isEmpty, "client-cert-allowed-cn": !clientAllowedCommonNames.isEmpty,
                "client-cert-allowed-hostname": !clientAllowedHostnames.isEmpty,
            ], if: trustedCAFile.isEmpty, ": without --trusted-ca-file, clients need no certificate")
        idle(
            [
                "peer-crl-file": !peerTLS.revocationListFile.isEmpty,
                "peer-cert-allowed-cn": !peerTLS.allowedCommonNames.isEmpty,
                "peer-cert-allowed-hostname": !peerTLS.allowedHostnames.isEmpty,
                "peer-client-cert-auth": peerTLS.clientCertificateAuth,
            ], if: !verifiesPeers, " on the peer port: it needs --peer-trusted-ca-file and --peer-cert-file")

        idle(["auto-tls": autoTLS], if: !certificateFile.isEmpty, ": --cert-file is given")
        idle(
            ["peer-auto-tls": peerTLS.isAutomatic], if: !peerTLS.certificateFile.isEmpty, ": --peer-cert-file is given")

        idle(
            ["log-rotation-config-json": logRotation != LogRotation()], if: !rotatesLog,
            " without --enable-log-rotation")
        idle(
            [
                "backup-interval": backup.intervalSeconds != BackupSettings().intervalSeconds,
                "backup-keep": backup.kept.newest != BackupSettings().kept.newest,
                "backup-keep-daily": backup.kept.daily > 0, "backup-keep-weekly": backup.kept.weekly > 0,
                "backup-s3-endpoint": !backup.location.s3Endpoint.isEmpty,
            ], if: backup.location.address.isEmpty, ": without --backup-to, no backups are made")
        return texts
    }
}

extension ServerURL {
    /// True if only programs on the same machine can connect.
    fileprivate var isLocal: Bool {
        guard let host, host != "localhost", host != "::1" else { return true }
        return host.hasPrefix("127.") && (try? SocketAddress(ipAddress: host, port: 0)) != nil
    }
}
