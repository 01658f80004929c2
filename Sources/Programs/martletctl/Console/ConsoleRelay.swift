import MartletClient
import MartletPrimitives
import MartletTransport
import NIOCore

/// Passes a browser's requests for `/SECRET/console/...` to a member, with the command's credentials. Owner: the event
/// loop.
///
/// The secret is in the path and not in a cookie, because a browser sends a cookie to every port of the host, and so to
/// other users' processes. Only requests for the console are relayed, so the link cannot change the store.
final class ConsoleRelay: HTTPResponder {
    /// A scan of all keys may take this long.
    private static let timeout = TimeAmount.minutes(10)
    private static let connectionHeaders: Set<String> = ["connection", "content-length", "transfer-encoding", "date"]

    private let client: EtcdClient
    private let prefix: [UInt8]

    init(client: EtcdClient, secret: String) {
        self.client = client
        prefix = Array("/\(secret)".utf8)
    }

    static func request(_ method: String, _ target: String) -> HTTPClient.Request {
        var request = HTTPClient.Request(method: method, target)
        request.headers = [("Sec-Martlet-Tool", "martletctl")]
        return request
    }

    func respond(to request: HTTPRequest, reply: HTTPReply) {
        guard let path = consolePath(request.path) else {
            return reply.send(HTTPResponse(status: 404, text: "Open the whole link that martletctl console printed.\n"))
        }

        // The origin is checked here, because the member sees only this process as the sender.
        guard !(path.hasPrefix("/console/api/") && request.isCrossOrigin) else {
            return reply.send(HTTPResponse(status: 403, text: "the console does not respond to other web sites\n"))
        }

        var relayed = Self.request(request.method, path + (request.query.isEmpty ? "" : "?" + request.query))
        if request.method == "POST" { relayed.body = Array(request.body.readableBytesView) }
        let hasOwnUser = client.configuration.credentials != nil || client.configuration.token != nil
        if !hasOwnUser, let token = request.header("authorization") { relayed.headers.append(("Authorization", token)) }

        let response = reply.eventLoop.makeFutureWithTask { [client, relayed] in
            await ConsoleRelay.respond(relayed, client)
        }
        response.whenSuccess { reply.send($0) }
    }

    /// Returns the path after the secret; nil unless the secret is correct and the path belongs to the console.
    private func consolePath(_ path: String) -> String? {
        let bytes = Array(path.utf8)
        // The comparison takes the same time wherever the first wrong byte is.
        let difference = zip(bytes, prefix).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) }
        guard bytes.count > prefix.count, difference == 0 else { return nil }

        let rest = String(decoding: bytes[prefix.count...], as: UTF8.self)
        let isPlain = rest.split(atByte: "/").allSatisfy { part in
            !part.hasPrefix(".") && part.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "-_.".contains($0)) }
        }
        let isConsole = rest == "/console" || rest.hasPrefix("/console/")
        return isPlain && isConsole ? rest : nil
    }

    private static func respond(_ request: HTTPClient.Request, _ client: EtcdClient) async -> HTTPResponse {
        do throws(ClientError) {
            let response = try await client.send(request, timeout: timeout)
            return HTTPResponse(
                status: response.status, headers: response.headers.filter { !connectionHeaders.contains($0.name) },
                body: ByteBuffer(bytes: response.body))
        } catch { return HTTPResponse(status: 502, text: "The member does not respond: \(error)\n") }
    }
}
