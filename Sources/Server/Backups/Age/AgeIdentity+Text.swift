import MartletPrimitives

/// Creates keys, converts them to and from text, and encrypts short messages.
extension AgeIdentity {
    /// - Parameter bytes: 32 random bytes.
    package init(bytes: [UInt8]) {
        invariant(bytes.count == Age.keyBytes, "a key of age has 32 bytes")
        self.init(secret: bytes)
    }

    /// Nil unless the text is a private key.
    package init?(text: String) {
        guard let secret = decodeBech32(text, prefix: Self.prefix.lowercased()) else { return nil }
        self.init(secret: secret)
    }

    package static func randomBytes() -> [UInt8] { Age.random(Age.keyBytes) }

    /// The private key, as `age-keygen` writes it.
    package var text: String { Self.bech32(secret, prefix: Self.prefix.lowercased()).uppercased() }

    /// The public key.
    package func recipientText() throws -> String { Self.bech32(try Age.multiply(secret), prefix: "age1") }

    /// A MAC of a message. Anybody with the public key can encrypt, but only the owner of this key can make the MAC.
    package func tag(_ message: [UInt8], purpose: String) -> [UInt8] {
        Age.hmac(key: Age.derive(from: secret, salt: [], info: purpose), message)
    }

    package func encrypt(_ message: [UInt8]) throws -> [UInt8] {
        let writer = try AgeWriter([AgeRecipient(key: try Age.multiply(secret))])
        return message.withUnsafeBytes(writer.seal).array + writer.finish().array
    }

    /// Returns nil unless the bytes were encrypted for this key, and are intact.
    package func decrypt(_ sealed: [UInt8]) -> [UInt8]? {
        // `AgeReader` would return unencrypted input as it is.
        guard sealed.starts(with: (Age.versionLine + "\n").utf8) else { return nil }

        var unread: Bytes? = Bytes(sealed)
        var message: [UInt8] = []
        do {
            let reader = try AgeReader(identities: [self]) { unread.take() }
            while let chunk = try reader.next() { message += chunk.array }
        } catch { return nil }
        return message
    }

    private static func bech32(_ key: [UInt8], prefix: String) -> String {
        let bits: [UInt32] = key.flatMap { byte in (0..<8).map { UInt32(byte >> (7 - $0)) & 1 } } + [0, 0, 0, 0]
        var digits: [UInt32] = stride(from: 0, to: bits.count, by: 5).map { start in
            bits[start..<start + 5].reduce(0) { $0 << 1 | $1 }
        }

        let checksum = bech32Checksum(of: digits + [0, 0, 0, 0, 0, 0], prefix: prefix) ^ 1
        for shift: UInt32 in [25, 20, 15, 10, 5, 0] { digits.append(checksum >> shift & 31) }
        return prefix + String(decoding: digits.map { bech32Alphabet[Int($0)] }, as: UTF8.self)
    }
}
