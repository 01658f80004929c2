import Transport

/// Plain HTTP for clients: the JSON gateway beside health, version and metrics. Owner: the event loop.
final class ClientEndpoints: HTTPResponder {
    private let access: HTTPAccess
    /// Nil if `--enable-grpc-gateway` is false.
    private let gateway: Gateway?
    /// Answers requests for paths outside the gateway.
    private let endpoints: HTTPEndpoints

    init(configuration: ServerConfiguration, dispatcher: any RPCDispatcher, endpoints: HTTPEndpoints) {
        access = HTTPAccess(configuration)
        gateway = configuration.servesJSON ? Gateway(dispatcher: dispatcher) : nil
        self.endpoints = endpoints
    }

    func respond(to request: HTTPRequest, reply: HTTPReply) {
        guard access.admits(request, reply) else { return }
        // OPTIONS gets the same answer on every path, so it bypasses the gateway.
        if let gateway, request.method != "OPTIONS", let path = Gateway.path(request.path) {
            return gateway.respond(to: request, at: path, reply)
        }
        endpoints.respond(to: request, reply: reply)
    }
}
