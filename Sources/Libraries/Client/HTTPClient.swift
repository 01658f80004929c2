import MartletTransport
package import MartletTransportSecurity
package import NIOCore
import NIOHTTP1
import NIOPosix

/// HTTP/1.1 for probes, metrics, notifications and certificates. Each call uses a connection of its own.
package enum HTTPClient {
    package struct Request: Sendable {
        package var method: String
        /// The path, with the query.
        package var target: String
        /// Nil for a request without a body.
        package var body: [UInt8]?
        package var contentType = "application/json"
        package var headers: [(String, String)] = []

        package init(method: String = "GET", _ target: String, body: [UInt8]? = nil) {
            self.method = method
            self.target = target
            self.body = body
        }
    }

    package struct Response: Sendable {
        package var status = 0
        /// Names in lower case.
        package var headers: [(name: String, value: String)] = []
        package var body: [UInt8] = []
        package var text: String { String(decoding: body, as: UTF8.self) }
    }

    /// The limit of a response body, in bytes.
    private static let bodyBytesMax = 16 << 20

    /// Sends a request and returns the response. Throws UNAVAILABLE if the response is not complete within `timeout`.
    package static func send(
        _ request: Request, to endpoint: Endpoint, through proxy: HTTPProxy? = nil, tls: TLSConfiguration? = nil,
        timeout: TimeAmount = .seconds(60), group: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
    ) async throws(ClientError) -> Response {
        try await send([request], to: endpoint, through: proxy, tls: tls, timeout: timeout, group: group)[0]
    }

    /// Sends requests on one connection, each after the response to the previous one.
    package static func send(
        _ requests: [Request], to endpoint: Endpoint, through proxy: HTTPProxy? = nil, tls: TLSConfiguration? = nil,
        timeout: TimeAmount = .seconds(60), group: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton
    ) async throws(ClientError) -> [Response] {
        let security = try endpoint.tlsSource(tls, protocols: ["http/1.1"])
        let host =
            if case .tcp(let host, let port) = endpoint.address { ServerAddress.join(host, port) } else { "localhost" }
        let address = (proxy?.endpoint ?? endpoint).address
        let sent: [Request] =
            if let proxy, security == nil { requests.map { proxy.forwarding($0, to: host) } } else { requests }

        let loop = group.next()
        let responses = loop.makePromise(of: [Response].self)
        let deadline = loop.scheduleTask(in: timeout) { responses.fail(ChannelError.connectTimeout(timeout)) }
        defer { deadline.cancel() }

        do {
            let channel = try await OutgoingChannel.connect(to: address, on: loop, timeout: timeout) { channel in
                let pipeline = channel.pipeline.syncOperations
                if let proxy, security != nil {
                    try pipeline.addHandler(HTTPProxy.Tunnel(through: proxy, to: host) { responses.fail($0) })
                }
                if let security { try pipeline.addHandler(TLSHandler(source: security)) }
                try pipeline.addHTTPClientHandlers()
                try pipeline.addHandler(Exchange(sent, host: host, responses))
            }
            defer { channel.close(promise: nil) }
            return try await responses.futureResult.get()
        } catch {
            responses.fail(error)
            if let refusal = error as? ClientError { throw refusal }
            throw ClientError(.unavailable, "HTTP: \(RPCChannel.reason(error))")
        }
    }

    /// Sends the requests and collects the responses. Owner: the connection's event loop.
    private final class Exchange: ChannelInboundHandler {
        typealias InboundIn = HTTPClientResponsePart
        typealias OutboundOut = HTTPClientRequestPart

        private let requests: [Request]
        private let host: String
        private let promise: EventLoopPromise<[Response]>
        private var responses: [Response] = []
        private var response = Response()

        init(_ requests: [Request], host: String, _ promise: EventLoopPromise<[Response]>) {
            self.requests = requests
            self.host = host
            self.promise = promise
        }

        func channelActive(context: ChannelHandlerContext) { sendNext(context) }

        private func sendNext(_ context: ChannelHandlerContext) {
            let request = requests[responses.count]
            var headers: HTTPHeaders = ["Host": host]
            headers.add(contentsOf: request.headers)
            if responses.count == requests.count - 1 { headers.add(name: "Connection", value: "close") }
            if let body = request.body {
                headers.add(name: "Content-Type", value: request.contentType)
                headers.add(name: "Content-Length", value: "\(body.count)")
            }

            let head = HTTPRequestHead(
                version: .http1_1, method: HTTPMethod(rawValue: request.method), uri: request.target, headers: headers)
            context.write(wrapOutboundOut(.head(head)), promise: nil)
            if let body = request.body {
                context.write(wrapOutboundOut(.body(.byteBuffer(ByteBuffer(bytes: body)))), promise: nil)
            }
            context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: nil)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            switch unwrapInboundIn(data) {
            case .head(let head):
                response = Response()
                response.status = Int(head.status.code)
                response.headers = head.headers.map { (name: $0.name.lowercased(), value: $0.value) }
            case .body(let part):
                response.body += part.readableBytesView
                if response.body.count > bodyBytesMax { promise.fail(ChannelError.inputClosed) }
            case .end:
                responses.append(response)
                if responses.count < requests.count { sendNext(context) } else { promise.succeed(responses) }
            }
        }

        func channelInactive(context: ChannelHandlerContext) { promise.fail(ChannelError.eof) }

        func errorCaught(context: ChannelHandlerContext, error: any Error) { promise.fail(error) }
    }
}
