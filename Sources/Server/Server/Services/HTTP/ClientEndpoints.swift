import MartletTransport

/// Plain HTTP for clients: the JSON gateway beside health, version and metrics. Owner: the event loop.
final class ClientEndpoints: HTTPResponder {
    private let access: HTTPAccess
    /// Nil if `--enable-grpc-gateway` is false.
    private let gateway: Gateway?
    /// Serves requests for paths outside the gateway.
    private let endpoints: HTTPEndpoints
    /// Nil unless the cluster has a CA of its own.
    private let issuing: IssuingEndpoints?

    init(
        configuration: ServerConfiguration, dispatcher: any RPCDispatcher, endpoints: HTTPEndpoints,
        issuing: IssuingEndpoints?
    ) {
        self.issuing = issuing
        access = HTTPAccess(configuration)
        gateway = configuration.servesJSON ? Gateway(dispatcher: dispatcher) : nil
        self.endpoints = endpoints
    }

    func respond(to request: HTTPRequest, reply: HTTPReply) {
        guard access.admits(request, reply) else { return }
        if let issuing, issuing.handles(request) { return issuing.respond(to: request, reply: reply) }

        // OPTIONS gets the same response on every path, so it bypasses the gateway.
        if let gateway, request.method != "OPTIONS", let path = Gateway.path(request.path) {
            return gateway.respond(to: request, at: path, reply)
        }
        endpoints.respond(to: request, reply: reply)
    }

    func readsAsItArrives(_ request: HTTPRequest) -> Bool {
        gateway != nil && Gateway.path(request.path).map(Gateway.takesStream) == true
    }
}
