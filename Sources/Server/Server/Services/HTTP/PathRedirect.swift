import MartletPrimitives
import MartletTransport

/// Redirects a path that has empty segments or dots, as from an endpoint that ends with a slash. Such a path is not
/// served, because a reverse proxy may have applied the access rules of another path to it. Source: Go's `ServeMux`,
/// which etcd uses.
enum PathRedirect {
    /// Returns nil for a clean path. OPTIONS has the same response on every path.
    static func response(to request: HTTPRequest) -> HTTPResponse? {
        guard request.path.starts(withByte: "/"), request.method != "OPTIONS" else { return nil }

        var segments: [Substring] = []
        for segment in request.path.split(atByte: "/") where segment != "." {
            if segment == ".." { _ = segments.popLast() } else { segments.append(segment) }
        }

        let keepsTrailingSlash = request.path.unicodeScalars.last == "/" && !segments.isEmpty
        let clean = "/" + segments.joined(separator: "/") + (keepsTrailingSlash ? "/" : "")
        guard clean != request.path else { return nil }

        // A browser reads `/\host` as the address of another site.
        let location = clean.replacing(bytes: ["\\": "%5C", "\t": "%09"])
        let query = request.query.isEmpty ? "" : "?" + request.query
        return HTTPResponse(status: 307, headers: [("location", location + query)])
    }
}
