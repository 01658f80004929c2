import Glibc
import MartletPrimitives

/// The URL of a server: the address on which it listens, or at which others reach it.
///
/// The rules and the errors are those of etcd's `types.NewURLs`. The host is normalised (lower case, the shortest form
/// of an IPv6 address), so that two spellings of an address are equal.
package struct ServerURL: Sendable, Hashable, CustomStringConvertible {
    package enum Scheme: String, Sendable { case http, https, unix, unixs }

    package let scheme: Scheme
    package let address: ServerAddress

    package var isSecure: Bool { scheme == .https || scheme == .unixs }
    /// The host name, or the IP address without brackets. Empty for all addresses; nil for a unix socket.
    package var host: String? {
        if case .tcp(let host, _) = address { host } else { nil }
    }

    /// The normalised URL, as it is advertised to others.
    package var description: String {
        switch address {
        case .tcp(let host, let port): "\(scheme)://\(ServerAddress.join(Self.escaped(host), port))"
        case .unix(let path): "\(scheme)://\(path)"
        }
    }

    /// `http://localhost:port`, the default of most flags.
    package static func localhost(port: Int) -> ServerURL {
        ServerURL(scheme: .http, address: .tcp(host: "localhost", port: port))
    }

    private init(scheme: Scheme, address: ServerAddress) {
        self.scheme = scheme
        self.address = address
    }

    /// The scheme that the text begins with; nil without one.
    package static func scheme(of text: some StringProtocol) -> Scheme? {
        text.firstIndex(of: ":").flatMap { Scheme(rawValue: text[..<$0].lowercased()) }
    }

    /// Parses `http://host:port`, `https://host:port`, `unix://path` or `unixs://path`.
    ///
    /// - Parameter defaultPort: allows a URL without a port, and with a path, which is ignored.
    package init(_ text: some StringProtocol, defaultPort: Substring? = nil) throws(ServerURLError) {
        let text = text.trimmed
        guard let scheme = Self.scheme(of: text) else {
            throw ServerURLError("URL scheme must be http, https, unix, or unixs: \(text)")
        }
        self.scheme = scheme

        var rest = text.dropFirst(scheme.rawValue.count + 1)
        let hasAuthority = rest.hasPrefix("//")
        if hasAuthority { rest = rest.dropFirst(2) }

        if scheme == .unix || scheme == .unixs {
            guard !rest.isEmpty else { throw ServerURLError("URL has no socket path: \(text)") }
            address = .unix(path: String(rest))
            return
        }

        let authority = rest.prefix { !"/?#".contains($0) }
        guard hasAuthority, let (host, port) = ServerAddress.split(authority),
            let number = (port ?? defaultPort).flatMap({ UInt16(port: $0) })
        else { throw ServerURLError("URL address does not have the form \"host:port\": \(text)") }
        guard authority.endIndex == rest.endIndex || defaultPort != nil else {
            throw ServerURLError("URL must not contain a path: \(text)")
        }

        address = .tcp(host: try Self.normalized(host, in: text), port: Int(number))
    }

    /// Parses an endpoint from a client's flags. The scheme and the port, 2379, may be missing.
    package init?(endpoint text: String, defaultScheme: Scheme = .http) {
        let whole = Self.scheme(of: text) == nil ? "\(defaultScheme)://\(text)" : text
        guard let url = try? ServerURL(whole, defaultPort: "2379"), url.host != "" else { return nil }
        self = url
    }

    /// Parses a comma-separated list. An empty text gives an empty list. An empty part is an error, as in etcd.
    package static func list(_ text: String) throws(ServerURLError) -> [ServerURL] {
        var urls: [ServerURL] = []
        if text.isEmpty { return urls }
        for part in text.split(separator: ",", omittingEmptySubsequences: false) { urls.append(try ServerURL(part)) }
        return urls
    }

    // MARK: Hosts

    private static func normalized(_ host: Substring, in text: String) throws(ServerURLError) -> String {
        if host.contains(":") {
            guard let address = IPv6Text.shortest(host) else {
                throw ServerURLError("invalid IPv6 address \"\(host)\" in URL: \(text)")
            }
            return address
        }

        let refused = host.first { character in
            !(character.isLetter || character.isNumber || "-._~".contains(character))
        }
        if let refused { throw ServerURLError("invalid character \"\(refused)\" in host name: \(text)") }
        if isPlaceholder(host) {
            throw ServerURLError("\"\(host)\" is a placeholder: write the address or name of the host: \(text)")
        }

        return host.lowercased()
    }

    /// Returns whether the host is a placeholder from a manual that was never replaced, such as `NODE_IP`. Other names
    /// may contain `_`.
    private static func isPlaceholder(_ host: Substring) -> Bool {
        host.contains("_") && host.utf8.allSatisfy { $0 == UInt8(ascii: "_") || (0x41...0x5a).contains($0) }
    }

    /// Escapes the `%` before a zone, which is `%25` in a URL (RFC 6874).
    private static func escaped(_ host: String) -> String {
        guard let percent = host.firstIndex(of: "%") else { return host }
        return host[..<percent] + "%25" + host[host.index(after: percent)...]
    }
}

/// The error for an invalid URL or an invalid list of members, with etcd's text.
package struct ServerURLError: Error, Sendable, Equatable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}

/// An address to connect to, or to listen on.
package enum ServerAddress: Sendable, Hashable {
    /// A host name, or an IP address without brackets. An empty host means all addresses of this machine.
    case tcp(host: String, port: Int)
    case unix(path: String)

    /// Formats `host:port`, with brackets around an IPv6 address.
    package static func join(_ host: String, _ port: Int) -> String {
        host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }

    /// Splits `host:port`. The port is nil if it is missing. Returns nil for an IPv6 address without brackets, whose
    /// end looks like a port, and for misplaced brackets.
    package static func split(_ text: Substring) -> (host: Substring, port: Substring?)? {
        if text.hasPrefix("[") {
            guard let bracket = text.firstIndex(of: "]") else { return nil }
            let host = text[text.index(after: text.startIndex)..<bracket]
            let tail = text[text.index(after: bracket)...]
            guard host.contains(":") else { return nil }
            if tail.isEmpty { return (host, nil) }
            return tail.hasPrefix(":") ? (host, tail.dropFirst()) : nil
        }

        guard let colon = text.lastIndex(of: ":") else { return text.contains("]") ? nil : (text, nil) }
        let host = text[..<colon]
        guard !host.contains(":"), !host.contains("]") else { return nil }
        return (host, text[text.index(after: colon)...])
    }
}

extension UInt16 {
    /// Parses a port, which must have only digits and no sign.
    package init?(port text: Substring) {
        guard !text.isEmpty, text.utf8.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        self.init(text)
    }
}

/// Normalises IPv6 addresses.
enum IPv6Text {
    /// The shortest form of an address (RFC 5952), followed by `%` and its zone if it has one. Nil for an invalid
    /// address.
    static func shortest(_ text: Substring) -> String? {
        let parts = text.split(separator: "%", maxSplits: 1, omittingEmptySubsequences: false)
        var bytes = [UInt8](repeating: 0, count: 16)
        guard inet_pton(AF_INET6, String(parts[0]), &bytes) == 1 else { return nil }

        var buffer = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
        guard inet_ntop(AF_INET6, bytes, &buffer, socklen_t(buffer.count)) != nil else { return nil }
        let address = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)

        guard parts.count == 2 else { return address }
        // In a URL, the `%` before a zone is written as `%25`.
        let isEscaped = parts[1].hasPrefix("25") && parts[1].count > 2
        let zone = isEscaped ? parts[1].dropFirst(2) : parts[1]
        return zone.isEmpty ? nil : "\(address)%\(zone)"
    }
}
