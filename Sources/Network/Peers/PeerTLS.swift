import MartletIOInterfaces
import MartletSystemIO
package import MartletTransport
package import MartletTransportSecurity

/// The `--peer-*` options of TLS, with etcd's meaning. Source: docs/internals/etcd-behaviour.md, sections 6 and 8.
package struct PeerTLS: Sendable, Equatable {
    /// `--peer-cert-file` and `--peer-key-file`: the certificate that this member presents, as server and as client.
    package var certificateFile: String?
    package var keyFile: String?
    /// `--peer-client-cert-file` and `--peer-client-key-file`: a separate certificate for outgoing connections.
    package var clientCertificateFile: String?
    package var clientKeyFile: String?
    /// `--peer-trusted-ca-file`: the CAs for the certificates of other members. If set, clients must present a
    /// certificate, as in etcd.
    package var trustedCAFile: String?
    /// `--peer-client-cert-auth`.
    package var requiresClientCertificate = false
    /// `--peer-cert-allowed-cn` and `--peer-cert-allowed-hostname`: the peer's certificate must have one of these
    /// names. Only one of the lists may be set.
    package var allowedCommonNames: [String] = []
    package var allowedHostnames: [String] = []
    /// `--peer-crl-file`.
    package var revocationListFile: String?
    /// `--peer-skip-client-san-verification`: does not check that a client's certificate is valid for its address.
    package var skipsClientSANVerification = false
    /// `--peer-auto-tls`: does not verify the certificates of other members.
    package var isAutomatic = false
    /// True if members are admitted by their keys (`PeerNetwork.setKeys`). A caller without a certificate may then
    /// connect, and call only `Join` and `Meet`.
    package var admitsByKey = false
    /// The certificates of dialled members must be valid for this name; nil for the host of their URL.
    package var serverName: String?
    package var cipherSuites: [String] = []
    package var minimumVersion = TLSVersion.tls12
    package var maximumVersion: TLSVersion?

    package init() {}

    /// Returns the settings for `--peer-auto-tls`: a self-signed certificate for the hosts of `listenURLs`, stored in
    /// `<dataDirectory>/fixtures/peer` and created when missing or expired. Throws `configuration`.
    package static func automatic(
        dataDirectory: String, listenURLs: [ServerURL], validityYears: Int
    ) throws(PeerError) -> PeerTLS {
        do {
            let directory = dataDirectory + "/fixtures"
            try SystemFileSystem().createDirectory(directory)
            let files = try SelfSigned.ensure(
                directory: directory + "/peer", hosts: listenURLs.compactMap(\.host).filter { !$0.isEmpty },
                validityYears: validityYears)

            var tls = PeerTLS()
            tls.certificateFile = files.certificateFile
            tls.keyFile = files.keyFile
            tls.isAutomatic = true
            return tls
        } catch { throw PeerError(.configuration, "--peer-auto-tls: \(error)") }
    }

    /// The TLS configuration for accepted connections; nil without a certificate.
    var server: TLSConfiguration? {
        guard let certificateFile, let keyFile else { return nil }

        var server = TLSConfiguration.server(
            certificateFile: certificateFile, keyFile: keyFile, trustedCAFile: isAutomatic ? nil : trustedCAFile)
        if requiresClientCertificate, !isAutomatic { server.verification = .requireClientCertificate }
        if admitsByKey { server.verification = .optionalClientCertificate }
        server.applicationProtocols = ["h2"]
        restrict(&server)

        // `ClientCertificateCheck` checks the names after the handshake, so that the client can be told the reason of a
        // refusal.
        server.allowedCommonNames = []
        server.allowedHostnames = []
        return server
    }

    /// The TLS configuration for dialled connections.
    var client: TLSConfiguration {
        var client = TLSConfiguration.client(
            trustedCAFile: trustedCAFile, certificateFile: clientCertificateFile ?? certificateFile,
            keyFile: clientKeyFile ?? keyFile)
        client.applicationProtocols = ["h2"]
        client.insecureSkipVerify = isAutomatic
        restrict(&client)
        return client
    }

    private func restrict(_ configuration: inout TLSConfiguration) {
        configuration.minimumVersion = minimumVersion
        configuration.maximumVersion = maximumVersion
        configuration.cipherSuites = cipherSuites
        configuration.revocationListFile = revocationListFile
        configuration.allowedCommonNames = allowedCommonNames
        configuration.allowedHostnames = allowedHostnames
    }
}
