import MartletAuth
import MartletPrimitives
import MartletTransportSecurity

/// Makes and reads tokens of kind `jwt`. They hold a user's name, the auth revision, and an expiry time. Source: RFC
/// 7519; the claims are etcd's.
final class JSONWebTokens: Sendable {
    private let key: SignatureKey
    private let timeToLiveSeconds: Int64

    /// - Parameter options: `sign-method`, `priv-key`, `pub-key` and `ttl`. With a public key alone, tokens can be
    ///   verified but not issued.
    init(_ options: [String: String]) throws(ConfigurationError) {
        guard let algorithm = SignatureKey.Algorithm(rawValue: options["sign-method"] ?? "") else {
            throw ConfigurationError(
                "--auth-token: sign-method must be one of "
                    + SignatureKey.Algorithm.allCases.map(\.rawValue).joined(separator: ", "))
        }

        let lifetime = options["ttl"].flatMap { $0.isEmpty ? nil : $0 } ?? "5m"
        guard let duration = GoDuration(lifetime) else {
            throw ConfigurationError("--auth-token: invalid ttl \"\(lifetime)\"")
        }
        timeToLiveSeconds = duration.nanoseconds / 1_000_000_000

        do throws(TLSError) {
            key = try SignatureKey(
                algorithm, privateKeyFile: options["priv-key"] ?? "", publicKeyFile: options["pub-key"] ?? "")
        } catch { throw ConfigurationError("--auth-token: \(error.message)") }
    }

    /// Returns a token for an authenticated user, or nil if only a public key is configured.
    ///
    /// - Parameter now: seconds since 1970.
    func make(_ caller: Caller, now: Int64) -> Bytes? {
        var claims = JSONText()
        claims.object { json in
            json.field("exp", now + timeToLiveSeconds)
            json.field("revision", caller.revision)
            json.field("username", String(decoding: caller.name.array, as: UTF8.self))
        }

        let header = Array("{\"alg\":\"\(key.algorithm.rawValue)\",\"typ\":\"JWT\"}".utf8)
        let signed = Base64.url.encode(header) + [UInt8(ascii: ".")] + Base64.url.encode(claims.bytes)
        guard let signature = key.sign(signed) else { return nil }
        return Bytes(signed + [UInt8(ascii: ".")] + Base64.url.encode(signature))
    }

    /// Returns the token's user and its expiry in seconds since 1970; nil for an invalid token.
    func read(_ token: Bytes, now: Int64) -> (caller: Caller, expiry: Int64)? {
        let parts = token.array.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, let signature = Base64.url.decode(parts[2]),
            key.verify(signature, of: Array(token.array.prefix(parts[0].count + 1 + parts[1].count)))
        else { return nil }

        guard let header = Self.values(parts[0]), header["alg"] == .text(key.algorithm.rawValue) else { return nil }

        guard let claims = Self.values(parts[1]), case .text(let name)? = claims["username"],
            case .number(let revision)? = claims["revision"], revision >= 0, revision < 0x1p63
        else { return nil }

        // Both limits of the validity period are optional.
        guard case .number(let expiry) = claims["exp", default: .number(0x1p62)],
            case .number(let start) = claims["nbf", default: .number(0)],
            Double(now) < expiry, Double(now) >= start
        else { return nil }

        return (Caller(name: Bytes(utf8: name), revision: UInt64(revision)), Int64(min(expiry, 0x1p62)))
    }

    private enum Value: Equatable {
        case text(String)
        case number(Double)
    }

    /// Decodes a base64 JSON object and returns its string and number fields; nil for malformed input.
    private static func values(_ text: ArraySlice<UInt8>) -> [String: Value]? {
        guard let bytes = Base64.url.decode(text) else { return nil }

        var json = JSONScanner(bytes)
        var values: [String: Value] = [:]
        do throws(JSONError) {
            try json.object { (json, name) throws(JSONError) in
                switch json.peek() ?? 0 {
                case UInt8(ascii: "\""): values[name] = .text(try json.string())
                case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"):
                    values[name] = Double(try json.number()).map { .number($0) }
                default: try json.skip()
                }
            }
        } catch { return nil }

        return json.peek() == nil ? values : nil
    }
}

/// Remembers tokens that were verified, because a signature costs more to check than most requests.
struct KnownJWTs {
    private static let countMax = 4096

    private typealias Claims = (caller: Caller, expiry: Int64)

    private var callers: [Bytes: Claims] = [:]
    /// The most recent token. Consecutive calls often share a token, and comparing it is cheaper than hashing it.
    private var last: (token: Bytes, claims: Claims)?

    mutating func caller(of token: UnsafeRawBufferPointer, _ tokens: JSONWebTokens) -> Caller? {
        let now = Int64(WallClock.nanoseconds() / 1_000_000_000)
        if last?.token.withUnsafeBytes({ isSameSecret($0, token) }) != true {
            let token = Bytes(copying: token)
            last = claims(of: token, tokens, now: now).map { (token, $0) }
        }

        guard let claims = last?.claims, now < claims.expiry else { return nil }
        return claims.caller
    }

    private mutating func claims(of token: Bytes, _ tokens: JSONWebTokens, now: Int64) -> Claims? {
        if let known = callers[token] { return known }
        guard let read = tokens.read(token, now: now) else { return nil }

        if callers.count >= Self.countMax { callers = [:] }
        callers[token] = read
        return read
    }

    /// Compares in constant time, so that timing does not reveal where two tokens differ. `CRYPTO_memcmp` would be
    /// slower, because it is not vectorised.
    private func isSameSecret(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Bool {
        guard a.count == b.count else { return false }

        var difference: UInt8 = 0
        for position in 0..<a.count { difference |= a[position] ^ b[position] }
        return difference == 0
    }
}
