package import NIOCore

/// A plain HTTP request, over HTTP/1.1 or HTTP/2, with its whole body.
package struct HTTPRequest: Sendable {
    /// The method as sent: `GET`, `HEAD`, `POST` and so on.
    package var method: String
    /// The path without the query, as sent. It is still percent-encoded.
    package var path: String
    /// The text after the `?`; empty if there is none.
    package var query: String
    /// The value of `Host` or `:authority`; empty if there is none.
    package var host: String
    /// The header fields in order, with names in lower case.
    package var headers: [(name: String, value: String)]
    package var body: ByteBuffer
    package var connection: ConnectionInfo

    /// The first value of a header. `name` is in lower case.
    package func header(_ name: String) -> String? { headers.first { $0.name == name }?.value }

    /// The host without port and brackets.
    package var hostName: String {
        if host.hasPrefix("[") { return String(host.dropFirst().prefix { $0 != "]" }) }
        return String(host.prefix { $0 != ":" })
    }

    /// True if a browser says that a page of another origin has made the request.
    package var isCrossOrigin: Bool {
        if let site = header("sec-fetch-site") { return site != "same-origin" && site != "none" }
        guard let origin = header("origin") else { return false }

        let scheme = connection.isSecure ? "https://" : "http://"
        return origin != scheme + host
    }

    /// True if the client asks to continue with a WebSocket. Source: RFC 6455, section 4.2.1.
    package var asksForWebSocket: Bool {
        func lists(_ name: String, _ word: String) -> Bool {
            headers.contains { field in
                field.name == name && field.value.lowercased().split { $0 == "," || $0 == " " }.contains(word[...])
            }
        }
        return method == "GET" && lists("upgrade", "websocket") && lists("connection", "upgrade")
    }

    /// The value of a cookie.
    package func cookie(_ name: String) -> String? {
        let pairs = headers.filter { $0.name == "cookie" }.flatMap { $0.value.split { $0 == ";" || $0 == " " } }
        return pairs.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    /// Splits a target in the form that clients send to proxies, `http://HOST/PATH`; nil for any other target. Source:
    /// RFC 9112, section 3.2.2.
    static func split(url: String) -> (host: String, target: String)? {
        guard let scheme = ["http://", "https://"].first(where: url.hasPrefix) else { return nil }
        let rest = url.dropFirst(scheme.count)
        let host = rest.prefix { $0 != "/" && $0 != "?" }
        return (String(host), String(rest[host.endIndex...]))
    }

    /// Splits a request target at its `?`.
    static func split(target: String) -> (path: String, query: String) {
        guard let mark = target.utf8.firstIndex(of: UInt8(ascii: "?")) else { return (target, "") }
        return (String(target[..<mark]), String(target[target.utf8.index(after: mark)...]))
    }
}

/// A response with its whole body. The transport adds `content-length` and the connection headers.
package struct HTTPResponse: Sendable {
    package var status: Int
    /// The header fields, with names in lower case.
    package var headers: [(name: String, value: String)]
    package var body: ByteBuffer

    package init(status: Int, headers: [(name: String, value: String)] = [], body: ByteBuffer = ByteBuffer()) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    /// Makes a response with a text as its body.
    package init(status: Int, contentType: String = "text/plain; charset=utf-8", text: String) {
        self.init(status: status, headers: [("content-type", contentType)], body: ByteBuffer(string: text))
    }
}

/// Responds to plain HTTP requests. There is one instance for each event loop and listener. It is called on that loop
/// and must not block.
package protocol HTTPResponder: AnyObject {
    /// Handles a request. The implementation must respond once through `reply`, now or later on the same event loop.
    func respond(to request: HTTPRequest, reply: HTTPReply)

    /// Called for a request whose body has no announced length. If this returns true, `respond` is called before the
    /// body arrives, and reads it from `HTTPReply.input`.
    func readsAsItArrives(_ request: HTTPRequest) -> Bool
}

extension HTTPResponder {
    package func readsAsItArrives(_ request: HTTPRequest) -> Bool { false }
}

/// Produces a long-running response, and receives events about the client's connection. It is called on the
/// connection's event loop.
package protocol HTTPResponseProducer: AnyObject {
    /// Called when `HTTPReply.isWritable` becomes true again.
    func writable()
    /// Called when the client no longer waits for the response. The producer may still end the response.
    func cancelled()
    /// Called when the server shuts down. The producer should finish soon.
    func shuttingDown()
}

/// Sends the response to one HTTP request. Owner: the connection's event loop. It is `Sendable` so that another thread
/// can hold it, and return to the loop with `eventLoop.execute`. Responses to a closed connection are dropped. If the
/// object is released without a response, the client gets status 500.
package final class HTTPReply: @unchecked Sendable {
    enum Target {
        case http1(HTTP1Handler, sequence: Int)
        case http2(RPCCall)
        case webSocket(WebSocketConnection)
        case none
    }

    /// A part of a response.
    enum Part {
        case whole(HTTPResponse)
        case head(HTTPResponse)
        case body(ByteBuffer)
        case end
    }

    package let eventLoop: any EventLoop
    /// Headers that are added to any response, including an error.
    package var commonHeaders: [(name: String, value: String)] = []
    /// The rest of the request, for a WebSocket and for a body that is read as it arrives; otherwise nil.
    package internal(set) var input: HTTPInput?
    private var target: Target
    private var hasStarted = false

    init(eventLoop: any EventLoop, target: Target) {
        self.eventLoop = eventLoop
        self.target = target
    }

    deinit {
        if case .none = self.target { return }

        let target = LastTarget(value: self.target)
        let hasStarted = self.hasStarted
        eventLoop.execute {
            guard !hasStarted else { return Self.deliver(.end, to: target.value) }
            Self.deliver(.whole(HTTPResponse(status: 500, text: "no response\n")), to: target.value)
        }
    }

    /// The state of the connection's event loop; nil when the response has ended.
    var loop: ServerLoop? {
        switch target {
        case .http1(let handler, _): handler.transport.loop
        case .http2(let call): call.server?.loop
        case .webSocket(let socket): socket.transport.loop
        case .none: nil
        }
    }

    var isHTTP2: Bool { if case .http2 = target { true } else { false } }

    /// Accepts a request that `asksForWebSocket`. The client's messages then arrive in `input`, with a newline after
    /// each. Each line of the response's body becomes a message; its status and headers are not sent.
    ///
    /// - Parameters:
    ///   - subprotocol: the one of the client's subprotocols that the server chooses.
    ///   - action: called when the WebSocket is open. An invalid request gets an error instead.
    package func openWebSocket(subprotocol: String?, then action: @escaping () -> Void) {
        let refusal = HTTPResponse(
            status: 400, headers: [("sec-websocket-version", "13")],
            body: ByteBuffer(string: "a WebSocket needs HTTP/1.1, a Sec-WebSocket-Key and version 13\n"))

        guard case .http1(let handler, _) = target else { return send(refusal) }
        handler.upgrade(subprotocol: subprotocol) { [self] socket in
            guard let socket else { return send(refusal) }
            target = .webSocket(socket)
            input = socket.input
            action()
        }
    }

    /// Sends a complete response.
    package func send(_ response: HTTPResponse) {
        guard !hasStarted else { return }
        hasStarted = true
        finish(.whole(withCommonHeaders(response)))
    }

    /// Starts a response of unknown length. `response.body` is its first part.
    package func start(_ response: HTTPResponse) {
        guard !hasStarted else { return }
        hasStarted = true
        Self.deliver(.head(withCommonHeaders(response)), to: target)
    }

    private func withCommonHeaders(_ response: HTTPResponse) -> HTTPResponse {
        var response = response
        response.headers += commonHeaders
        return response
    }

    /// Registers `producer` for events about the client's connection, until the response ends.
    package func follow(with producer: any HTTPResponseProducer) {
        switch target {
        case .http1(let handler, let sequence): handler.follow(with: producer, sequence: sequence)
        case .http2(let call): call.watchEnd(with: StreamProducer(producer))
        case .webSocket(let socket): socket.follow(with: producer)
        case .none: break
        }
    }

    /// True if the client accepts more bytes. The producer's `writable()` is called when this becomes true again.
    package var isWritable: Bool {
        switch target {
        case .http1(let handler, _): handler.isWritable
        case .http2(let call): call.isWritable
        case .webSocket(let socket): socket.isWritable
        case .none: false
        }
    }

    /// Sends the next part of a response that was started.
    package func write(_ bytes: ByteBuffer) {
        guard hasStarted, bytes.readableBytes > 0 else { return }
        Self.deliver(.body(bytes), to: target)
    }

    /// Ends a response that was started.
    package func end() {
        guard hasStarted else { return }
        finish(.end)
    }

    /// The number of response bytes that wait for the client. Do not call `write` while it grows.
    package var bufferedBytes: Int {
        switch target {
        case .http1(let handler, _): handler.bufferedBytes
        case .http2(let call): call.bufferedBytes
        case .webSocket(let socket): socket.bufferedBytes
        case .none: 0
        }
    }

    /// True if the client still waits for the response.
    package var isLive: Bool {
        switch target {
        case .http1(let handler, _): handler.isLive
        case .http2(let call): call.isLive
        case .webSocket(let socket): socket.isLive
        case .none: false
        }
    }

    private func finish(_ part: Part) {
        let target = target
        self.target = .none
        Self.deliver(part, to: target)
    }

    private static func deliver(_ part: Part, to target: Target) {
        switch target {
        case .http1(let handler, let sequence): handler.respond(part, sequence: sequence)
        case .http2(let call): call.respond(part)
        case .webSocket(let socket): socket.respond(part)
        case .none: break
        }
    }
}

/// Forwards the events of an HTTP/2 stream to an `HTTPResponseProducer`.
private final class StreamProducer: RPCStreamHandler {
    private let producer: any HTTPResponseProducer

    init(_ producer: any HTTPResponseProducer) { self.producer = producer }

    func received(message: UnsafeRawBufferPointer) {}
    func halfClosed() {}
    func cancelled() { producer.cancelled() }
    func writable() { producer.writable() }
    func shuttingDown() { producer.shuttingDown() }
}

/// Passes the target of a released reply to its event loop. Any thread may release a reply, but only the loop uses the
/// value.
private struct LastTarget: @unchecked Sendable {
    let value: HTTPReply.Target
}
