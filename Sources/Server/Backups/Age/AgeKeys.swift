import MartletDataTransfer
import MartletPrimitives
import MartletTransportSecurity

/// A public key of age, such as `age1ql3z…`.
package struct AgeRecipient: Sendable {
    let key: [UInt8]

    /// A stanza for the header of a file that names a set of recipients by a digest. A server cannot decrypt, and
    /// learns from this whether its recipients have changed. Readers of age's format skip stanzas that they do not
    /// know.
    static func label(of recipients: [AgeRecipient]) -> String {
        let keys = Array(Set(recipients.map { $0.key.hex() }).sorted().joined().utf8)
        return "-> martlet-recipients \(Array(keys.withUnsafeBytes(Digest.sha256).prefix(8)).hex())\n\n"
    }

    /// Parses keys that are separated by commas or blanks. Errors do not quote them: one may be a secret by mistake.
    package static func list(_ text: String) throws -> [AgeRecipient] {
        try text.split { $0 == "," || $0.isWhitespace }.enumerated().map { position, word in
            guard !word.uppercased().hasPrefix(AgeIdentity.prefix) else {
                throw TransferError("recipient \(position + 1) is a private key: `age-keygen -y` prints its public key")
            }

            guard let key = decodeBech32(String(word), prefix: "age1"),
                (try? Age.multiply(Age.random(Age.keyBytes), key)) != nil
            else {
                throw TransferError(
                    "recipient \(position + 1) is mistyped, or is not an X25519 key of age: such a key has 62 "
                        + "characters and begins with age1")
            }
            return AgeRecipient(key: key)
        }
    }
}

/// A private key of age.
package struct AgeIdentity: Sendable {
    static let prefix = "AGE-SECRET-KEY-1"

    let secret: [UInt8]

    /// Reads a file of `age-keygen`: a key in each line, and comments.
    package static func read(_ path: String) throws -> [AgeIdentity] {
        // The error for a missing file would repeat the key.
        guard !path.uppercased().split(whereSeparator: \.isWhitespace).contains(where: { $0.hasPrefix(prefix) }) else {
            throw TransferError("--identity takes the name of a file, not the private key")
        }

        var identities: [AgeIdentity] = []
        let lines = try readText(path).split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        for (position, line) in lines.map(\.trimmed).enumerated() where !line.isEmpty && !line.hasPrefix("#") {
            guard let secret = decodeBech32(line, prefix: prefix.lowercased()) else {
                throw TransferError(
                    "\(path), line \(position + 1): this is mistyped, or is not a key that begins with \(prefix). "
                        + "If the file has a passphrase, decrypt it with `age -d`")
            }
            identities.append(AgeIdentity(secret: secret))
        }

        guard !identities.isEmpty else { throw TransferError("\(path) has no private key") }
        return identities
    }
}

/// Decodes a key; nil if its checksum or size is wrong. `prefix` ends with the separator `1`. Source: BIP 173.
func decodeBech32(_ text: String, prefix: String) -> [UInt8]? {
    let text = text.lowercased()
    let digits = text.utf8.dropFirst(prefix.count).map { bech32Alphabet.firstIndex(of: $0) }
    // 52 digits of five bits hold the key, and 6 the checksum.
    guard text.hasPrefix(prefix), digits.count == 58, !digits.contains(nil) else { return nil }

    let values: [UInt32] = digits.map { UInt32($0 ?? 0) }
    guard bech32Checksum(of: values, prefix: prefix) == 1 else { return nil }

    var key = [UInt8]()
    var group = UInt32(0)
    var bits = UInt32(0)
    for value in values.dropLast(6) {
        group = (group << 5) | value
        bits += 5
        guard bits >= 8 else { continue }
        bits -= 8
        key.append(UInt8(truncatingIfNeeded: group >> bits))
    }
    return key
}

let bech32Alphabet = Array("qpzry9x8gf2tvdw0s3jn54khce6mua7l".utf8)

/// The remainder of the prefix and the digits. It is 1 if the last six digits are their checksum.
func bech32Checksum(of values: [UInt32], prefix: String) -> UInt32 {
    let generator: [UInt32] = [0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3]
    let name: [UInt32] = prefix.utf8.dropLast().map { UInt32($0) }
    var summed: [UInt32] = name.map { $0 >> 5 }
    summed.append(0)
    summed += name.map { $0 & 31 }

    var checksum: UInt32 = 1
    for value in summed + values {
        let top = checksum >> 25
        checksum = ((checksum & 0x1ff_ffff) << 5) ^ value
        for (bit, word) in generator.enumerated() where (top >> UInt32(bit)) & 1 == 1 { checksum ^= word }
    }
    return checksum
}
