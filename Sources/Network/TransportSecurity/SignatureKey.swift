import CMartletOpenSSL

/// A key that signs texts and verifies their signatures, as JSON Web Tokens need it. Any thread.
/// Source: RFC 7518, section 3; RFC 8037.
package final class SignatureKey: Sendable {
    package enum Algorithm: String, Sendable, CaseIterable {
        case hs256 = "HS256"
        case hs384 = "HS384"
        case hs512 = "HS512"
        case rs256 = "RS256"
        case rs384 = "RS384"
        case rs512 = "RS512"
        case ps256 = "PS256"
        case ps384 = "PS384"
        case ps512 = "PS512"
        case es256 = "ES256"
        case es384 = "ES384"
        case es512 = "ES512"
        case edDSA = "EdDSA"

        fileprivate enum Family { case hmac, rsa, rsaPSS, ellipticCurve, edwardsCurve }

        fileprivate var family: Family {
            switch self {
            case .hs256, .hs384, .hs512: .hmac
            case .rs256, .rs384, .rs512: .rsa
            case .ps256, .ps384, .ps512: .rsaPSS
            case .es256, .es384, .es512: .ellipticCurve
            case .edDSA: .edwardsCurve
            }
        }

        /// The hash function to sign with; nil if the algorithm has a built-in one.
        fileprivate var digest: OpaquePointer? {
            switch self {
            case .hs256, .rs256, .ps256, .es256: EVP_sha256()
            case .hs384, .rs384, .ps384, .es384: EVP_sha384()
            case .hs512, .rs512, .ps512, .es512: EVP_sha512()
            case .edDSA: nil
            }
        }

        /// The size of the curve; 0 for other keys.
        fileprivate var curveBits: Int32 {
            switch self {
            case .es256: 256
            case .es384: 384
            case .es512: 521
            default: 0
            }
        }
    }

    package let algorithm: Algorithm
    /// False if only a public key was loaded.
    package let canSign: Bool
    // Safe on any thread: OpenSSL counts references atomically, and this class never changes the key.
    private nonisolated(unsafe) let key: OpaquePointer

    /// Reads the keys from PEM files. The secret of an HS algorithm is the whole private file.
    ///
    /// - Parameters:
    ///   - privateKeyFile: empty to verify only.
    ///   - publicKeyFile: may be a certificate. Empty when the private key is given.
    /// - Throws: `key` when no key is given, or it does not suit the algorithm, or the two do not belong together.
    package init(_ algorithm: Algorithm, privateKeyFile: String, publicKeyFile: String) throws(TLSError) {
        self.algorithm = algorithm

        if algorithm.family == .hmac {
            // The message omits the file's name, because people put the secret itself there by mistake.
            guard let secret = privateKeyFile.isEmpty ? [] : try? SecretFile.read(privateKeyFile) else {
                throw TLSError(.file, "priv-key names no file that can be read: the secret belongs in a file")
            }
            if secret.isEmpty { throw TLSError(.key, "missing key data") }
            guard let key = EVP_PKEY_new_raw_private_key(EVP_PKEY_HMAC, nil, secret, secret.count) else {
                throw .fromLibrary(.key, "\(privateKeyFile) cannot be used")
            }
            self.key = key
            canSign = true
            return
        }

        let publicKey = publicKeyFile.isEmpty ? nil : try Self.publicKey(inFile: publicKeyFile)
        canSign = !privateKeyFile.isEmpty
        guard canSign else {
            guard let publicKey else { throw TLSError(.key, "missing key data") }
            key = publicKey
            try check()
            return
        }

        defer { EVP_PKEY_free(publicKey) }
        key = try TLSContext.privateKey(inFile: privateKeyFile)
        try check()
        if let publicKey, EVP_PKEY_eq(publicKey, key) != 1 {
            throw TLSError(.key, "public and private keys don't match")
        }
    }

    deinit { EVP_PKEY_free(key) }

    /// Checks that the type of the key suits the algorithm.
    private func check() throws(TLSError) {
        let kind = EVP_PKEY_get_base_id(key)
        let suits =
            switch algorithm.family {
            case .hmac: true
            case .rsa, .rsaPSS: kind == EVP_PKEY_RSA
            case .ellipticCurve: kind == EVP_PKEY_EC && EVP_PKEY_get_bits(key) == algorithm.curveBits
            case .edwardsCurve: kind == EVP_PKEY_ED25519
            }
        if !suits { throw TLSError(.key, "the key is not one for \(algorithm.rawValue)") }
    }

    /// The public key of a PEM file, or of the certificate in it; the caller frees it.
    private static func publicKey(inFile file: String) throws(TLSError) -> OpaquePointer {
        let content = try SecretFile.read(file)
        let key = try SecretFile.withBIO(content) { (bio) throws(TLSError) -> OpaquePointer? in
            PEM_read_bio_PUBKEY(bio, nil, nil, nil)
        }
        ERR_clear_error()
        if let key { return key }

        let certificates = try TLSContext.certificates(inFile: file)
        defer { certificates.forEach { X509_free($0) } }
        guard let key = X509_get_pubkey(certificates[0]) else {
            throw .fromLibrary(.key, "\(file) contains no readable public key")
        }
        return key
    }

    // MARK: Signatures

    /// The signature of a text. Nil when the key only verifies.
    package func sign(_ text: [UInt8]) -> [UInt8]? {
        guard canSign, let state = EVP_MD_CTX_new() else { return nil }
        defer { EVP_MD_CTX_free(state) }

        // The first call of `EVP_DigestSign` only returns the maximum length of the signature.
        var options: OpaquePointer?
        var count = 0
        guard EVP_DigestSignInit(state, &options, algorithm.digest, nil, key) == 1, set(options, forSigning: true),
            EVP_DigestSign(state, nil, &count, text, text.count) == 1
        else { return failed(nil) }

        var signature = [UInt8](repeating: 0, count: count)
        guard EVP_DigestSign(state, &signature, &count, text, text.count) == 1 else { return failed(nil) }
        signature.removeLast(signature.count - count)
        return algorithm.family == .ellipticCurve ? plain(signature) : signature
    }

    package func verify(_ signature: [UInt8], of text: [UInt8]) -> Bool {
        if algorithm.family == .hmac {
            guard let expected = sign(text), expected.count == signature.count else { return false }
            return CRYPTO_memcmp(expected, signature, expected.count) == 0
        }

        let encoded = algorithm.family == .ellipticCurve ? structured(signature) : signature
        guard let encoded, let state = EVP_MD_CTX_new() else { return false }
        defer { EVP_MD_CTX_free(state) }

        var options: OpaquePointer?
        guard EVP_DigestVerifyInit(state, &options, algorithm.digest, nil, key) == 1, set(options, forSigning: false),
            EVP_DigestVerify(state, encoded, encoded.count, text, text.count) == 1
        else { return failed(false) }
        return true
    }

    /// Empties OpenSSL's queue of errors, so that no later call reports them, and returns `result`.
    private func failed<Result>(_ result: Result) -> Result {
        ERR_clear_error()
        return result
    }

    /// Sets the options for RSA-PSS. Signing uses a salt as long as the digest. As in etcd, verifying accepts any
    /// length.
    private func set(_ options: OpaquePointer?, forSigning: Bool) -> Bool {
        guard algorithm.family == .rsaPSS else { return true }
        let saltLength = forSigning ? RSA_PSS_SALTLEN_DIGEST : RSA_PSS_SALTLEN_AUTO
        return EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) == 1
            && EVP_PKEY_CTX_set_rsa_pss_saltlen(options, saltLength) == 1
    }

    // MARK: Signatures of elliptic curves

    private var numberBytes: Int32 { (algorithm.curveBits + 7) / 8 }

    /// Converts OpenSSL's DER signature to the form of a token: two numbers of fixed length.
    private func plain(_ signature: [UInt8]) -> [UInt8]? {
        signature.withUnsafeBufferPointer { bytes in
            var cursor = bytes.baseAddress
            guard let parsed = d2i_ECDSA_SIG(nil, &cursor, bytes.count) else { return failed(nil) }
            defer { ECDSA_SIG_free(parsed) }

            var numbers = [UInt8](repeating: 0, count: 2 * Int(numberBytes))
            let isWhole = numbers.withUnsafeMutableBufferPointer { target in
                let start = target.baseAddress!
                return BN_bn2binpad(ECDSA_SIG_get0_r(parsed), start, numberBytes) == numberBytes
                    && BN_bn2binpad(ECDSA_SIG_get0_s(parsed), start + Int(numberBytes), numberBytes) == numberBytes
            }
            return isWhole ? numbers : nil
        }
    }

    /// Converts the two numbers of a token's signature to the DER structure that OpenSSL expects.
    private func structured(_ numbers: [UInt8]) -> [UInt8]? {
        guard numbers.count == 2 * Int(numberBytes), let signature = ECDSA_SIG_new() else { return nil }
        defer { ECDSA_SIG_free(signature) }

        let isSet = numbers.withUnsafeBufferPointer { bytes in
            let start = bytes.baseAddress!
            return ECDSA_SIG_set0(
                signature, BN_bin2bn(start, numberBytes, nil), BN_bin2bn(start + Int(numberBytes), numberBytes, nil))
                == 1
        }
        guard isSet else { return nil }

        var encoded = [UInt8](repeating: 0, count: Int(i2d_ECDSA_SIG(signature, nil)))
        encoded.withUnsafeMutableBufferPointer { target in
            var cursor = target.baseAddress
            _ = i2d_ECDSA_SIG(signature, &cursor)
        }
        return encoded
    }
}
