import NIOCore
import Primitives
import Transport
import Wire

/// The JSON gateway: the API's methods as HTTP requests. It calls the services that gRPC calls, with the client's token
/// and never with its certificate. Source: docs/etcd-behaviour.md. Owner: the event loop.
struct Gateway {
    let dispatcher: any RPCDispatcher

    /// Returns the path with the prefix `/v3/`, which replaces the older `/v3beta/`. Nil if it has neither prefix.
    static func path(_ path: String) -> String? {
        for prefix in ["/v3/", "/v3beta/"] where path.hasPrefix(prefix) { return "/v3/" + path.dropFirst(prefix.count) }
        return nil
    }

    func respond(to request: HTTPRequest, at path: String, _ reply: HTTPReply) {
        guard let method = Wire.RPCMethod(gatewayPath: path), let types = method.messageTypes,
            let called = method.path.withUnsafeBytes({ dispatcher.resolve(path: $0) })
        else { return reply.send(GatewayError.response(RPCStatus(.notFound, "Not Found"))) }
        guard request.method == "POST" else {
            return reply.send(GatewayError.response(RPCStatus(.unimplemented, "Method Not Allowed")))
        }
        let answer = GatewayAnswer(reply, type: types.response, isStream: called.kind != .unary)
        let call = LocalCall(
            called, to: dispatcher, eventLoop: reply.eventLoop, metadata: Self.metadata(request), connection: nil
        ) { answer.advance() }
        call.origin = request.connection
        var messages = JSONRequestReader([UInt8](request.body.readableBytesView), type: types.request)
        answer.begin(call) { () throws(RPCStatus) -> Bytes? in
            do throws(JSONError) { return try messages.next() } catch {
                throw RPCStatus(.invalidArgument, "malformed JSON: \(error)")
            }
        }
    }

    /// Returns the HTTP headers that are passed to the service as gRPC metadata.
    private static func metadata(_ request: HTTPRequest) -> [(name: String, value: String)] {
        let prefix = "grpc-metadata-"
        return request.headers.compactMap { field in
            if field.name == "authorization" { return field }
            return field.name.hasPrefix(prefix) ? (String(field.name.dropFirst(prefix.count)), field.value) : nil
        }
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
}
