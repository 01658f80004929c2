package import MartletTransport

/// A server's address as given in `--endpoints`: a `ServerURL` whose scheme and port may be missing. The default port
/// is 2379. As in etcd's client, a missing host is this machine, any host may have brackets, and a user before the host
/// and a path after the port are ignored.
package struct Endpoint: Sendable, Hashable, CustomStringConvertible {
    /// The use of TLS that the scheme demands. For an endpoint without a scheme it is `configured`: the client's
    /// settings decide.
    package enum Security: Sendable, Hashable {
        case configured
        case plaintext
        case tls
    }

    package let address: ServerAddress
    package let security: Security
    /// The original text.
    package let description: String

    /// Returns nil if the text is not a valid endpoint.
    package init?(_ text: String) {
        description = text
        let hasScheme = ServerURL.scheme(of: text) != nil
        guard let url = ServerURL(endpoint: Self.normalized(text)) else { return nil }

        address = url.address
        if hasScheme {
            security = url.isSecure ? .tls : .plaintext
        } else {
            security = .configured
        }
    }

    /// Rewrites the spellings that only clients accept into a form that `ServerURL` parses.
    private static func normalized(_ text: String) -> String {
        var rest = text[...]
        if let scheme = ServerURL.scheme(of: text) {
            rest = rest.dropFirst(scheme.rawValue.count + 1)
            guard scheme == .http || scheme == .https, rest.hasPrefix("//") else { return text }
            rest = rest.dropFirst(2)
        }

        let head = text[..<rest.startIndex]
        if let at = rest.prefix(while: { !"/?#".contains($0) }).lastIndex(of: "@") { rest = rest[at...].dropFirst() }
        if rest.hasPrefix(":") { return "\(head)127.0.0.1\(rest)" }

        // A member that listens on `[::]` may have only IPv4 addresses, so the IPv6 loopback address would not reach
        // it.
        if rest.hasPrefix("[::]:") { return "\(head)localhost\(rest.dropFirst(4))" }

        // Only an IPv6 address keeps its brackets.
        if rest.hasPrefix("["), let bracket = rest.firstIndex(of: "]"), !rest[..<bracket].contains(":"),
            rest[bracket...].hasPrefix("]:")
        {
            return "\(head)\(rest[..<bracket].dropFirst())\(rest[bracket...].dropFirst())"
        }

        return "\(head)\(rest)"
    }
}
