import CMartletOpenSSL

/// An immutable SSL_CTX with everything loaded and checked: certificate, key, CAs, revoked serial numbers and options.
///
/// Each connection keeps the context with which it began. `@unchecked Sendable`: nothing changes after `init`. OpenSSL
/// counts references to an SSL_CTX atomically, and locks its own caches.
package final class TLSContext: @unchecked Sendable {
    package let configuration: TLSConfiguration
    /// This side's certificate; nil for a client without one.
    package let certificate: PeerCertificate?
    let pointer: OpaquePointer
    let policy: PeerPolicy
    /// The ALPN protocols in TLS wire format: each name is preceded by its length.
    let protocolList: [UInt8]
    private let protocolMemory: UnsafeMutablePointer<ProtocolList>

    /// The argument of OpenSSL's ALPN callback. Its memory lives as long as the context.
    struct ProtocolList {
        var names: [[UInt8]]
    }

    /// Loads all files of `configuration`. Throws `configuration`, `file`, `certificate`, `key` or `library`.
    package init(_ configuration: TLSConfiguration) throws(TLSError) {
        try configuration.validate()

        let isServer = configuration.role == .server
        guard let pointer = SSL_CTX_new(isServer ? TLS_server_method() : TLS_client_method()) else {
            throw .fromLibrary(.library, "cannot create a TLS context")
        }

        do throws(TLSError) {
            try Self.setOptions(pointer, configuration)
            certificate = try Self.loadIdentity(pointer, configuration)
            try Self.loadAuthorities(pointer, configuration)
            policy = PeerPolicy(
                expectedHost: configuration.serverName, allowedHostnames: configuration.allowedHostnames,
                allowedCommonNames: configuration.allowedCommonNames,
                revokedSerials: try Self.loadRevoked(configuration.revocationListFile))
        } catch {
            SSL_CTX_free(pointer)
            throw error
        }

        self.pointer = pointer
        self.configuration = configuration

        let names = configuration.applicationProtocols.map { Array($0.utf8) }
        protocolList = names.flatMap { [UInt8($0.count)] + $0 }
        protocolMemory = .allocate(capacity: 1)
        protocolMemory.initialize(to: ProtocolList(names: names))
        if isServer, !names.isEmpty {
            SSL_CTX_set_alpn_select_cb(pointer, Self.selectProtocol, protocolMemory)
        }
    }

    deinit {
        SSL_CTX_free(pointer)
        protocolMemory.deinitialize(count: 1)
        protocolMemory.deallocate()
    }

    private static func setOptions(_ context: OpaquePointer, _ configuration: TLSConfiguration) throws(TLSError) {
        let suites = try CipherSuites(goNames: configuration.cipherSuites)
        // If only suites of TLS 1.3 are named, TLS 1.2 has none left and is not offered.
        let minimum = suites.tls12 == nil ? .tls13 : configuration.minimumVersion
        let maximum = configuration.maximumVersion ?? .tls13
        guard martlet_ctx_set_versions(context, minimum.number, maximum.number) == 1 else {
            throw .fromLibrary(.configuration, "this OpenSSL refuses the TLS versions")
        }

        if let list = suites.tls12, SSL_CTX_set_cipher_list(context, list) != 1 {
            throw .fromLibrary(.configuration, "this OpenSSL refuses the cipher suites \(list)")
        }
        if SSL_CTX_set_ciphersuites(context, suites.tls13) != 1 {
            throw .fromLibrary(.configuration, "this OpenSSL refuses the cipher suites \(suites.tls13)")
        }

        martlet_ctx_set_defaults(context)
        // Level 1 has Go's limits: RSA keys from 1024 bits on, and no signatures with SHA-1. Distributions set others.
        SSL_CTX_set_security_level(context, 1)

        var mode = SSL_VERIFY_NONE
        if configuration.verifiesPeer { mode = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT }
        if configuration.verification == .optionalClientCertificate { mode |= SSL_VERIFY_PEER }
        SSL_CTX_set_verify(context, mode, PeerVerifier.callback)

        if let parameters = SSL_CTX_get0_param(context) {
            // As in Go, the CA file may have an intermediate CA. Its own issuer is then not needed.
            X509_VERIFY_PARAM_set_flags(parameters, UInt(X509_V_FLAG_PARTIAL_CHAIN))
            // As in Go, a CA's name constraints do not apply to a common name that looks like a host name.
            X509_VERIFY_PARAM_set_hostflags(parameters, UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT))
        }
    }

    /// Selects the first configured protocol that the client offers, too.
    private static let selectProtocol:
        @convention(c) (
            OpaquePointer?, UnsafeMutablePointer<UnsafePointer<UInt8>?>?, UnsafeMutablePointer<UInt8>?,
            UnsafePointer<UInt8>?, UInt32, UnsafeMutableRawPointer?
        ) -> Int32 = { _, chosen, chosenCount, offered, offeredCount, argument in
            guard let argument, let offered, let chosen, let chosenCount else { return SSL_TLSEXT_ERR_ALERT_FATAL }
            let ours = argument.assumingMemoryBound(to: ProtocolList.self).pointee.names
            let theirs = UnsafeBufferPointer(start: offered, count: Int(offeredCount))

            for name in ours {
                var index = 0
                while index < theirs.count {
                    let start = index + 1
                    let end = start + Int(theirs[index])
                    if end > theirs.count { return SSL_TLSEXT_ERR_ALERT_FATAL }
                    if theirs[start..<end].elementsEqual(name) {
                        chosen.pointee = offered + start
                        chosenCount.pointee = UInt8(end - start)
                        return SSL_TLSEXT_ERR_OK
                    }
                    index = end
                }
            }
            return SSL_TLSEXT_ERR_ALERT_FATAL
        }
}
