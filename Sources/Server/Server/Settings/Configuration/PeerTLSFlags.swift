/// The settings of the `--peer-*` flags for TLS between members. Source: docs/internals/etcd-behaviour.md, sections 6
/// and 8.
package struct PeerTLSFlags: Sendable {
    /// The certificate for incoming connections. Outgoing ones use it too, unless they have their own.
    package var certificateFile = ""
    package var keyFile = ""
    package var clientCertificateFile = ""
    package var clientKeyFile = ""
    package var trustedCAFile = ""
    package var clientCertificateAuth = false
    package var revocationListFile = ""
    /// Uses a self-signed certificate. Members do not verify each other.
    package var isAutomatic = false
    package var allowedCommonNames: [String] = []
    package var allowedHostnames: [String] = []
    package var skipsClientSANVerification = false

    package init() {}

    /// - Parameter isNeeded: true if any peer URL uses https.
    func validate(isNeeded: Bool) throws(ConfigurationError) {
        if certificateFile.isEmpty != keyFile.isEmpty {
            throw ConfigurationError("--peer-cert-file and --peer-key-file go together: one of them is missing")
        }
        if clientCertificateFile.isEmpty != clientKeyFile.isEmpty {
            throw ConfigurationError(
                "--peer-client-cert-file and --peer-client-key-file go together: one of them is missing")
        }
        if isNeeded, certificateFile.isEmpty, !isAutomatic {
            throw ConfigurationError("an https peer URL needs --peer-cert-file and --peer-key-file, or --peer-auto-tls")
        }
        if clientCertificateAuth, trustedCAFile.isEmpty {
            throw ConfigurationError("--peer-client-cert-auth needs --peer-trusted-ca-file")
        }
        if !allowedCommonNames.isEmpty, !allowedHostnames.isEmpty {
            throw ConfigurationError("--peer-cert-allowed-cn and --peer-cert-allowed-hostname are mutually exclusive")
        }
    }
}
