import CMartletOpenSSL
import MartletPrimitives

/// Computes a SHA digest of bytes that come in parts, with OpenSSL. Owner: one task or thread.
package final class Digest {
    package enum Algorithm {
        /// Used only for the IDs of members and clusters, which etcd derives from SHA-1. No security depends on it.
        case sha1
        case sha256
    }

    private let state: OpaquePointer
    private let byteCount: Int

    package init(_ algorithm: Algorithm) {
        guard let state = EVP_MD_CTX_new() else { invariantFailed("OpenSSL has no memory for a digest") }
        self.state = state
        let function = algorithm == .sha1 ? EVP_sha1() : EVP_sha256()
        byteCount = Int(EVP_MD_get_size(function))
        invariant(EVP_DigestInit_ex(state, function, nil) == 1, "OpenSSL cannot compute \(algorithm)")
    }

    deinit { EVP_MD_CTX_free(state) }

    package func update(_ bytes: UnsafeRawBufferPointer) {
        invariant(EVP_DigestUpdate(state, bytes.baseAddress, bytes.count) == 1, "OpenSSL cannot update a digest")
    }

    /// Returns the digest of all bytes. Do not call `update` afterwards.
    package func finish() -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: byteCount)
        invariant(EVP_DigestFinal_ex(state, &digest, nil) == 1, "OpenSSL cannot finish a digest")
        return digest
    }

    package static func sha1(_ bytes: [UInt8]) -> [UInt8] { bytes.withUnsafeBytes { digest(of: $0, .sha1) } }
    package static func sha256(_ bytes: UnsafeRawBufferPointer) -> [UInt8] { digest(of: bytes, .sha256) }

    private static func digest(of bytes: UnsafeRawBufferPointer, _ algorithm: Algorithm) -> [UInt8] {
        let digest = Digest(algorithm)
        digest.update(bytes)
        return digest.finish()
    }
}
