import DequeModule
import NIOCore
import NIOHTTP1
import NIOWebSocket

/// An HTTP/1.1 connection. It collects requests, serves them one at a time in order, and keeps the connection alive.
/// NIOHTTP1 parses the requests. Owner: the connection's event loop.
///
/// A request is parsed only when the socket has taken the whole previous response. Until then, nothing more is read
/// from the socket. So a client that sends requests without reading the responses makes the server hold only one
/// response and one read, however much it sends.
final class HTTP1Handler: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundIn = Never
    typealias OutboundOut = HTTPServerResponsePart

    private enum Phase {
        /// The previous request is complete, and nothing of the next one has arrived.
        case idle
        /// A part of the request's head has arrived.
        case head
        case body(HTTPRequestHead, ByteBuffer)
        /// The request is being served while its body arrives.
        case streaming(HTTPInput)
        /// The connection is about to be closed. All further input is ignored.
        case ended
    }

    private struct Waiting {
        let head: HTTPRequestHead
        let body: ByteBuffer
    }

    /// `transport` and this object retain each other until the connection closes. This reference must be strong,
    /// because deferred work can run after the close.
    let transport: HTTPConnectionHandler
    private let eventLoop: any EventLoop
    private let limits: HTTP2Limits
    private let info: ConnectionInfo
    private let responder: (any HTTPResponder)?
    private var context: ChannelHandlerContext?
    private var phase = Phase.idle
    private var phaseSince: NIODeadline
    private var hasHadRequest = false
    private var queue: Deque<Waiting> = []
    /// The request that is being served. `sequence` is its number; responses with another number are too late and are
    /// ignored.
    private var serving: HTTPRequestHead?
    private var sequence = 0
    private var isShuttingDown = false
    private var inputClosed = false
    private var isReadHeld = false
    private var stalledSince: NIODeadline?
    private(set) var bufferedBytes = 0
    /// The producer of the current response; nil for a response that is sent at once.
    private var producer: (any HTTPResponseProducer)?
    /// The body of the current request, if the responder reads it as it arrives.
    private var input: HTTPInput?
    /// True if the producer has been told to wait.
    private var isFull = false
    /// Bytes that were read while a response was pending. They have not been parsed yet.
    private var unparsed = ByteBuffer()
    private var isParsing = false
    /// The time at which the last response began to wait for the socket; nil once the socket has taken all of it.
    private var sendingSince: NIODeadline?

    /// The number of bytes that are passed to the parser at a time. All requests in them are parsed at once.
    private static let parsedBytes = 4096

    init(
        transport: HTTPConnectionHandler, eventLoop: any EventLoop, limits: HTTP2Limits, info: ConnectionInfo,
        responder: (any HTTPResponder)?, openedAt: NIODeadline
    ) {
        self.transport = transport
        self.eventLoop = eventLoop
        self.limits = limits
        self.info = info
        self.responder = responder
        phaseSince = openedAt
    }

    /// Adds the parser, the encoder and this handler to the pipeline, after `handler`.
    func install(after handler: HTTPConnectionHandler, in context: ChannelHandlerContext) throws {
        var configuration = NIOHTTPDecoderLimitConfiguration()
        configuration.maxHeaderListSize = limits.http1HeaderBytesMax
        configuration.maxHeaderFieldSize = limits.http1HeaderBytesMax
        let decoder = HTTPRequestDecoder(leftOverBytesStrategy: .dropBytes, limitConfiguration: configuration)
        try context.pipeline.syncOperations.addHandlers(
            [HTTPResponseEncoder(), ByteToMessageHandler(decoder), self], position: .after(handler))
    }

    var isLive: Bool { context != nil }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        queue.removeAll()
        unparsed = ByteBuffer()
        cancelProducer()
    }

    /// Reports how many bytes of requests and responses are buffered here.
    private func reportHeld() {
        var bytes = unparsed.readableBytes + bufferedBytes
        if case .body(_, let body) = phase { bytes += body.readableBytes }
        bytes += input?.count ?? 0
        for request in queue { bytes += request.body.readableBytes }
        transport.noteHeld(bytes)
    }

    // MARK: Requests

    /// True if a response is pending, so that the next request must wait.
    private var isBusy: Bool { serving != nil || sendingSince != nil || !queue.isEmpty }

    private var isStreaming: Bool { if case .streaming = phase { true } else { false } }

    /// Called with bytes from the socket.
    func arrived(_ bytes: ByteBuffer) {
        if case .ended = phase { return }
        if unparsed.readableBytes == 0 {
            unparsed = bytes
        } else {
            unparsed.writeImmutableBuffer(bytes)
        }
        parse()
    }

    /// Parses the bytes that were read, until a response is pending.
    private func parse() {
        guard !isParsing, context != nil else { return }

        isParsing = true
        while !isBusy || isStreaming,
            let part = unparsed.readSlice(length: min(unparsed.readableBytes, Self.parsedBytes)), part.readableBytes > 0
        {
            if case .idle = phase { enter(.head) }
            transport.parse(part)
        }
        isParsing = false

        if case .ended = phase { unparsed = ByteBuffer() }
        reportHeld()

        guard !isBusy else { return }
        if inputClosed { return endInput() }
        if isReadHeld {
            isReadHeld = false
            context?.read()
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch unwrapInboundIn(data) {
        case .head(let head): begin(head)
        case .body(var bytes):
            if case .streaming(let input) = phase {
                if !bytes.withUnsafeReadableBytes(input.append) { refuse(.payloadTooLarge) }
                return
            }

            guard case .body(let head, var body) = phase else { return }
            guard body.readableBytes + bytes.readableBytes <= limits.httpBodyBytesMax else {
                return refuse(.payloadTooLarge)
            }

            // The phase gives up its reference first, so that the append does not copy the body.
            phase = .idle
            body.writeBuffer(&bytes)
            phase = .body(head, body)
        case .end:
            if case .streaming(let input) = phase {
                enter(.idle)
                return input.end()
            }

            guard case .body(let head, let body) = phase else { return }
            enter(.idle)
            queue.append(Waiting(head: head, body: body))
            serveNext()
        }
    }

    private func begin(_ head: HTTPRequestHead) {
        if case .ended = phase { return }
        hasHadRequest = true

        // RFC 9112, 3.2: a request has exactly one `host`.
        if head.version == .http1_1, head.headers["host"].count != 1 { return refuse(.badRequest) }
        if let length = head.headers.first(name: "content-length").flatMap(Int.init), length > limits.httpBodyBytesMax {
            return refuse(.payloadTooLarge)
        }

        let expectsContinue = head.headers.first(name: "expect")?.lowercased() == "100-continue"
        if expectsContinue, serving == nil, queue.isEmpty {
            let part = HTTPServerResponsePart.head(HTTPResponseHead(version: head.version, status: .continue))
            context?.writeAndFlush(wrapOutboundOut(part), promise: nil)
        }

        guard !isBusy, head.headers.contains(name: "transfer-encoding"),
            responder?.readsAsItArrives(request(head, ByteBuffer())) == true
        else { return enter(.body(head, ByteBuffer())) }
        let input = HTTPInput(bytesMax: limits.httpBodyBytesMax) { [weak self] _ in self?.reportHeld() }
        enter(.streaming(input))
        serve(head, ByteBuffer(), input: input)
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case HTTPParserError.headerOverflow: refuse(.requestHeaderFieldsTooLarge)
        case is HTTPParserError: refuse(.badRequest)
        default: context.close(promise: nil)
        }
    }

    /// Called when the client has closed its side. Its earlier requests still get their responses.
    func inputEnded() {
        inputClosed = true
        if !isBusy { endInput() }
        // As in Go, a half-close cancels a long-running response. A client that still waited would keep its side open.
        cancelProducer()
    }

    private func endInput() {
        phase = .ended
        transport.closeAfterFlush()
    }

    /// Refuses a request that is invalid or too large, and closes the connection. A response that is still pending is
    /// sent first.
    private func refuse(_ status: HTTPResponseStatus) {
        if case .ended = phase { return }
        let wasStreaming = isStreaming
        phase = .ended
        queue.removeAll()
        if wasStreaming { return cancelProducer() }
        guard !isBusy else { return }

        var headers = HTTPHeaders([("content-length", "0"), ("connection", "close")])
        headers.add(name: "content-type", value: "text/plain; charset=utf-8")
        write(.head(HTTPResponseHead(version: .http1_1, status: status, headers: headers)))
        write(.end(nil))
        context?.flush()
        transport.closeAfterFlush()
    }

    private func serveNext() {
        guard serving == nil, sendingSince == nil, let next = queue.popFirst(), context != nil else { return }
        serve(next.head, next.body, input: nil)
    }

    private func request(_ head: HTTPRequestHead, _ body: ByteBuffer) -> HTTPRequest {
        let url = HTTPRequest.split(url: head.uri)
        let (path, query) = HTTPRequest.split(target: url?.target ?? head.uri)
        return HTTPRequest(
            method: head.method.rawValue, path: path, query: query,
            host: url?.host ?? head.headers.first(name: "host") ?? "",
            headers: head.headers.map { ($0.name.lowercased(), $0.value) }, body: body, connection: info)
    }

    private func serve(_ head: HTTPRequestHead, _ body: ByteBuffer, input: HTTPInput?) {
        serving = head
        sequence += 1
        self.input = input
        transport.loop.counters.httpRequests += 1
        transport.timersChanged()

        let request = request(head, body)
        let reply = HTTPReply(eventLoop: eventLoop, target: .http1(self, sequence: sequence))
        reply.input = input
        if let responder {
            responder.respond(to: request, reply: reply)
        } else {
            reply.send(HTTPResponse(status: 404, text: "not found\n"))
        }
    }

    // MARK: Responses

    /// The producer pauses when `highWaterBytes` of its response are buffered, and resumes below `lowWaterBytes`.
    static let highWaterBytes = 128 << 10
    static let lowWaterBytes = 32 << 10

    /// See `HTTPReply`.
    func follow(with producer: any HTTPResponseProducer, sequence number: Int) {
        guard serving != nil, number == sequence, context != nil else { return producer.cancelled() }
        self.producer = producer
        if isShuttingDown { producer.shuttingDown() }
        if inputClosed { cancelProducer() }
    }

    private func cancelProducer() {
        let last = producer
        producer = nil
        last?.cancelled()
    }

    var isWritable: Bool {
        if bufferedBytes < Self.highWaterBytes { return true }
        isFull = true
        return false
    }

    private func taken(_ count: Int) {
        bufferedBytes -= count
        guard context != nil else { return }
        reportHeld()
        if isFull, bufferedBytes < Self.lowWaterBytes {
            isFull = false
            producer?.writable()
        }
    }

    /// Sends a part of the response to request `number`.
    func respond(_ part: HTTPReply.Part, sequence number: Int) {
        guard let head = serving, number == sequence, context != nil else { return }

        switch part {
        case .whole(let response):
            writeHead(response, to: head, length: response.body.readableBytes)
            writeBody(response.body, to: head)
            end(keepingAlive: keepsAlive(head, hasLength: true))
        case .head(let response):
            writeHead(response, to: head, length: nil)
            writeBody(response.body, to: head)
        case .body(let bytes):
            writeBody(bytes, to: head)
        case .end:
            end(keepingAlive: keepsAlive(head, hasLength: false))
        }

        context?.flush()
        noteStall()
        reportHeld()
    }

    private func keepsAlive(_ head: HTTPRequestHead, hasLength: Bool) -> Bool {
        if case .ended = phase { return false }
        // HTTP/1.0 has no chunks, so only closing the connection ends a body of unknown length.
        if head.version == .http1_0, !hasLength { return false }
        return head.isKeepAlive && !isShuttingDown && !isStreaming && !head.headers.contains(name: "upgrade")
    }

    private func writeHead(_ response: HTTPResponse, to head: HTTPRequestHead, length: Int?) {
        var headers = HTTPHeaders(response.headers)
        if let length {
            headers.replaceOrAdd(name: "content-length", value: "\(length)")
        } else {
            headers.remove(name: "content-length")
        }

        let isHTTP10 = head.version.major == 1 && head.version.minor == 0
        if !keepsAlive(head, hasLength: length != nil) {
            headers.replaceOrAdd(name: "connection", value: "close")
        } else if isHTTP10 {
            headers.replaceOrAdd(name: "connection", value: "keep-alive")
        }
        let status = HTTPResponseStatus(statusCode: response.status)
        write(.head(HTTPResponseHead(version: isHTTP10 ? .http1_0 : .http1_1, status: status, headers: headers)))
    }

    private func writeBody(_ bytes: ByteBuffer, to head: HTTPRequestHead) {
        guard bytes.readableBytes > 0, head.method != .HEAD, let context else { return }
        let count = bytes.readableBytes
        bufferedBytes += count

        let written = context.eventLoop.makePromise(of: Void.self)
        let me = NIOLoopBound(self, eventLoop: eventLoop)
        written.futureResult.whenComplete { _ in
            me.value.taken(count)
        }
        context.write(wrapOutboundOut(.body(.byteBuffer(bytes))), promise: written)
    }

    private func end(keepingAlive: Bool) {
        guard let context else { return }
        serving = nil
        producer = nil
        input = nil
        isFull = false

        guard keepingAlive else {
            write(.end(nil))
            context.flush()
            phase = .ended
            queue.removeAll()
            return transport.closeAfterFlush()
        }

        let sent = context.eventLoop.makePromise(of: Void.self)
        let me = NIOLoopBound(self, eventLoop: eventLoop)
        sendingSince = eventLoop.now
        sent.futureResult.whenComplete { _ in me.value.responseSent() }
        context.writeAndFlush(wrapOutboundOut(.end(nil)), promise: sent)
        if sendingSince != nil { transport.timersChanged() }
    }

    /// Called when the socket has taken the whole response.
    private func responseSent() {
        sendingSince = nil
        guard context != nil else { return }
        if case .ended = phase { return transport.closeAfterFlush() }

        phaseSince = eventLoop.now
        transport.timersChanged()
        if isShuttingDown, queue.isEmpty, case .idle = phase { return transport.closeNow() }

        // The parser is running and continues by itself.
        if isParsing, queue.isEmpty { return }
        let hasPendingInput = !queue.isEmpty || unparsed.readableBytes > 0 || isReadHeld || inputClosed
        guard hasPendingInput else { return }

        // The work is deferred, because an immediate response would otherwise recurse for each pipelined request.
        let me = NIOLoopBound(self, eventLoop: eventLoop)
        eventLoop.execute {
            me.value.serveNext()
            me.value.parse()
        }
    }

    private func write(_ part: HTTPServerResponsePart) { context?.write(wrapOutboundOut(part), promise: nil) }

    /// Turns the connection into a WebSocket. `action` gets nil if the current request is not a valid handshake.
    func upgrade(subprotocol: String?, then action: @escaping (WebSocketConnection?) -> Void) {
        guard let head = serving, let context else { return action(nil) }
        let upgrader = NIOWebSocketServerUpgrader(
            shouldUpgrade: { channel, _ in channel.eventLoop.makeSucceededFuture(HTTPHeaders()) },
            upgradePipelineHandler: { channel, _ in channel.eventLoop.makeSucceededVoidFuture() })
        let response = upgrader.buildUpgradeResponse(
            channel: context.channel, upgradeRequest: head, initialResponseHeaders: HTTPHeaders())

        response.assumeIsolated().whenComplete { [self] result in
            guard case .success(var headers) = result else { return action(nil) }
            if let subprotocol { headers.add(name: "Sec-WebSocket-Protocol", value: subprotocol) }
            // Some clients compare this word literally.
            headers.replaceOrAdd(name: "Connection", value: "Upgrade")
            write(.head(HTTPResponseHead(version: .http1_1, status: .switchingProtocols, headers: headers)))
            self.context?.flush()
            // A client must not send frames before it has this response.
            phase = .ended
            unparsed = ByteBuffer()
            action(transport.startWebSocket())
        }
    }

    // MARK: Backpressure and timeouts

    func read(context: ChannelHandlerContext) {
        if unparsed.readableBytes > 0 || !queue.isEmpty { isReadHeld = true } else { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        noteStall()
        context.fireChannelWritabilityChanged()
    }

    private func noteStall() {
        guard let context, !context.channel.isWritable else { return stalledSince = nil }
        guard stalledSince == nil else { return }
        stalledSince = eventLoop.now
        transport.timersChanged()
    }

    private func enter(_ next: Phase) {
        phase = next
        phaseSince = eventLoop.now
        transport.timersChanged()
    }

    /// The time at which the connection is closed if nothing happens before.
    var closeAt: NIODeadline {
        var limit = NIODeadline.distantFuture
        if let stalledSince { limit = stalledSince + limits.writeStallTimeout }
        if let sendingSince { return min(limit, sendingSince + limits.writeStallTimeout) }
        guard serving == nil else { return limit }
        switch phase {
        case .head: return min(limit, phaseSince + limits.headersTimeout)
        case .idle where !hasHadRequest: return min(limit, phaseSince + limits.headersTimeout)
        case .idle, .body, .streaming: return min(limit, phaseSince + limits.httpIdleTimeout)
        case .ended: return limit
        }
    }

    /// Closes the connection if it is idle. Otherwise the current response gets `connection: close`.
    func beginShutdown() {
        isShuttingDown = true
        producer?.shuttingDown()
        if !isBusy, case .idle = phase { transport.closeNow() }
    }

    /// Asks a long-running response to finish. The connection stays open.
    func endResponse() { producer?.shuttingDown() }
}
