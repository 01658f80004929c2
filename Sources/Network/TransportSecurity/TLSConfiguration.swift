import CMartletOpenSSL

/// A version of TLS. Versions before 1.2 are never used.
package enum TLSVersion: String, Sendable, Equatable, Comparable, CaseIterable {
    case tls12 = "TLS1.2"
    case tls13 = "TLS1.3"

    package static func < (left: TLSVersion, right: TLSVersion) -> Bool { left.number < right.number }

    /// The number in the protocol and in OpenSSL.
    var number: Int32 { self == .tls12 ? TLS1_2_VERSION : TLS1_3_VERSION }

    init?(number: Int32) {
        guard let version = TLSVersion.allCases.first(where: { $0.number == number }) else { return nil }
        self = version
    }
}

/// The TLS settings of a listener or of a client. A peer with mutual TLS has two configurations, one for each role.
/// Source: docs/internals/etcd-behaviour.md, sections 6 (flags) and 8.
package struct TLSConfiguration: Sendable, Equatable {
    package enum PeerVerification: Sendable, Equatable {
        /// The server does not ask for a client certificate.
        case none
        /// The server refuses clients without a certificate of its CA.
        case requireClientCertificate
        /// The server accepts clients without a certificate, and refuses those with one of another CA.
        case optionalClientCertificate
    }

    package var role: TLSRole
    /// The PEM file with this side's certificate, followed by its intermediate CAs. Required for servers.
    package var certificateFile: String?
    /// PEM file with the unencrypted private key of `certificateFile`.
    package var keyFile: String?
    /// The PEM file with the CAs that may sign the peer's certificate. If it is nil, a client uses the system's CAs.
    package var trustedCAFile: String?
    /// The requirements of a server for client certificates. Ignored by clients, which always verify the server unless
    /// `insecureSkipVerify` is set.
    package var verification: PeerVerification
    package var minimumVersion: TLSVersion = .tls12
    /// The newest TLS version to accept; nil for the newest that OpenSSL has.
    package var maximumVersion: TLSVersion?
    /// Go's names of cipher suites, in order of preference. Empty for the defaults. Suites of TLS 1.3 apply to TLS 1.3
    /// only, and the others to TLS 1.2.
    package var cipherSuites: [String] = []
    /// The ALPN protocols, in order of preference. A peer that offers only other protocols is refused. A peer that does
    /// not use ALPN is accepted.
    package var applicationProtocols: [String] = ["h2", "http/1.1"]
    /// The PEM or DER file with revoked serial numbers. As in etcd, its signature is not checked.
    package var revocationListFile: String?
    /// If not empty, the peer's certificate must be valid for one of these names or addresses.
    package var allowedHostnames: [String] = []
    /// If not empty, the peer's certificate must have one of these common names.
    package var allowedCommonNames: [String] = []
    /// For clients only: the name or address for which the server's certificate must be valid. A name is also sent as
    /// SNI. A `TLSHandler` can override it.
    package var serverName: String?
    /// For clients only: whether to accept any certificate without a check.
    package var insecureSkipVerify: Bool = false

    /// A server configuration. As in etcd, the server requires client certificates if it has a CA file.
    package static func server(
        certificateFile: String, keyFile: String, trustedCAFile: String? = nil
    ) -> TLSConfiguration {
        TLSConfiguration(
            role: .server, certificateFile: certificateFile, keyFile: keyFile, trustedCAFile: trustedCAFile,
            verification: trustedCAFile == nil ? .none : .requireClientCertificate)
    }

    /// A client configuration. The certificate and the key are for servers that ask for them.
    package static func client(
        trustedCAFile: String? = nil, serverName: String? = nil, certificateFile: String? = nil,
        keyFile: String? = nil
    ) -> TLSConfiguration {
        TLSConfiguration(
            role: .client, certificateFile: certificateFile, keyFile: keyFile, trustedCAFile: trustedCAFile,
            verification: .none, serverName: serverName)
    }

    private init(
        role: TLSRole, certificateFile: String?, keyFile: String?, trustedCAFile: String?,
        verification: PeerVerification, serverName: String? = nil
    ) {
        self.role = role
        self.certificateFile = certificateFile
        self.keyFile = keyFile
        self.trustedCAFile = trustedCAFile
        self.verification = verification
        self.serverName = serverName
    }

    /// The files that a context is made from. If one changes, a new context is needed.
    package var files: [String] {
        [certificateFile, keyFile, trustedCAFile, revocationListFile].compactMap { $0 }
    }

    /// True if the peer must have a certificate, which is then verified.
    var verifiesPeer: Bool {
        role == .server ? verification == .requireClientCertificate : !insecureSkipVerify
    }

    /// Checks everything that needs no file. Throws `configuration`, with etcd's text if it has one.
    package func validate() throws(TLSError) {
        if let maximumVersion, maximumVersion < minimumVersion {
            throw TLSError(
                .configuration,
                "min version (\(minimumVersion.rawValue)) is greater than max version (\(maximumVersion.rawValue))")
        }
        if minimumVersion == .tls13, !cipherSuites.isEmpty {
            throw TLSError(.configuration, "cipher suites cannot be configured when only TLS1.3 is enabled")
        }

        if (certificateFile == nil) != (keyFile == nil) {
            let key = keyFile.map { FileForm.isContent($0) ? "(hidden)" : $0 } ?? ""
            throw TLSError(
                .configuration, "KeyFile and CertFile must both be present[key: \(key), cert: \(certificateFile ?? "")]"
            )
        }
        if role == .server, certificateFile == nil {
            throw TLSError(.configuration, "a TLS server needs a certificate file and a key file")
        }
        if role == .server, verification != .none, trustedCAFile == nil {
            throw TLSError(.configuration, "client certificates cannot be verified without a trusted CA file")
        }

        if !allowedHostnames.isEmpty, !allowedCommonNames.isEmpty {
            throw TLSError(
                .configuration,
                "AllowedCN and AllowedHostname are mutually exclusive (cn=\(allowedCommonNames), "
                    + "hostname=\(allowedHostnames))")
        }
        for name in applicationProtocols where name.utf8.isEmpty || name.utf8.count > 255 {
            throw TLSError(.configuration, "ALPN name \"\(name)\" is not 1 to 255 bytes long")
        }

        try Self.check(cipherSuites: cipherSuites)
    }

    /// Throws `configuration` for a cipher suite, by its Go name, that is unknown or missing in this OpenSSL.
    package static func check(cipherSuites: [String]) throws(TLSError) { _ = try CipherSuites(goNames: cipherSuites) }

    /// Returns whether the Go names are valid, and leave no cipher suite for TLS 1.2.
    package static func excludesTLS12(cipherSuites: [String]) -> Bool {
        guard let suites = try? CipherSuites(goNames: cipherSuites) else { return false }
        return suites.tls12 == nil
    }
}
