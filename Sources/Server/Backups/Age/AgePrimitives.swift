import CMartletOpenSSL
import MartletDataTransfer
import MartletPrimitives

/// The building blocks of age's format, from OpenSSL. Source: https://c2sp.org/age, version 1.
enum Age {
    static let versionLine = "age-encryption.org/v1"
    static let chunkBytes = 64 << 10
    static let tagBytes = 16
    /// The size of a file's key, and of the nonce of its payload.
    static let fileKeyBytes = 16
    static let keyBytes = 32

    static func random(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        invariant(RAND_bytes(&bytes, Int32(count)) == 1, "OpenSSL has no random bytes")
        return bytes
    }

    /// HKDF with SHA-256, for one block of output. Source: RFC 5869.
    static func derive(from key: [UInt8], salt: [UInt8], info: String) -> [UInt8] {
        hmac(key: hmac(key: salt.isEmpty ? [0] : salt, key), Array(info.utf8) + [1])
    }

    /// The MAC of a header up to its three dashes.
    static func mac(of header: [UInt8], fileKey: [UInt8]) -> [UInt8] {
        hmac(key: derive(from: fileKey, salt: [], info: "header"), header)
    }

    static func hmac(key: [UInt8], _ message: [UInt8]) -> [UInt8] {
        var mac = [UInt8](repeating: 0, count: keyBytes)
        let isDone = HMAC(EVP_sha256(), key, Int32(key.count), message, message.count, &mac, nil) != nil
        invariant(isDone, "OpenSSL cannot compute an HMAC")
        return mac
    }

    /// X25519 of a secret and a point. Without a point, it gives the secret's public key.
    static func multiply(_ secret: [UInt8], _ point: [UInt8] = [9] + Array(repeating: 0, count: 31)) throws -> [UInt8] {
        let own = EVP_PKEY_new_raw_private_key(NID_X25519, nil, secret, secret.count)
        let other = EVP_PKEY_new_raw_public_key(NID_X25519, nil, point, point.count)
        let context = own == nil ? nil : EVP_PKEY_CTX_new(own, nil)
        defer {
            EVP_PKEY_CTX_free(context)
            EVP_PKEY_free(own)
            EVP_PKEY_free(other)
            ERR_clear_error()
        }

        var shared = [UInt8](repeating: 0, count: keyBytes)
        var count = keyBytes
        // OpenSSL refuses the points that give only zeros, as age requires.
        guard context != nil, other != nil, EVP_PKEY_derive_init(context) == 1,
            EVP_PKEY_derive_set_peer(context, other) == 1, EVP_PKEY_derive(context, &shared, &count) == 1
        else { throw TransferError("OpenSSL refuses an X25519 key") }
        return shared
    }

    /// The key that wraps a file's key for one recipient.
    static func wrappingKey(shared: [UInt8], share: [UInt8], recipient: [UInt8]) -> [UInt8] {
        derive(from: shared, salt: share + recipient, info: versionLine + "/X25519")
    }

    /// Encrypts with ChaCha20-Poly1305, and appends the tag. The nonce consists of the last two parameters.
    static func seal(_ plain: ArraySlice<UInt8>, key: [UInt8], counter: UInt64 = 0, isLast: Bool = false) -> [UInt8] {
        var tag = [UInt8](repeating: 0, count: tagBytes)
        guard let sealed = crypt(plain, key, nonce(counter, isLast), tag: &tag, isSealing: true) else {
            invariantFailed("OpenSSL cannot encrypt with ChaCha20-Poly1305")
        }
        return sealed + tag
    }

    /// The inverse of `seal`. Returns nil if the tag does not match.
    static func open(_ sealed: ArraySlice<UInt8>, key: [UInt8], counter: UInt64 = 0, isLast: Bool = false) -> [UInt8]? {
        guard sealed.count >= tagBytes else { return nil }
        var tag = Array(sealed.suffix(tagBytes))
        return crypt(sealed.dropLast(tagBytes), key, nonce(counter, isLast), tag: &tag, isSealing: false)
    }

    private static func nonce(_ counter: UInt64, _ isLast: Bool) -> [UInt8] {
        let count: [UInt8] = withUnsafeBytes(of: counter.bigEndian) { Array($0) }
        return [0, 0, 0] + count + [isLast ? 1 : 0]
    }

    private static func crypt(
        _ input: ArraySlice<UInt8>, _ key: [UInt8], _ nonce: [UInt8], tag: inout [UInt8], isSealing: Bool
    ) -> [UInt8]? {
        let context = EVP_CIPHER_CTX_new()
        defer { EVP_CIPHER_CTX_free(context) }

        var output = [UInt8](repeating: 0, count: input.count)
        var count = Int32(0)
        // A stream cipher writes nothing at its end.
        var rest = [UInt8](repeating: 0, count: tagBytes)
        guard EVP_CipherInit_ex(context, EVP_chacha20_poly1305(), nil, key, nonce, isSealing ? 1 : 0) == 1,
            input.isEmpty || EVP_CipherUpdate(context, &output, &count, Array(input), Int32(input.count)) == 1,
            isSealing || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(tagBytes), &tag) == 1,
            EVP_CipherFinal_ex(context, &rest, &count) == 1,
            !isSealing || EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tagBytes), &tag) == 1
        else { return nil }
        return output
    }

    /// Base64 without padding.
    static func text(_ bytes: [UInt8]) -> String {
        String(decoding: Base64.standard.encode(bytes).prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self)
    }

    /// The inverse of `text`, for a key or a MAC. Returns nil for any other spelling or size.
    static func key(_ text: Substring) -> [UInt8]? {
        Base64.decode(text.utf8).flatMap { $0.count == keyBytes && Self.text($0) == text ? $0 : nil }
    }
}
