import CMartletOpenSSL
import MartletPrimitives

/// The conditions for a peer's certificate, in addition to a valid chain. It is a plain value, so that it can be tested
/// without a handshake.
struct PeerPolicy: Sendable {
    /// For clients: the host name or address of the server.
    var expectedHost: String?
    /// For clients: the digest of a key that proves the server's identity in place of `expectedHost`.
    var knownKey: [UInt8]?
    var allowedHostnames: [String] = []
    var allowedCommonNames: [String] = []
    /// Revoked serial numbers, big-endian without leading zeros. As in etcd, the issuer is not compared.
    var revokedSerials: Set<[UInt8]> = []

    /// Checks one certificate of the chain. Returns the X509_V_ERR code and the reason if it is refused, or nil if it
    /// is valid.
    ///
    /// - Parameter isLeaf: Whether this is the peer's own certificate. Names are checked only for that one.
    func refusal(of certificate: OpaquePointer, isLeaf: Bool) -> (code: Int32, message: String)? {
        if !revokedSerials.isEmpty, revokedSerials.contains(PeerCertificate.serialNumber(of: certificate)) {
            let name = (try? PeerCertificate(certificate))?.commonName ?? ""
            return (X509_V_ERR_CERT_REVOKED, "the certificate of \"\(name)\" is revoked")
        }

        let checksNames = expectedHost != nil || !allowedHostnames.isEmpty || !allowedCommonNames.isEmpty
        guard isLeaf, checksNames else { return nil }

        let leaf: PeerCertificate
        do {
            leaf = try PeerCertificate(certificate)
        } catch {
            return (X509_V_ERR_UNSPECIFIED, error.message)
        }

        if let expectedHost, !leaf.isValid(for: expectedHost), leaf.keyDigest != knownKey {
            let names = (leaf.dnsNames + leaf.addresses).joined(separator: ", ")
            return (
                X509_V_ERR_HOSTNAME_MISMATCH,
                "the certificate of \"\(leaf.commonName)\" is valid for \(names.isEmpty ? "no host" : names), "
                    + "not for \(expectedHost)"
            )
        }

        return leaf.refusal(allowedHostnames: allowedHostnames, allowedCommonNames: allowedCommonNames)
            .map { (X509_V_ERR_CERT_REJECTED, $0) }
    }
}

extension PeerCertificate {
    /// The reason why the certificate has none of the allowed names; nil if it has one. An empty list allows every
    /// name.
    package func refusal(allowedHostnames: [String], allowedCommonNames: [String]) -> String? {
        if !allowedHostnames.isEmpty, !allowedHostnames.contains(where: isValid(for:)) {
            return "the certificate of \"\(commonName)\" is valid for none of the allowed host names"
        }

        // The names are compared as bytes, because Swift's strings treat different Unicode forms of a name as equal.
        let hasAllowedName = allowedCommonNames.contains { $0.utf8.elementsEqual(commonName.utf8) }
        if !allowedCommonNames.isEmpty, !hasAllowedName {
            return "the common name \"\(commonName)\" is none of the allowed ones"
        }
        return nil
    }
}

/// Verifies the certificates of one connection. Its SSL object refers to it. Owner: the session, on its event loop.
final class PeerVerifier {
    let policy: PeerPolicy
    /// The reason for the first refusal.
    private(set) var refusal: TLSError?

    init(policy: PeerPolicy) { self.policy = policy }

    /// OpenSSL's verify callback. OpenSSL calls it for each certificate of the chain, from the root to the peer's own,
    /// with its own verdict. A certificate that OpenSSL refuses is accepted only if OpenSSL had chosen the wrong
    /// issuer, or if Go would accept its purpose.
    static let callback: @convention(c) (Int32, OpaquePointer?) -> Int32 = { accepted, store in
        guard let store, let ssl = martlet_store_ctx_ssl(store), let owner = martlet_ssl_owner(ssl) else { return 0 }
        let verifier = Unmanaged<PeerVerifier>.fromOpaque(owner).takeUnretainedValue()
        return verifier.check(store, accepted: accepted == 1) ? 1 : 0
    }

    /// The errors for an issuer that is missing, or that has the right name but did not sign. OpenSSL reports
    /// "self-signed" if a certificate has its CA's name and no key identifier. Go's x509 makes such certificates.
    private static let issuerErrors: Set<Int32> = [
        X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
        X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN, X509_V_ERR_CERT_SIGNATURE_FAILURE,
    ]

    private func check(_ store: OpaquePointer, accepted: Bool) -> Bool {
        let certificate = X509_STORE_CTX_get_current_cert(store)
        if !accepted {
            if let certificate, Self.isAcceptedByGo(certificate, store) {
                // OpenSSL passes the certificate here once more, for the checks below.
                X509_STORE_CTX_set_error(store, X509_V_OK)
                return true
            }
            refuse(Self.error(of: certificate.flatMap { try? PeerCertificate($0) }, store))
            return false
        }

        guard let certificate else { return true }
        let isLeaf = X509_STORE_CTX_get_error_depth(store) == 0
        guard let refusal = policy.refusal(of: certificate, isLeaf: isLeaf) else { return true }

        X509_STORE_CTX_set_error(store, refusal.code)
        refuse(TLSError(.peerCertificate, refusal.message))
        return false
    }

    private static func error(of certificate: PeerCertificate?, _ store: OpaquePointer) -> TLSError {
        let code = X509_STORE_CTX_get_error(store)
        let reason = X509_verify_cert_error_string(Int(code)).map { String(cString: $0) } ?? "unknown reason"
        let name = certificate?.commonName ?? ""
        var error = TLSError(.peerCertificate, "the certificate of \"\(name)\" was refused: \(reason)")
        error.isOfUnknownCA = issuerErrors.contains(code)

        guard let certificate else { return error }
        if code == X509_V_ERR_CERT_NOT_YET_VALID {
            error.message +=
                " (it is valid from \(UTCTime.day(Int(certificate.notBefore))), and \(OwnClock.text))"
        } else if code == X509_V_ERR_CERT_HAS_EXPIRED {
            error.message += " (it expired on \(UTCTime.day(Int(certificate.notAfter))), and \(OwnClock.text))"
            // OpenSSL checks a certificate's time only after its signature, so the name can be trusted.
            if X509_STORE_CTX_get_error_depth(store) == 0 {
                error.expired = TLSError.Expired(commonName: name, notAfter: certificate.notAfter)
            }
        }
        return error
    }

    private static func isAcceptedByGo(_ certificate: OpaquePointer, _ store: OpaquePointer) -> Bool {
        let error = X509_STORE_CTX_get_error(store)
        // This does not accept an issuer that is not a CA, because OpenSSL reports a different error for that.
        if error == X509_V_ERR_INVALID_PURPOSE { return martlet_store_ctx_allows_role(store, certificate) == 1 }
        return issuerErrors.contains(error) && martlet_store_ctx_is_vouched_for(store, certificate) == 1
    }

    private func refuse(_ error: TLSError) {
        if refusal == nil { refusal = error }
    }
}
