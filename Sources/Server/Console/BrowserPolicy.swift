import MartletTransport
import NIOCore

/// Keeps other web sites from using an operator's browser to reach the console. The defaults of `--cors` and
/// `--host-whitelist` allow everything, so the console has stricter rules.
package struct BrowserPolicy: Sendable {
    /// The page may load only its own files, and its scripts cannot turn text into markup. No header allows CORS.
    static let headers: [(name: String, value: String)] = [
        (
            "content-security-policy",
            "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
                + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
                + "require-trusted-types-for 'script'; trusted-types default"
        ),
        ("x-content-type-options", "nosniff"), ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "same-origin"), ("cache-control", "no-store"),
    ]

    private let names: [String]
    private let hasWhitelist: Bool

    /// - Parameter ownNames: The hosts of the member's URLs.
    package init(whitelist: Set<String>, ownNames: [String]) {
        hasWhitelist = !whitelist.isEmpty && !whitelist.contains("*")
        names = (Array(whitelist) + (hasWhitelist ? [] : ownNames + ["localhost"])).map { $0.lowercased() }
    }

    /// Refuses DNS rebinding: a site points its own name to the member. With TLS, the certificate prevents that.
    func checkHost(_ request: HTTPRequest) throws(ConsoleError) {
        let name = request.hostName.lowercased()
        if request.connection.isSecure || names.contains(name) { return }
        // A page cannot set a header that begins with "sec-".
        let isTool = request.header("sec-martlet-tool") != nil
        if !hasWhitelist, isTool || (try? SocketAddress(ipAddress: name, port: 0)) != nil { return }
        throw ConsoleError(421, "the console is not served under the host name of the request: see --host-whitelist")
    }

    /// Refuses requests from other sites. They could not read the response, but could start scans and time them.
    func checkOrigin(_ request: HTTPRequest) throws(ConsoleError) {
        if request.isCrossOrigin {
            throw ConsoleError(403, "the console does not respond to requests from other web sites")
        }
    }
}
