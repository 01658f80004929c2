import Transport

/// Which web pages may use the HTTP side, and under which host names it may be asked without TLS. The latter keeps pages
/// from reaching a member by a name of their own that points to its address. Source: etcd's `--cors` and
/// `--host-whitelist`.
struct HTTPAccess {
    private let origins: Set<String>
    private let hosts: Set<String>

    init(_ configuration: ServerConfiguration) {
        origins = configuration.allowedOrigins
        hosts = configuration.allowedHosts
    }

    /// False: the request has been refused. Else the answer will say whether the page that asks may read it.
    func admits(_ request: HTTPRequest, _ reply: HTTPReply) -> Bool {
        if !request.connection.isSecure, !Self.isListed(request.hostName, in: hosts) {
            let text = "this member is not served under the host name of the request: see --host-whitelist\n"
            reply.send(HTTPResponse(status: 421, text: text))
            return false
        }
        // A browser that has a certificate for the console presents it for the requests of any site.
        if request.connection.peerIdentity != nil, let origin = request.header("origin"), request.isCrossOrigin,
            !origins.contains(origin)
        {
            let text = "a web site may use a client certificate only if --cors names its origin\n"
            reply.send(HTTPResponse(status: 403, text: text))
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

    private static func isListed(_ name: String, in list: Set<String>) -> Bool {
        list.isEmpty || list.contains("*") || list.contains(name)
    }
}
