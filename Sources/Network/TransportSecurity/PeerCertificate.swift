import CMartletOpenSSL
import Glibc
import MartletPrimitives

/// The contents of a certificate that Martlet needs for authorisation and logs, copied out of OpenSSL.
package struct PeerCertificate: Sendable, Equatable {
    /// The last common name of the subject, or "" if it has none. Certificate authentication uses it as the user name.
    package var commonName: String
    /// The DNS names among the subject alternative names, in the certificate's order.
    package var dnsNames: [String]
    /// The addresses among the subject alternative names, with 4 or 16 bytes each.
    package var addressBytes: [[UInt8]]
    /// The serial number, big-endian without leading zeros.
    package var serialNumber: [UInt8]
    /// The first and the last second of validity, in seconds since 1970.
    package var notBefore: Int64
    package var notAfter: Int64
    /// The whole certificate in DER form.
    package var der: [UInt8]
    /// The subject's public key in DER form.
    package var publicKey: [UInt8]

    /// The SHA-256 of `publicKey`.
    package var keyDigest: [UInt8] { publicKey.withUnsafeBytes(Digest.sha256) }

    /// The addresses among the subject alternative names, as text.
    package var addresses: [String] { addressBytes.map(HostName.text) }

    /// The serial number in lower-case hexadecimal.
    package var serialText: String { serialNumber.hex() }

    /// Returns whether the certificate is valid for a host name or an IP address, by the rules of Go's
    /// `VerifyHostname`.
    package func isValid(for host: String) -> Bool {
        if let address = HostName.address(host) {
            return addressBytes.contains { HostName.mapped($0) == address }
        }
        return dnsNames.contains { HostName.matches(pattern: $0, host: host) }
    }

    /// The `notAfter` of each certificate in a PEM file.
    package static func ends(inFile path: String) throws(TLSError) -> [Int64] {
        let certificates = try TLSContext.certificates(inFile: path)
        defer { certificates.forEach { X509_free($0) } }
        return certificates.compactMap { seconds(X509_get0_notAfter($0)) }
    }

    /// Reads the first certificate of a PEM file. Throws `file` or `certificate`.
    package init(file path: String) throws(TLSError) {
        let certificates = try TLSContext.certificates(inFile: path)
        defer { certificates.forEach { X509_free($0) } }
        try self.init(certificates[0])
    }

    /// Reads the first certificate of a PEM text. Throws `certificate`.
    package init(pem: [UInt8]) throws(TLSError) {
        self = try SecretFile.withBIO(pem) { (bio) throws(TLSError) in
            guard let certificate = PEM_read_bio_X509(bio, nil, { _, _, _, _ in -1 }, nil) else {
                throw .fromLibrary(.certificate, "the text is not a certificate")
            }
            defer { X509_free(certificate) }
            return try PeerCertificate(certificate)
        }
    }

    /// Returns whether `root` is the issuer, and its key has signed this certificate. No clock is consulted.
    package func isSigned(by root: PeerCertificate) -> Bool {
        let own = decoded()
        let issuer = root.decoded()
        defer {
            X509_free(own)
            X509_free(issuer)
            ERR_clear_error()
        }

        guard let own, let issuer, let key = X509_get0_pubkey(issuer) else { return false }
        return X509_NAME_cmp(X509_get_issuer_name(own), X509_get_subject_name(issuer)) == 0
            && X509_verify(own, key) == 1
    }

    /// Returns the certificate as an object of OpenSSL, which the caller frees.
    private func decoded() -> OpaquePointer? {
        der.withUnsafeBufferPointer { bytes in
            var cursor = bytes.baseAddress
            return d2i_X509(nil, &cursor, bytes.count)
        }
    }

    /// Copies a certificate that OpenSSL owns. Throws `certificate` if its dates or its encoding cannot be read.
    init(_ certificate: OpaquePointer) throws(TLSError) {
        commonName = Self.commonName(of: certificate)
        (dnsNames, addressBytes) = Self.alternativeNames(of: certificate)
        serialNumber = Self.serialNumber(of: certificate)

        guard let notBefore = Self.seconds(X509_get0_notBefore(certificate)),
            let notAfter = Self.seconds(X509_get0_notAfter(certificate))
        else { throw TLSError(.certificate, "certificate of \"\(commonName)\" has no readable dates") }
        self.notBefore = notBefore
        self.notAfter = notAfter

        publicKey = CertificateBuilder.der { i2d_X509_PUBKEY(X509_get_X509_PUBKEY(certificate), $0) }
        let count = i2d_X509(certificate, nil)
        guard count > 0 else { throw .fromLibrary(.certificate, "certificate of \"\(commonName)\" cannot be encoded") }
        der = [UInt8](unsafeUninitializedCapacity: Int(count)) { memory, initialized in
            var cursor = memory.baseAddress
            initialized = Int(max(0, i2d_X509(certificate, &cursor)))
        }
    }

    /// The serial number without its sign, for comparison with a revocation list.
    static func serialNumber(of certificate: OpaquePointer) -> [UInt8] {
        guard let number = X509_get0_serialNumber(certificate) else { return [] }
        return bytes(of: number)
    }

    /// A number without its sign, big-endian without leading zeros.
    static func bytes(of number: UnsafePointer<ASN1_INTEGER>) -> [UInt8] {
        var start: UnsafePointer<UInt8>?
        let count = martlet_crl_bytes(number, &start)
        return Array(UnsafeBufferPointer(start: start, count: Int(count)).drop { $0 == 0 })
    }

    private static func commonName(of certificate: OpaquePointer) -> String {
        guard let subject = X509_get_subject_name(certificate) else { return "" }

        // If the subject has several common names, the last one counts.
        var found: Int32 = -1
        while true {
            let next = X509_NAME_get_index_by_NID(subject, NID_commonName, found)
            if next < 0 { break }
            found = next
        }
        guard found >= 0, let data = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, found)) else { return "" }

        var text: UnsafeMutablePointer<UInt8>?
        let count = ASN1_STRING_to_UTF8(&text, data)
        guard count >= 0, let text else {
            ERR_clear_error()
            return ""
        }
        defer { CRYPTO_free(text, #fileID, #line) }
        return String(decoding: UnsafeBufferPointer(start: text, count: Int(count)), as: UTF8.self)
    }

    private static func alternativeNames(of certificate: OpaquePointer) -> (names: [String], addresses: [[UInt8]]) {
        guard let found = X509_get_ext_d2i(certificate, NID_subject_alt_name, nil, nil) else { return ([], []) }
        let stack = OpaquePointer(found)
        defer { GENERAL_NAMES_free(stack) }

        var names: [String] = []
        var addresses: [[UInt8]] = []
        for index in 0..<max(0, martlet_names_count(stack)) {
            var start: UnsafePointer<UInt8>?
            var count: Int32 = 0
            let type = martlet_names_at(stack, index, &start, &count)
            let bytes = UnsafeBufferPointer(start: start, count: Int(count))
            if type == GEN_DNS { names.append(String(decoding: bytes, as: UTF8.self)) }
            if type == GEN_IPADD, count == 4 || count == 16 { addresses.append(Array(bytes)) }
        }
        return (names, addresses)
    }

    private static func seconds(_ time: UnsafePointer<ASN1_TIME>?) -> Int64? {
        var parts = tm()
        guard let time, ASN1_TIME_to_tm(time, &parts) == 1 else { return nil }
        return Int64(timegm(&parts))
    }
}
