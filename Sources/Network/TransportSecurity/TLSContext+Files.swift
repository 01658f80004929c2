import CMartletOpenSSL

/// Loads the files of a context. Each function reads a file only once, so that the file cannot change between its check
/// and its use.
extension TLSContext {
    /// Loads the certificate, its chain and the key, and checks that they belong together. Returns nil if none are
    /// configured.
    static func loadIdentity(
        _ context: OpaquePointer, _ configuration: TLSConfiguration
    ) throws(TLSError) -> PeerCertificate? {
        guard let certificateFile = configuration.certificateFile, let keyFile = configuration.keyFile else {
            return nil
        }

        let chain = try certificates(inFile: certificateFile)
        defer { chain.forEach { X509_free($0) } }
        if SSL_CTX_use_certificate(context, chain[0]) != 1 {
            throw .fromLibrary(.certificate, "\(certificateFile) cannot be used")
        }

        for authority in chain.dropFirst() {
            X509_up_ref(authority)
            if martlet_ctx_add_chain_certificate(context, authority) != 1 {
                X509_free(authority)
                throw .fromLibrary(.certificate, "\(certificateFile): a certificate of the chain cannot be used")
            }
        }

        let key = try privateKey(inFile: keyFile)
        defer { EVP_PKEY_free(key) }
        if X509_check_private_key(chain[0], key) != 1 {
            ERR_clear_error()
            throw TLSError(.key, "the key in \(keyFile) does not belong to the certificate in \(certificateFile)")
        }
        if SSL_CTX_use_PrivateKey(context, key) != 1 { throw .fromLibrary(.key, "\(keyFile) cannot be used") }

        return try PeerCertificate(chain[0])
    }

    /// Loads the CAs that may sign the peer's certificate. A client without a CA file uses the system's CAs.
    static func loadAuthorities(_ context: OpaquePointer, _ configuration: TLSConfiguration) throws(TLSError) {
        guard let file = configuration.trustedCAFile else {
            let needsSystemCAs = configuration.role == .client && configuration.verifiesPeer
            if needsSystemCAs, SSL_CTX_set_default_verify_paths(context) != 1 {
                throw .fromLibrary(.certificate, "the system's CA certificates cannot be loaded")
            }
            return
        }

        let authorities = try certificates(inFile: file)
        defer { authorities.forEach { X509_free($0) } }
        for authority in authorities {
            if X509_STORE_add_cert(SSL_CTX_get_cert_store(context), authority) != 1 {
                throw .fromLibrary(.certificate, "\(file): a certificate cannot be trusted")
            }
            if configuration.role == .server, martlet_ctx_add_client_ca(context, authority) != 1 {
                throw .fromLibrary(.certificate, "\(file): a certificate cannot be announced to clients")
            }
        }
    }

    /// Loads the revoked serial numbers of all lists in a PEM file, or of the one list in a DER file.
    static func loadRevoked(_ file: String?) throws(TLSError) -> Set<[UInt8]> {
        guard let file else { return [] }
        let content = try SecretFile.read(file)

        let lists = try SecretFile.withBIO(content) { (bio) throws(TLSError) -> [OpaquePointer] in
            var lists: [OpaquePointer] = []
            while let list = PEM_read_bio_X509_CRL(bio, nil, refusePassword, nil) { lists.append(list) }
            if lists.isEmpty || !isEndOfPEM() {
                lists.forEach { X509_CRL_free($0) }
                return []
            }
            return lists
        }
        ERR_clear_error()
        if !lists.isEmpty {
            defer { lists.forEach { X509_CRL_free($0) } }
            return lists.reduce(into: []) { $0.formUnion(serials(of: $1)) }
        }

        // The file is not valid PEM, so try DER.
        let single = try SecretFile.withBIO(content) { (bio) throws(TLSError) -> OpaquePointer? in
            d2i_X509_CRL_bio(bio, nil)
        }
        guard let single else { throw .fromLibrary(.certificate, "\(file) contains no readable revocation list") }
        defer { X509_CRL_free(single) }
        return serials(of: single)
    }

    private static func serials(of list: OpaquePointer) -> Set<[UInt8]> {
        var serials: Set<[UInt8]> = []
        for index in 0..<max(0, martlet_crl_count(list)) {
            guard let number = martlet_crl_serial(list, index) else { continue }
            serials.insert(PeerCertificate.bytes(of: number))
        }
        return serials
    }

    /// Reads all certificates of a PEM file, at least one. The caller frees them.
    static func certificates(inFile file: String) throws(TLSError) -> [OpaquePointer] {
        let content = try SecretFile.read(file)
        return try SecretFile.withBIO(content) { (bio) throws(TLSError) -> [OpaquePointer] in
            ERR_clear_error()
            var found: [OpaquePointer] = []
            while let certificate = PEM_read_bio_X509(bio, nil, refusePassword, nil) { found.append(certificate) }
            if isEndOfPEM(), !found.isEmpty {
                ERR_clear_error()
                return found
            }

            found.forEach { X509_free($0) }
            throw FileForm.refusal(of: content, in: file, wanted: .certificate)
        }
    }

    /// Reads the private key of a PEM file. The caller frees it.
    static func privateKey(inFile file: String) throws(TLSError) -> OpaquePointer {
        let content = try SecretFile.read(file)
        return try SecretFile.withBIO(content) { (bio) throws(TLSError) -> OpaquePointer in
            ERR_clear_error()
            guard let key = PEM_read_bio_PrivateKey(bio, nil, refusePassword, nil) else {
                throw FileForm.refusal(of: content, in: file, wanted: .key)
            }
            ERR_clear_error()
            return key
        }
    }

    /// Returns whether the last read of a PEM file stopped at the end of the file, and not at a damaged block.
    private static func isEndOfPEM() -> Bool {
        let error = ERR_peek_last_error()
        return martlet_error_library(error) == ERR_LIB_PEM && martlet_error_reason(error) == PEM_R_NO_START_LINE
    }

    /// Refuses to ask for a password. Without a callback, OpenSSL would ask on the terminal and wait.
    private static let refusePassword:
        @convention(c) (UnsafeMutablePointer<CChar>?, Int32, Int32, UnsafeMutableRawPointer?) -> Int32 = {
            _, _, _, _ in -1
        }
}
