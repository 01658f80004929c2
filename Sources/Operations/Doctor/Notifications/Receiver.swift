import MartletClient
import MartletHost
import MartletPrimitives
package import MartletToolSupport
import MartletTransport
import NIOCore

/// The URL of `--notify` or `--heartbeat`. Its path is usually the only secret, so no error repeats more than the host.
package struct Receiver {
    private static let timeout = TimeAmount.seconds(20)

    let url: String
    private let flag: String
    private let endpoint: Endpoint
    private let target: String
    private let headers: [(String, String)]

    package init(_ url: String, flag: String) throws(CommandError) {
        let refusal = CommandError.badArguments("\(flag) takes a URL with http:// or https://, and without spaces")
        guard let scheme = ServerURL.scheme(of: url), scheme == .http || scheme == .https,
            url.utf8.allSatisfy({ (0x21...0x7e).contains($0) }), url.dropFirst(scheme.rawValue.count).hasPrefix("://")
        else { throw refusal }

        let rest = url.dropFirst(scheme.rawValue.count + 3).prefix { $0 != "#" }
        let authority = rest.prefix { $0 != "/" && $0 != "?" }
        let at = authority.lastIndex(of: "@")
        let host = at.map { authority[$0...].dropFirst() } ?? authority
        guard let server = try? ServerURL("\(scheme)://\(host)", defaultPort: scheme == .https ? "443" : "80"),
            server.host != "", let endpoint = Endpoint(server.description)
        else { throw refusal }

        var headers = [("User-Agent", "martletctl")]
        if let at {
            let user = authority[..<at]
            let pair = Self.unescaped(user) + (user.contains(":") ? [] : [UInt8(ascii: ":")])
            headers.append(("Authorization", "Basic " + String(decoding: Base64.standard.encode(pair), as: UTF8.self)))
        }

        let path = String(rest[authority.endIndex...])
        self.url = url
        self.flag = flag
        self.endpoint = endpoint
        self.headers = headers
        target = path.hasPrefix("/") ? path : "/" + path
    }

    func post(_ text: String) async throws(CommandError) {
        var request = HTTPClient.Request(method: "POST", target, body: Array(text.utf8))
        request.headers = headers
        request.contentType = "text/plain; charset=utf-8"
        try await send(request)
    }

    package func postTest() async throws(CommandError) {
        try await post("Martlet on \(HostNetwork.fullHostName): This is a test. Findings will arrive here.")
    }

    package func fetch() async throws(CommandError) {
        var request = HTTPClient.Request(target)
        request.headers = headers
        try await send(request)
    }

    private func send(_ request: HTTPClient.Request) async throws(CommandError) {
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try await HTTPClient.send(request, to: endpoint, timeout: Self.timeout)
        } catch { throw CommandError(.badConnection, "\(flag): cannot reach \(endpoint): \(error)") }

        // Healthchecks sends this response for a check that does not exist.
        if response.text.trimmed == "OK (not found)" {
            throw CommandError(
                .badConnection, "\(flag): \(endpoint) responds \"OK (not found)\": it does not know this URL")
        }

        let status = response.status
        guard (200..<300).contains(status) else {
            let hint = (300..<400).contains(status) ? ": give the URL to which it redirects" : ""
            throw CommandError(.badConnection, "\(flag): \(endpoint) responds with the status \(status)\(hint)")
        }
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
