import NIOCore

/// Detects plaintext in the first bytes of a TLS connection, before OpenSSL gets them, so that the error is clear.
///
/// Usually the first byte is enough. A TLS connection begins with a handshake record (22); a server can also send an
/// alert (21). For any other byte, up to five bytes are collected to recognise HTTP.
struct PlaintextDetector {
    enum Verdict: Equatable {
        case tls
        /// The peer does not use TLS. Wait for the rest of the first five bytes.
        case undecided
        case plaintext(TLSError, response: String?)
    }

    private let role: TLSRole
    private var held: [UInt8] = []

    private static let alertRecord: UInt8 = 21
    private static let handshakeRecord: UInt8 = 22
    private static let heldBytes = 5
    /// A fatal alert "unexpected message" (RFC 8446, 5.1 and 6). It tells a client without TLS what is wrong.
    private static let alert = "\u{15}\u{3}\u{3}\u{0}\u{2}\u{2}\u{a}"

    init(role: TLSRole) { self.role = role }

    /// Checks the next bytes without consuming them. After `undecided`, do not pass the same bytes again.
    mutating func inspect(_ bytes: ByteBuffer) -> Verdict {
        if held.isEmpty {
            guard let first = bytes.readableBytesView.first else { return .undecided }
            let isServerAlert = role == .client && first == Self.alertRecord
            if first == Self.handshakeRecord || isServerAlert { return .tls }
        }

        held.append(contentsOf: bytes.readableBytesView.prefix(Self.heldBytes - held.count))
        return held.count < Self.heldBytes ? .undecided : verdict()
    }

    /// Returns whether `bytes`, the first ones of a client, are not TLS.
    static func isPlaintext(firstOf bytes: ByteBuffer) -> Bool {
        bytes.readableBytesView.first.map { $0 != handshakeRecord } ?? false
    }

    /// Returns the error for a connection that closes now; nil if no bytes were collected.
    func atEnd() -> TLSError? {
        guard !held.isEmpty, case .plaintext(let error, _) = verdict() else { return nil }
        return error
    }

    private func verdict() -> Verdict {
        let text = String(decoding: held.map { $0 >= 0x20 && $0 < 0x7f ? $0 : UInt8(ascii: "?") }, as: UTF8.self)
        if role == .client {
            let what = text.hasPrefix("HTTP/") ? "the server responded in plain HTTP" : "the server does not speak TLS"
            return .plaintext(
                TLSError(.plaintext, "first record does not look like a TLS handshake: \(what) (\"\(text)\")"),
                response: nil)
        }

        // Go's net/http recognises the same methods, and sends the same response to this mistake.
        if ["GET /", "HEAD ", "POST ", "PUT /", "OPTIO"].contains(text) {
            return .plaintext(
                TLSError(.plaintext, "client sent an HTTP request to an HTTPS server"),
                response: "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
        }

        let what = text.hasPrefix("PRI *") ? "the client speaks HTTP/2 without TLS" : "the client does not speak TLS"
        return .plaintext(
            TLSError(.plaintext, "first record does not look like a TLS handshake: \(what) (\"\(text)\")"),
            response: Self.alert)
    }
}
