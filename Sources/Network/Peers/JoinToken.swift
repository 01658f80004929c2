package import MartletPrimitives
package import MartletTransport
package import MartletTransportSecurity
import MartletWire

/// The permission for one server to become a member. The cluster stores no tokens. The server gets the member ID that
/// its token names, so a token counts as used as soon as that ID has existed in the cluster.
///
/// A token is `prefix`, followed in URL-safe Base64 by the claims, the CA's seal of the claims, and four bytes of the
/// SHA-256 of both. The claims are a protobuf message: `TextFields` in field 1, the bootstrap ID in field 2 (which
/// 0.3.0 skips), and the flag for a store-only member in field 3.
package struct JoinToken: Sendable {
    private static let prefix = "martlet1."
    private static let sealBytes = 32
    private static let checksumBytes = 4

    /// The peer URLs of the members.
    package let urls: [ServerURL]
    /// The root of the peer certificates: its DER form in Base64.
    let root: String
    /// When the token expires, in seconds since 1970.
    package let expiry: Int64
    package let member: MemberID
    /// The member that is removed at the join; `.none` if the cluster grows.
    package let replaced: MemberID
    /// The cluster's bootstrap ID; 0 if the member that issued the token did not know it, or ran 0.3.0.
    package let bootstrap: UInt64
    /// True if the new member only votes and stores.
    package let isStoreOnly: Bool
    package let text: String
    private let claims: [UInt8]
    private let seal: [UInt8]

    /// Makes the text of a token for a new member ID.
    package static func make(
        urls: [String], root: PeerCertificate, expiry: Int64, replaced: MemberID, bootstrap: UInt64,
        isStoreOnly: Bool = false, authority: CertificateAuthority
    ) -> String {
        let member = UInt64.random(in: 1...UInt64.max)
        let texts = TextFields.encode(
            ["\(expiry)", "\(member)", "\(replaced.rawValue)", TextFields.text(root.der)] + urls)
        let history = Bytes(count: ProtoSize.uint64(2, bootstrap) + ProtoSize.bool(3, isStoreOnly)) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(2, bootstrap)
            writer.bool(3, isStoreOnly)
            writer.finish()
        }

        let claims = texts.array + history.array
        let sealed = claims + authority.seal(of: claims)
        return prefix + String(decoding: Base64.url.encode(sealed + checksum(sealed)), as: UTF8.self)
    }

    /// Returns nil if the text is not a token, or was truncated or mistyped.
    package init?(_ text: String) {
        guard text.hasPrefix(Self.prefix), let bytes = Base64.url.decode(text.utf8.dropFirst(Self.prefix.count))
        else { return nil }

        let sealed = Array(bytes.dropLast(Self.checksumBytes))
        guard bytes == sealed + Self.checksum(sealed) else { return nil }

        let claims = Array(sealed.dropLast(Self.sealBytes))
        guard let fields = TextFields.decode(Bytes(claims)),
            fields.count > 4, let expiry = Int64(fields[0]), let member = UInt64(fields[1]),
            let replaced = UInt64(fields[2]), let urls = try? fields.dropFirst(4).map({ try ServerURL($0) })
        else { return nil }

        self.urls = urls
        self.expiry = expiry
        self.member = MemberID(member)
        self.replaced = MemberID(replaced)
        self.text = text
        self.claims = claims
        bootstrap = (try? Self.number(2, in: Bytes(claims))) ?? 0
        isStoreOnly = (try? Self.number(3, in: Bytes(claims))) == 1
        root = fields[3]
        seal = Array(sealed.suffix(Self.sealBytes))
    }

    private static func number(_ field: UInt32, in claims: Bytes) throws(WireError) -> UInt64 {
        try claims.withUnsafeBytes { (bytes) throws(WireError) in
            var reader = ProtoReader(bytes)
            while let tag = try reader.nextField() {
                if tag == .varint(field) { return try reader.uint64() }
                try reader.skip(tag)
            }
            return 0
        }
    }

    /// Hides every token in a text that is logged. A mistake in a command line can put a token into any setting.
    package static func hidden(in text: String) -> String {
        var rest = text.utf8[...]
        var result: [UInt8] = []
        while let start = rest.indices.first(where: { rest[$0...].starts(with: prefix.utf8) }) {
            let body = rest[start...].dropFirst(prefix.utf8.count).prefix(while: isBodyByte)
            result += rest[..<body.startIndex]
            // A host name can start with the prefix too, but its labels have at most 63 characters.
            result += body.count < 64 ? Array(body) : Array("(hidden)".utf8)
            rest = rest[body.endIndex...]
        }
        return result.isEmpty ? text : String(decoding: result + rest, as: UTF8.self)
    }

    private static func isBodyByte(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return character.isASCII && (character.isLetter || character.isNumber || character == "-" || character == "_")
    }

    package var rootPEM: [UInt8] {
        var pem = Array("-----BEGIN CERTIFICATE-----\n".utf8)
        var rest = Array(root.utf8)[...]
        while !rest.isEmpty {
            pem += Array(rest.prefix(64)) + [UInt8(ascii: "\n")]
            rest = rest.dropFirst(64)
        }
        return pem + Array("-----END CERTIFICATE-----\n".utf8)
    }

    package func isMade(by authority: CertificateAuthority) -> Bool { authority.isSeal(seal, of: claims) }

    private static func checksum(_ bytes: [UInt8]) -> [UInt8] {
        Array(bytes.withUnsafeBytes(Digest.sha256).prefix(checksumBytes))
    }
}
