import CMartletOpenSSL

/// Recognises the forms of certificates and keys that cannot be used, so that an error can name the remedy.
enum FileForm {
    /// The content that a setting expects in its file.
    enum Wanted: String { case certificate, key = "private key" }

    /// The error for a file in which OpenSSL has found nothing to use. Empties OpenSSL's queue of errors.
    static func refusal(of content: [UInt8], in file: String, wanted: Wanted) -> TLSError {
        let code: TLSError.Code = wanted == .key ? .key : .certificate
        let unknown = TLSError.fromLibrary(code, "\(file) contains no readable \(wanted.rawValue)")
        defer { ERR_clear_error() }

        // Every DER file begins with the tag of a sequence.
        let isDER = content.first == 0x30
        let form = isDER ? binaryForm(content, file, wanted) : textForm(content, file, wanted)
        return form.map { TLSError(code, "\(file) \($0)") } ?? unknown
    }

    /// Describes a DER file, with the command that converts it. Returns nil if its content is unknown.
    private static func binaryForm(_ content: [UInt8], _ file: String, _ wanted: Wanted) -> String? {
        func parses(_ read: (OpaquePointer) -> OpaquePointer?, _ free: (OpaquePointer?) -> Void) -> Bool {
            let object = try? SecretFile.withBIO(content) { (bio) throws(TLSError) -> OpaquePointer? in read(bio) }
            defer { free(object) }
            return object != nil
        }

        if parses({ d2i_X509_bio($0, nil) }, X509_free) {
            return "is a certificate in DER form" + toPEM("x509 -inform der -in \(file) -out cert.pem")
        }
        if parses({ d2i_PKCS12_bio($0, nil) }, PKCS12_free) {
            let part = wanted == .key ? "-nocerts -nodes -out key.pem" : "-nokeys -out cert.pem"
            return "is a PKCS#12 archive" + toPEM("pkcs12 -in \(file) \(part)")
        }
        if parses({ d2i_PKCS8_bio($0, nil) }, X509_SIG_free) {
            return "is an encrypted private key in DER form" + toPEM("pkey -inform der -in \(file) -out key.pem")
        }
        if parses({ d2i_PrivateKey_bio($0, nil) }, EVP_PKEY_free) {
            return "is a private key in DER form" + toPEM("pkey -inform der -in \(file) -out key.pem")
        }
        if parses({ d2i_PUBKEY_bio($0, nil) }, EVP_PKEY_free) {
            return "is a public key in DER form" + toPEM("pkey -pubin -inform der -in \(file) -out public.pem")
        }
        if parses({ OpaquePointer(d2i_PKCS7_bio($0, nil)) }, { PKCS7_free(UnsafeMutablePointer($0)) }) {
            return "is a PKCS#7 bundle in DER form" + toPEM("pkcs7 -inform der -in \(file) -print_certs -out cert.pem")
        }
        return nil
    }

    /// Describes what is wrong with a text file. Returns nil if it has none of the known mistakes.
    private static func textForm(_ content: [UInt8], _ file: String, _ wanted: Wanted) -> String? {
        if content.isEmpty { return "is empty" }
        let hasByteOrderMark = content.starts(with: [0xFF, 0xFE]) || content.starts(with: [0xFE, 0xFF])
        if hasByteOrderMark {
            return "is in UTF-16: convert it with `iconv -f utf-16 -t ascii \(file)`"
        }
        if content.starts(with: encodedStart) { return "is PEM in Base64: decode it with `base64 -d \(file)`" }

        let lines = content.split(separator: UInt8(ascii: "\n"))
        func has(_ starts: String...) -> Bool {
            starts.contains { start in lines.contains { $0.starts(with: start.utf8) } }
        }

        if wanted == .key {
            if has("-----BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED") {
                return "is an encrypted private key: remove its password with `openssl pkey -in \(file) -out key.pem`"
            }
            let hasKey = has("-----BEGIN PRIVATE", "-----BEGIN RSA", "-----BEGIN EC")
            return !hasKey && has("-----BEGIN CERTIFICATE") ? "contains a certificate, but no private key" : nil
        }

        if has("-----BEGIN CERTIFICATE-") { return nil }
        if has("-----BEGIN PKCS7") {
            return "is a PKCS#7 bundle" + toPEM("pkcs7 -in \(file) -print_certs -out cert.pem")
        }
        if has("-----BEGIN CERTIFICATE REQUEST") { return "is a request for a certificate: have the CA sign it" }
        let hasKey = has("-----BEGIN PRIVATE", "-----BEGIN RSA", "-----BEGIN EC", "-----BEGIN ENCRYPTED")
        return hasKey ? "contains a key, but no certificate" : nil
    }

    /// Returns whether a setting contains the text of a PEM file, or that text in Base64, instead of a file's name.
    static func isContent(_ path: String) -> Bool {
        let text = path.utf8.drop { $0 <= UInt8(ascii: " ") }
        return text.starts(with: "-----BEGIN".utf8) || text.starts(with: encodedStart)
            || text.contains(UInt8(ascii: "\n"))
    }

    /// The beginning of a PEM file in Base64, which is how Kubernetes' Secrets store it.
    private static let encodedStart = Array("LS0tLS1CRUdJT".utf8)

    private static func toPEM(_ command: String) -> String {
        ", but PEM is needed: convert it with `openssl \(command)`"
    }
}
