package import Transport

/// A server's address as given in `--endpoints`: a `ServerURL` whose scheme and port may be missing. The default port
/// is 2379. A path after the port is ignored.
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

    /// Returns nil if the text has none of these forms.
    package init?(_ text: String) {
        description = text
        let hasScheme = ServerURL.scheme(of: text) != nil
        guard let url = ServerURL(endpoint: text) else { return nil }
        address = url.address
        security = !hasScheme ? .configured : url.isSecure ? .tls : .plaintext
    }
}
