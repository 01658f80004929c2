import CMartletOpenSSL

/// An error of TLS: the only error type of this module.
package struct TLSError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Code: Sendable, Equatable {
        /// The configuration contradicts itself, or has an unknown cipher suite or version.
        case configuration
        /// A file cannot be read or is too large.
        case file
        /// A certificate, CA or revocation file is malformed or empty.
        case certificate
        /// A private key is malformed or encrypted, or does not belong to the certificate.
        case key
        /// OpenSSL could not make an object, because it has no memory or lacks a part.
        case library
        /// The peer ended the handshake, or both sides have no version, cipher or protocol in common.
        case handshake
        /// The handshake took longer than `TLSLimits.handshakeTimeoutMilliseconds`.
        case handshakeTimeout
        /// The connection ended before the handshake did: a port scan, a TCP health check or a lost peer.
        case closedDuringHandshake
        /// The peer's certificate is missing, expired, revoked, from an unknown CA, or for another name.
        case peerCertificate
        /// The peer has sent an alert with the reason why it refused the connection.
        case alert
        /// The first bytes are not TLS. One side uses plaintext and the other TLS.
        case plaintext
        /// An invalid record after the handshake: corruption or an attack.
        case record
        /// The connection ended without close_notify, so the data before may be incomplete.
        case truncated
        /// A limit of `TLSLimits` was reached.
        case limit
    }

    package struct Expired: Sendable, Equatable {
        package let commonName: String
        package let notAfter: Int64
    }

    package var code: Code
    /// A sentence for the log. It names the file or the certificate.
    package var message: String
    /// The peer's certificate, if a trusted CA has signed it but it has expired.
    package var expired: Expired?
    /// True if no trusted CA has signed the peer's certificate.
    package var isOfUnknownCA = false

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package var description: String { "TLS: \(message)" }

    /// True if any port scanner can cause this error, so that a log need not treat it as important.
    package var isRoutine: Bool { code == .closedDuringHandshake || code == .truncated }

    /// True if another attempt would fail in the same way, because the two sides disagree about certificates or
    /// protocols.
    package var isLasting: Bool {
        switch code {
        case .peerCertificate, .alert, .plaintext, .handshake, .configuration: true
        default: false
        }
    }

    /// Returns the text of the oldest error in this thread's OpenSSL queue, and empties the queue.
    static func takeReason() -> (text: String, alert: Int32) {
        let error = ERR_get_error()
        ERR_clear_error()
        if error == 0 { return ("no reason given", 0) }

        let alert = martlet_error_alert(error)
        if alert != 0 { return (alertText(alert), alert) }
        if let text = ERR_reason_error_string(error) { return (String(cString: text), 0) }
        return ("error \(martlet_error_reason(error)) of library \(martlet_error_library(error))", 0)
    }

    /// The text of an alert (RFC 8446, section 6). OpenSSL's table lacks the newer ones.
    private static func alertText(_ alert: Int32) -> String {
        switch alert & 0xff {
        case 109: return "missing extension"
        case 116: return "certificate required"
        case 120: return "no application protocol"
        default: return SSL_alert_desc_string_long(alert).map { String(cString: $0) } ?? "\(alert)"
        }
    }

    /// Makes an error whose message ends with OpenSSL's reason.
    static func fromLibrary(_ code: Code, _ message: String) -> TLSError {
        TLSError(code, "\(message): \(takeReason().text)")
    }
}
