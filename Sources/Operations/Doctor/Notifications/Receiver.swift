import MartletClient
import MartletHost
import MartletPrimitives
package import MartletToolSupport
import NIOCore

/// The URL of `--notify` or `--heartbeat`. Its path is usually the only secret, so no error repeats more than the host.
package struct Receiver {
    private static let timeout = TimeAmount.seconds(20)

    let url: String
    private let flag: String
    private let parts: WebURL
    private let isTestOfTimer: Bool

    /// - Parameter isTestOfTimer: True to ignore the shell's proxy, which the doctor's timer would not have.
    package init(_ url: String, flag: String, isTestOfTimer: Bool = false) throws(CommandError) {
        guard let parts = WebURL(url) else {
            throw .badArguments("\(flag) takes a URL with http:// or https://, and without spaces")
        }

        self.url = url
        self.flag = flag
        self.parts = parts
        self.isTestOfTimer = isTestOfTimer
    }

    private var endpoint: Endpoint { parts.endpoint }

    private var headers: [(String, String)] {
        [("User-Agent", "martletctl")] + (parts.authorization.map { [("Authorization", $0)] } ?? [])
    }

    func post(_ text: String) async throws(CommandError) {
        var request = HTTPClient.Request(method: "POST", parts.target, body: Array(text.utf8))
        request.headers = headers
        request.contentType = "text/plain; charset=utf-8"
        try await send(request)
    }

    package func postTest() async throws(CommandError) {
        try await post("Martlet on \(HostNetwork.fullHostName): This is a test. Findings will arrive here.")
    }

    package func fetch() async throws(CommandError) {
        var request = HTTPClient.Request(parts.target)
        request.headers = headers
        try await send(request)
    }

    private func send(_ request: HTTPClient.Request) async throws(CommandError) {
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try await HTTPClient.send(request, to: endpoint, timeout: Self.timeout)
        } catch {
            response = try await sendThroughProxy(request, after: "\(flag): cannot reach \(endpoint): \(error)")
        }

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

    /// The proxy is the second choice, because it often cannot reach a receiver on the local network, and k3s'
    /// `NO_PROXY` has no reason to list that receiver.
    private func sendThroughProxy(
        _ request: HTTPClient.Request, after failure: String
    ) async throws(CommandError) -> HTTPClient.Response {
        let proxy: HTTPProxy?
        do throws(CommandError) {
            proxy = try parts.proxy(in: ServiceEnvironment.forNotifications(isTestOfTimer: isTestOfTimer))
        } catch {
            throw CommandError(.badConnection, "\(failure). \(error.message)")
        }

        guard let proxy else {
            guard isTestOfTimer else { throw CommandError(.badConnection, failure) }
            throw CommandError(.badConnection, "\(failure). If it needs a proxy, set that in /etc/default/martlet")
        }

        let prefix = "\(failure). Through the proxy \(proxy.endpoint)"
        let response: HTTPClient.Response
        do throws(ClientError) {
            response = try await HTTPClient.send(request, to: endpoint, through: proxy, timeout: Self.timeout)
        } catch {
            throw CommandError(.badConnection, "\(prefix): \(error)")
        }

        // Such a status may be the proxy's own.
        guard response.status < 400 else { throw CommandError(.badConnection, "\(prefix): status \(response.status)") }
        return response
    }
}
