import MartletClient
import MartletPrimitives
import MartletTransport

/// The parts of a receiver's or a proxy's URL.
struct WebURL {
    let isSecure: Bool
    let host: String
    let endpoint: Endpoint
    /// The path, with the query.
    let target: String
    /// The user and the password, as the value of a header.
    let authorization: String?

    /// Returns nil unless the URL begins with `http://` or `https://`, and contains only printable ASCII.
    init?(_ url: String) {
        guard let scheme = ServerURL.scheme(of: url), scheme == .http || scheme == .https,
            url.utf8.allSatisfy({ (0x21...0x7e).contains($0) }), url.dropFirst(scheme.rawValue.count).hasPrefix("://")
        else { return nil }

        let rest = url.dropFirst(scheme.rawValue.count + 3).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let at = authority.lastIndex(of: "@")
        let address = at.map { authority[$0...].dropFirst() } ?? authority
        guard let server = try? ServerURL("\(scheme)://\(address)", defaultPort: scheme == .https ? "443" : "80"),
            case .tcp(let host, _) = server.address, !host.isEmpty, let endpoint = Endpoint(server.description)
        else { return nil }

        let path = String(rest[authority.endIndex...])
        isSecure = scheme == .https
        self.host = host
        self.endpoint = endpoint
        target = path.hasPrefix("/") ? path : "/" + path
        authorization = at.map { Self.basicAuthorization(of: authority[..<$0]) }
    }

    private static func basicAuthorization(of user: Substring) -> String {
        var pair = unescaped(user)
        if !user.contains(":") { pair.append(UInt8(ascii: ":")) }
        return "Basic " + String(decoding: Base64.standard.encode(pair), as: UTF8.self)
    }

    /// Decodes `%XX`.
    private static func unescaped(_ text: Substring) -> [UInt8] {
        var bytes: [UInt8] = []
        var rest = text
        while let first = rest.popFirst() {
            if first == "%", rest.count >= 2, let byte = UInt8(rest.prefix(2), radix: 16) {
                bytes.append(byte)
                rest = rest.dropFirst(2)
            } else {
                bytes += first.utf8
            }
        }
        return bytes
    }
}
