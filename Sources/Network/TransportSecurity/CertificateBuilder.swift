import CMartletOpenSSL
import Glibc

/// Creates X.509 certificates with OpenSSL. The caller owns, and must free, every returned pointer.
enum CertificateBuilder {
    typealias Issuer = (certificate: OpaquePointer, key: OpaquePointer)

    static func newKey() throws(TLSError) -> OpaquePointer {
        guard let key = martlet_new_ec_key("P-256") else { throw .fromLibrary(.library, "cannot create a key") }
        return key
    }

    /// Creates a new key and an end-entity certificate for it, which is self-signed if `issuer` is nil.
    static func issue(_ request: CertificateRequest, issuer: Issuer?) throws(TLSError) -> IssuedCertificate {
        let key = try newKey()
        defer { EVP_PKEY_free(key) }

        var issued = try sign(request, key: key, issuer: issuer)
        issued.keyPEM = pem(ofKey: key)
        return issued
    }

    /// Creates an end-entity certificate for a key. With an issuer, the public key is enough. `keyPEM` of the result is
    /// empty.
    static func sign(_ request: CertificateRequest, key: OpaquePointer, issuer: Issuer?) throws(TLSError)
        -> IssuedCertificate
    {
        var usages: [String] = []
        if request.isForServers { usages.append("serverAuth") }
        if request.isForClients { usages.append("clientAuth") }

        var extensions = [
            (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature,keyEncipherment"),
            (NID_subject_key_identifier, "hash"),
        ]
        if !usages.isEmpty { extensions.append((NID_ext_key_usage, usages.joined(separator: ","))) }
        if issuer != nil { extensions.append((NID_authority_key_identifier, "keyid")) }
        if !request.hosts.isEmpty {
            extensions.append((NID_subject_alt_name, try alternativeNames(request.hosts)))
        }

        let certificate = try make(request, key: key, extensions: extensions, issuer: issuer)
        defer { X509_free(certificate) }
        return IssuedCertificate(
            certificatePEM: pem { PEM_write_bio_X509($0, certificate) },
            keyPEM: [],
            certificate: try PeerCertificate(certificate))
    }

    /// Creates a certificate with these extensions, which are in OpenSSL's notation. The certificate is self-signed if
    /// `issuer` is nil.
    static func make(
        _ request: CertificateRequest, key: OpaquePointer, extensions: [(Int32, String)], issuer: Issuer?
    ) throws(TLSError) -> OpaquePointer {
        guard let certificate = X509_new() else { throw .fromLibrary(.library, "cannot create a certificate") }

        do throws(TLSError) {
            try fill(certificate, request, key: key, issuer: issuer)
            for (kind, value) in extensions {
                guard martlet_add_extension(certificate, issuer?.certificate ?? certificate, kind, value) == 1 else {
                    throw .fromLibrary(.configuration, "cannot add the extension \"\(value)\"")
                }
            }
            guard X509_sign(certificate, issuer?.key ?? key, EVP_sha256()) > 0 else {
                throw .fromLibrary(.library, "cannot sign a certificate")
            }
        } catch {
            X509_free(certificate)
            throw error
        }
        return certificate
    }

    private static func fill(
        _ certificate: OpaquePointer, _ request: CertificateRequest, key: OpaquePointer, issuer: Issuer?
    ) throws(TLSError) {
        var serial = [UInt8](repeating: 0, count: 16)
        guard RAND_bytes(&serial, Int32(serial.count)) == 1 else { throw .fromLibrary(.library, "no randomness") }
        // RFC 5280, 4.1.2.2: the number must be positive.
        serial[0] = (serial[0] & 0x7f) | 0x40
        let number = integer(serial)
        defer { ASN1_INTEGER_free(number) }

        let subject = X509_get_subject_name(certificate)
        var complete = X509_set_version(certificate, 2) == 1 && X509_set_serialNumber(certificate, number) == 1
        complete = complete && addEntry(subject, "O", request.organization)
        complete = complete && addEntry(subject, "CN", request.commonName)

        let issuerName = issuer.map { X509_get_subject_name($0.certificate) } ?? subject
        complete = complete && X509_set_issuer_name(certificate, issuerName) == 1
        complete = complete && ASN1_TIME_set(X509_getm_notBefore(certificate), time_t(request.notBefore)) != nil
        complete = complete && ASN1_TIME_set(X509_getm_notAfter(certificate), time_t(request.notAfter)) != nil
        complete = complete && X509_set_pubkey(certificate, key) == 1
        if !complete { throw .fromLibrary(.configuration, "cannot fill in a certificate") }
    }

    private static func addEntry(_ name: OpaquePointer?, _ field: String, _ value: String) -> Bool {
        if value.isEmpty { return true }
        return X509_NAME_add_entry_by_txt(name, field, MBSTRING_FLAG, value, -1, -1, 0) == 1
    }

    /// The hosts in OpenSSL's notation. Throws `configuration` for a host that is neither an address nor a host name. A
    /// comma in a name would begin another entry.
    static func alternativeNames(_ hosts: [String]) throws(TLSError) -> String {
        var entries: [String] = []
        for host in hosts {
            if let address = HostName.address(host) {
                let isIPv4 = address.starts(with: [UInt8](repeating: 0, count: 10) + [0xff, 0xff])
                entries.append("IP:" + HostName.text(isIPv4 ? Array(address.suffix(4)) : address))
            } else if !host.isEmpty, host.utf8.allSatisfy(isHostByte) {
                entries.append("DNS:" + host)
            } else {
                throw TLSError(.configuration, "\"\(host)\" is neither a host name nor an address")
            }
        }
        return entries.joined(separator: ",")
    }

    private static func isHostByte(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
            UInt8(ascii: "*"):
            return true
        default: return false
        }
    }

    /// Converts big-endian bytes to a number.
    static func integer(_ bytes: [UInt8]) -> UnsafeMutablePointer<ASN1_INTEGER>? {
        let number = BN_bin2bn(bytes, Int32(bytes.count), nil)
        defer { BN_free(number) }
        return BN_to_ASN1_INTEGER(number, nil)
    }

    /// Returns what one of OpenSSL's `i2d` functions encodes. Empty if it fails.
    static func der(_ encode: (UnsafeMutablePointer<UnsafeMutablePointer<UInt8>?>) -> Int32) -> [UInt8] {
        var start: UnsafeMutablePointer<UInt8>?
        let count = encode(&start)
        defer { CRYPTO_free(start, #fileID, #line) }
        return Array(UnsafeBufferPointer(start: start, count: Int(max(0, count))))
    }

    static func pem(ofKey key: OpaquePointer) -> [UInt8] {
        pem { PEM_write_bio_PrivateKey($0, key, nil, nil, 0, nil, nil) }
    }

    /// Returns what `write` writes into a BIO. Empty if it fails, which happens only without memory.
    static func pem(_ write: (OpaquePointer) -> Int32) -> [UInt8] {
        guard let bio = BIO_new(BIO_s_mem()) else { return [] }
        defer { BIO_free(bio) }
        if write(bio) != 1 { return [] }

        var start: UnsafeRawPointer?
        let count = martlet_bio_contents(bio, &start)
        return Array(UnsafeRawBufferPointer(start: start, count: count))
    }
}
