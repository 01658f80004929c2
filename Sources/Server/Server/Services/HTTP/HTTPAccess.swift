import MartletTransport

/// Checks the origin of HTTP requests, and the host name of those without TLS. The host check prevents DNS rebinding,
/// in which a web page points its own name at a member's address. Source: etcd's `--cors` and `--host-whitelist`.
struct HTTPAccess {
    private let origins: Set<String>
    private let hosts: Set<String>

    init(_ configuration: ServerConfiguration) {
        origins = configuration.allowedOrigins
        hosts = configuration.allowedHosts
    }

    /// Sends an error and returns false if the request is not allowed. Otherwise prepares the response's CORS headers.
    func admits(_ request: HTTPRequest, _ reply: HTTPReply) -> Bool {
        if !request.connection.isSecure, !Self.isListed(request.hostName, in: hosts) {
            let text = "this member is not served under the host name of the request: see --host-whitelist\n"
            reply.send(HTTPResponse(status: 421, text: text))
            return false
        }

        if let text = refusal(ofOtherSite: request) {
            reply.send(HTTPResponse(status: 403, text: text + " only if --cors names its origin\n"))
            return false
        }

        let origin = Self.isListed("*", in: origins) ? "*" : request.header("origin") ?? ""
        guard Self.isListed(origin, in: origins) else { return true }
        reply.commonHeaders = [
            (name: "access-control-allow-headers", value: "accept, content-type, authorization"),
            (name: "access-control-allow-methods", value: "POST, GET, OPTIONS, PUT, DELETE"),
            (name: "access-control-allow-origin", value: origin),
        ]
        return true
    }

    /// Returns nil unless the request comes from a page of another site that may not make it. Otherwise returns the
    /// first half of the error message, which `admits` completes.
    private func refusal(ofOtherSite request: HTTPRequest) -> String? {
        guard let origin = request.header("origin"), request.isCrossOrigin, !origins.contains(origin) else {
            return nil
        }

        // A browser presents client certificates and cookies even when another site makes the request.
        if request.connection.peerIdentity != nil { return "a web site may use a client certificate" }
        guard request.asksForWebSocket else { return nil }
        if request.cookie(Gateway.tokenCookie) != nil { return "a web site may use the token of a cookie" }
        // Browsers apply no CORS to WebSockets.
        return Self.isListed(origin, in: origins) ? nil : "a web site may open a WebSocket"
    }

    private static func isListed(_ name: String, in list: Set<String>) -> Bool {
        list.isEmpty || list.contains("*") || list.contains(name)
    }
}
