import CMartletOpenSSL
import Glibc
import MartletPrimitives

/// The contents of a certificate to issue.
package struct CertificateRequest: Sendable {
    package var commonName: String
    package var organization: String = ""
    /// The subject alternative names: host names and IP addresses.
    package var hosts: [String] = []
    package var isForServers = true
    package var isForClients = true
    /// The validity, in seconds since 1970.
    package var notBefore: Int64
    package var notAfter: Int64

    /// A request that is valid for `validitySeconds` from now. The validity begins five minutes earlier, because clocks
    /// differ.
    package init(commonName: String, hosts: [String] = [], validitySeconds: Int64) {
        self.commonName = commonName
        self.hosts = hosts

        let now = Int64(time(nil))
        notBefore = now - 300
        notAfter = now + validitySeconds
    }

    /// Throws `configuration` for a host that no certificate can name.
    package static func check(hosts: [String]) throws(TLSError) { _ = try CertificateBuilder.alternativeNames(hosts) }
}

/// A certificate and its private key, both in PEM form.
package struct IssuedCertificate: Sendable {
    package var certificatePEM: [UInt8]
    package var keyPEM: [UInt8]
    package var certificate: PeerCertificate

    /// Writes both files atomically: the key with mode 0600, the certificate with 0644. Throws `file`.
    package func write(certificateFile: String, keyFile: String) throws(TLSError) {
        try SecretFile.write(keyPEM, to: keyFile, mode: 0o600)
        try SecretFile.write(certificatePEM, to: certificateFile, mode: 0o644)
    }
}

/// A small certificate authority for clusters and tests. It uses ECDSA P-256 and SHA-256, and is not thread-safe.
package final class CertificateAuthority {
    /// The authority's own certificate, in PEM form.
    package let certificatePEM: [UInt8]
    private let certificate: OpaquePointer
    private let key: OpaquePointer

    /// Creates a new key and a self-signed CA certificate. Throws `library`, or `configuration` for a bad name.
    package convenience init(commonName: String, validitySeconds: Int64 = 10 * 365 * 86_400) throws(TLSError) {
        let request = CertificateRequest(commonName: commonName, validitySeconds: validitySeconds)
        try self.init(request, key: try CertificateBuilder.newKey())
    }

    /// Loads a key, and creates a root certificate for it that is valid at any time. All roots with the same key and
    /// name verify the same certificates. Throws `file` or `key`.
    package convenience init(commonName: String, keyFile: String) throws(TLSError) {
        var request = CertificateRequest(commonName: commonName, validitySeconds: 0)
        request.notBefore = 0
        // RFC 5280, 4.1.2.5: the last second of 9999 means that the certificate never expires.
        request.notAfter = 253_402_300_799
        try self.init(request, key: try TLSContext.privateKey(inFile: keyFile))

        // A damaged private key still loads, but produces signatures that nobody accepts.
        guard X509_verify(certificate, key) == 1 else { throw .fromLibrary(.key, "the key in \(keyFile) is damaged") }
    }

    /// Takes ownership of the key.
    private init(_ request: CertificateRequest, key: OpaquePointer) throws(TLSError) {
        let extensions = [
            (NID_basic_constraints, "critical,CA:TRUE"), (NID_key_usage, "critical,keyCertSign,cRLSign"),
            (NID_subject_key_identifier, "hash"),
        ]

        let certificate: OpaquePointer
        do throws(TLSError) {
            certificate = try CertificateBuilder.make(request, key: key, extensions: extensions, issuer: nil)
        } catch {
            EVP_PKEY_free(key)
            throw error
        }

        self.key = key
        self.certificate = certificate
        certificatePEM = CertificateBuilder.pem { PEM_write_bio_X509($0, certificate) }
    }

    deinit {
        X509_free(certificate)
        EVP_PKEY_free(key)
    }

    /// Creates a new key and a certificate for it, signed by this authority. Throws the errors of `init`.
    package func issue(_ request: CertificateRequest) throws(TLSError) -> IssuedCertificate {
        try CertificateBuilder.issue(request, issuer: (certificate, key))
    }

    /// The authority's public key in DER form.
    package var publicKey: [UInt8] { CertificateBuilder.der { i2d_PUBKEY(key, $0) } }

    /// Creates a certificate for a public key in DER form. `keyPEM` of the result is empty. Throws `key`, or the errors
    /// of `issue`.
    package func sign(_ request: CertificateRequest, publicKey: [UInt8]) throws(TLSError) -> IssuedCertificate {
        let subject = publicKey.withUnsafeBufferPointer { bytes in
            var cursor = bytes.baseAddress
            return bytes.isEmpty ? nil : d2i_PUBKEY(nil, &cursor, bytes.count)
        }
        guard let subject else { throw .fromLibrary(.key, "the public key cannot be read") }
        defer { EVP_PKEY_free(subject) }

        return try CertificateBuilder.sign(request, key: subject, issuer: (certificate, key))
    }

    /// An HMAC-SHA256 of `message` that only holders of the authority's key can compute.
    package func seal(of message: [UInt8]) -> [UInt8] {
        let secret = CertificateBuilder.pem(ofKey: key)
        var seal = [UInt8](repeating: 0, count: 32)
        let isDone = HMAC(EVP_sha256(), secret, Int32(secret.count), message, message.count, &seal, nil) != nil
        invariant(isDone && !secret.isEmpty, "OpenSSL cannot compute an HMAC")
        return seal
    }

    /// Returns whether `given` is the HMAC of `message`. The comparison takes constant time.
    package func isSeal(_ given: [UInt8], of message: [UInt8]) -> Bool {
        let seal = seal(of: message)
        return given.count == seal.count && CRYPTO_memcmp(given, seal, seal.count) == 0
    }

    /// Creates a signed revocation list for these certificates, in PEM form. Throws `library`.
    package func revocationList(of revoked: [PeerCertificate]) throws(TLSError) -> [UInt8] {
        guard let list = X509_CRL_new() else { throw .fromLibrary(.library, "cannot create a revocation list") }
        defer { X509_CRL_free(list) }

        let now = ASN1_TIME_set(nil, time(nil) - 60)
        let next = ASN1_TIME_set(nil, time(nil) + 30 * 86_400)
        defer {
            ASN1_STRING_free(now)
            ASN1_STRING_free(next)
        }

        var complete = X509_CRL_set_version(list, 1) == 1
        complete = X509_CRL_set_issuer_name(list, X509_get_subject_name(certificate)) == 1 && complete
        complete = X509_CRL_set1_lastUpdate(list, now) == 1 && X509_CRL_set1_nextUpdate(list, next) == 1 && complete

        for entry in revoked {
            let number = CertificateBuilder.integer(entry.serialNumber)
            defer { ASN1_INTEGER_free(number) }
            let item = X509_REVOKED_new()
            complete = X509_REVOKED_set_serialNumber(item, number) == 1 && complete
            complete = X509_REVOKED_set_revocationDate(item, now) == 1 && complete
            complete = X509_CRL_add0_revoked(list, item) == 1 && complete
        }

        guard complete, X509_CRL_sign(list, key, EVP_sha256()) > 0 else {
            throw .fromLibrary(.library, "cannot create a revocation list")
        }
        return CertificateBuilder.pem { PEM_write_bio_X509_CRL($0, list) }
    }
}

/// The self-signed certificates of `--auto-tls`. Source: docs/internals/etcd-behaviour.md, section 8, "auto-tls".
package enum SelfSigned {
    /// Creates a new key and a certificate signed with it. Throws `library`, or `configuration` for a bad host name.
    package static func make(_ request: CertificateRequest) throws(TLSError) -> IssuedCertificate {
        try CertificateBuilder.issue(request, issuer: nil)
    }

    /// Ensures that `directory` has a valid `cert.pem` and `key.pem`, and returns their paths. Keeps an existing pair
    /// that belongs together and has not expired. Otherwise makes a new pair for `hosts`. Creates the directory with
    /// mode 0700; its parent must exist. `validityYears` is 1 or more, with 365 days for each year, as in etcd. Throws
    /// `file`, `library` or `configuration`.
    package static func ensure(
        directory: String, hosts: [String], validityYears: Int
    ) throws(TLSError) -> (certificateFile: String, keyFile: String) {
        guard (1...1000).contains(validityYears) else {
            throw TLSError(.configuration, "selfSignedCertValidity is invalid, it should be greater than 0")
        }
        if mkdir(directory, 0o700) != 0, errno != EEXIST { throw SecretFile.failure("cannot create", directory) }

        let files = (certificateFile: directory + "/cert.pem", keyFile: directory + "/key.pem")
        let present = TLSConfiguration.server(certificateFile: files.certificateFile, keyFile: files.keyFile)
        if let context = try? TLSContext(present), let expiry = context.certificate?.notAfter,
            expiry > Int64(time(nil))
        {
            return files
        }

        var request = CertificateRequest(
            commonName: "", hosts: hosts, validitySeconds: Int64(validityYears) * 365 * 86_400)
        request.organization = "martlet"
        try make(request).write(certificateFile: files.certificateFile, keyFile: files.keyFile)
        return files
    }
}
