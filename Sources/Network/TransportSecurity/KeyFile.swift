import CMartletOpenSSL
import Glibc

/// A private key in a PEM file.
package enum KeyFile {
    /// Returns the public key in DER form. Creates a new key if the file does not exist. Throws `file`, `key` or
    /// `library`.
    @discardableResult
    package static func ensure(_ path: String) throws(TLSError) -> [UInt8] {
        if access(path, F_OK) != 0, errno == ENOENT {
            let key = try CertificateBuilder.newKey()
            defer { EVP_PKEY_free(key) }
            try SecretFile.write(CertificateBuilder.pem(ofKey: key), to: path, isSecret: true)
        }
        return try publicKey(path)
    }

    /// Returns the public key in DER form. Throws `file` or `key`.
    package static func publicKey(_ path: String) throws(TLSError) -> [UInt8] {
        let key = try TLSContext.privateKey(inFile: path)
        defer { EVP_PKEY_free(key) }

        // A damaged private key still loads, but produces signatures that nobody accepts.
        let check = EVP_PKEY_CTX_new(key, nil)
        defer { EVP_PKEY_CTX_free(check) }
        guard EVP_PKEY_pairwise_check(check) != 0 else { throw .fromLibrary(.key, "the key in \(path) is damaged") }

        return CertificateBuilder.der { i2d_PUBKEY(key, $0) }
    }
}
