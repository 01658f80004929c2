import MartletDiagnosis
import MartletPrimitives
import MartletTransport
import MartletWire
import NIOCore

/// The JSON gateway: the API's methods as HTTP requests. It calls the services that gRPC calls, with the client's token
/// and never with its certificate. Source: docs/reference/gateway.md. Owner: the event loop.
struct Gateway {
    let dispatcher: any RPCDispatcher

    /// The name of the cookie, and of the subprotocol, in which a web page passes its token to a WebSocket.
    static let tokenCookie = "token"
    private static let tokenSubprotocol = "Bearer"

    /// Returns the path without escapes, and with the prefix `/v3/`, which replaces the older `/v3beta/`. Nil if it has
    /// neither prefix.
    static func path(_ sent: String) -> String? {
        let path = KeyText.decode(sent).map { String(decoding: $0.array, as: UTF8.self) } ?? sent
        for prefix in ["/v3/", "/v3beta/"] where path.hasPrefix(prefix) { return "/v3/" + path.dropFirst(prefix.count) }
        return nil
    }

    /// True for the paths of the methods that take several messages.
    static func takesStream(_ path: String) -> Bool {
        MartletWire.RPCMethod(gatewayPath: path)?.description.streaming == .bidirectional
    }

    func respond(to request: HTTPRequest, at path: String, _ reply: HTTPReply) {
        guard let method = MartletWire.RPCMethod(gatewayPath: path), let types = method.messageTypes,
            let resolved = method.path.withUnsafeBytes({ dispatcher.resolve(path: $0) })
        else { return reply.send(GatewayError.response(RPCStatus(.notFound, "Not Found"))) }

        let isWebSocket = request.asksForWebSocket
        guard request.method == "POST" || isWebSocket else {
            return reply.send(GatewayError.response(RPCStatus(.unimplemented, "Method Not Allowed")))
        }

        let response = GatewayResponse(reply, type: types.response, isStream: resolved.kind != .unary)
        let call = LocalCall(
            resolved, to: dispatcher, eventLoop: reply.eventLoop, metadata: Self.metadata(request), connection: nil
        ) { response.advance() }
        do throws(RPCStatus) {
            try call.serve(reply, from: request.connection, timeout: request.header("grpc-timeout"))
        } catch { return reply.send(GatewayError.response(error)) }

        func begin() {
            let input = reply.input ?? HTTPInput(whole: request.body)
            response.begin(call, GatewayRequests(input, type: types.request, endsAtJunk: !isWebSocket))
        }

        guard isWebSocket else { return begin() }
        let hasToken = Self.subprotocols(request).first == Self.tokenSubprotocol
        reply.openWebSocket(subprotocol: hasToken ? Self.tokenSubprotocol : nil, then: begin)
    }

    /// Returns the HTTP headers that are passed to the service as gRPC metadata.
    private static func metadata(_ request: HTTPRequest) -> [(name: String, value: String)] {
        let prefix = "grpc-metadata-"
        var metadata: [(name: String, value: String)] = request.headers.compactMap { field in
            if field.name == "authorization" { return field }
            return field.name.hasPrefix(prefix) ? (String(field.name.dropFirst(prefix.count)), field.value) : nil
        }

        guard request.asksForWebSocket else { return metadata }
        let offers = subprotocols(request)
        let offersToken = offers.count == 2 && offers[0] == tokenSubprotocol
        let offered = offersToken ? offers[1] : nil
        if let token = offered ?? request.cookie(tokenCookie) { metadata.append(("authorization", token)) }
        return metadata
    }

    private static func subprotocols(_ request: HTTPRequest) -> [String] {
        (request.header("sec-websocket-protocol") ?? "").split { $0 == "," || $0 == " " }.map(String.init)
    }
}

/// The gateway's error messages. They have the fields of grpc-gateway in etcd 3.5 and in 3.7, so that clients of both
/// versions understand them.
enum GatewayError {
    static func response(_ status: RPCStatus) -> HTTPResponse {
        HTTPResponse(status: status.code.httpStatus, contentType: "application/json", text: text(status))
    }

    static func text(_ status: RPCStatus) -> String {
        var json = JSONText()
        json.object { json in
            json.field("error", status.message)
            json.field("code", status.code.rawValue)
            json.field("message", status.message)
        }
        return json.text
    }

    /// Encodes an error as the last line of a stream.
    static func line(_ status: RPCStatus) -> String {
        var json = JSONText()
        json.object { json in
            json.field(
                "error",
                object: { json in
                    json.field("grpc_code", status.code.rawValue)
                    json.field("http_code", status.code.httpStatus)
                    json.field("message", status.message)
                    json.field("http_status", status.code.httpStatusText)
                    json.field("code", status.code.rawValue)
                })
        }
        return json.text + "\n"
    }
}

extension RPCCode {
    /// Source: grpc-gateway's table.
    fileprivate var httpStatus: Int {
        switch self {
        case .ok: 200
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .unauthenticated: 401
        case .permissionDenied: 403
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .resourceExhausted: 429
        case .cancelled: 499
        case .unknown, .internal, .dataLoss: 500
        case .unimplemented: 501
        case .unavailable: 503
        case .deadlineExceeded: 504
        }
    }

    fileprivate var httpStatusText: String {
        switch httpStatus {
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 409: "Conflict"
        case 429: "Too Many Requests"
        case 499: "Client Closed Request"
        case 501: "Not Implemented"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        default: "Internal Server Error"
        }
    }
}
