/// The beginning of a value that an API server has encrypted: `k8s:enc:PROVIDER:VERSION:KEY:`.
package struct Encryption: Sendable, CustomStringConvertible {
    private static let magic = Array("k8s:enc:".utf8)
    private static let prefixBytesMax = 512

    /// `aescbc`, `aesgcm`, `secretbox` or `kms`.
    package let provider: String
    /// The name of the key, or of the KMS plugin.
    package let keyName: String

    /// Returns nil if the bytes are not encrypted.
    package init?(_ bytes: [UInt8]) {
        guard bytes.starts(with: Self.magic) else { return nil }

        let parts = bytes.prefix(Self.prefixBytesMax).dropFirst(Self.magic.count)
            .split(separator: UInt8(ascii: ":"), maxSplits: 3, omittingEmptySubsequences: false)
        let names = parts.count == 4 ? parts.prefix(3).map { String(decoding: $0, as: UTF8.self) } : ["?", "?", "?"]
        provider = names[0]
        keyName = names[2]
    }

    package var description: String { "encrypted (provider \(provider), key \(keyName))" }
}
