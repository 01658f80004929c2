import NIOCore
import NIOWebSocket

/// An HTTP/1.1 connection after its upgrade to a WebSocket. It carries one request and its response, both as lines of
/// text: see `HTTPReply.openWebSocket`. NIOWebSocket reads and writes the frames. Source: RFC 6455. Owner: the
/// connection's event loop.
final class WebSocketConnection: ChannelInboundHandler {
    typealias InboundIn = WebSocketFrame
    typealias OutboundOut = WebSocketFrame

    private static let newline = UInt8(ascii: "\n")

    /// `transport` and this object retain each other until the connection closes.
    let transport: HTTPConnectionHandler
    private(set) lazy var input = HTTPInput(bytesMax: limits.httpBodyBytesMax + 1) { [weak self] _ in
        self?.reportHeld()
    }
    private(set) var bufferedBytes = 0
    private let limits: HTTP2Limits
    private var context: ChannelHandlerContext?
    private var producer: (any HTTPResponseProducer)?
    /// The bytes that the decoder keeps until their frame is complete.
    private var undecodedBytes = 0
    /// True after the first fragment of a message of the response, until its last.
    private var isWithinMessage = false
    /// True if the producer has been told to wait.
    private var isFull = false
    private var isClosing = false
    private var stalledSince: NIODeadline?

    init(transport: HTTPConnectionHandler) {
        self.transport = transport
        limits = transport.loop.configuration.limits
    }

    /// Adds the decoder, the encoder and this handler to the pipeline, in front of the handlers of HTTP/1.1. Those get
    /// no more bytes.
    func install(in context: ChannelHandlerContext) throws {
        let decoder = WebSocketFrameDecoder(maxFrameSize: min(limits.httpBodyBytesMax, Int(UInt32.max)))
        try context.pipeline.syncOperations.addHandlers(
            [WebSocketFrameEncoder(), ByteToMessageHandler(decoder), self], position: .after(transport))
    }

    var isLive: Bool { context != nil && !isClosing }

    func handlerAdded(context: ChannelHandlerContext) { self.context = context }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        producer.take()?.cancelled()
    }

    private func reportHeld() { transport.noteHeld(undecodedBytes + input.count + bufferedBytes) }

    // MARK: Frames of the client

    /// Called with bytes from the socket.
    func arrived(_ bytes: ByteBuffer) {
        guard isLive else { return }
        undecodedBytes += bytes.readableBytes
        transport.parse(bytes)
        reportHeld()
    }

    /// The size of a client's frame header: two bytes, the extended length if there is one, and the masking key.
    private static func headerBytes(payloadBytes: Int) -> Int {
        if payloadBytes <= 125 { return 6 }
        return payloadBytes <= UInt16.max ? 8 : 14
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = unwrapInboundIn(data)
        let headerBytes = Self.headerBytes(payloadBytes: frame.length)
        undecodedBytes = max(0, undecodedBytes - headerBytes - frame.length)

        guard isLive else { return }
        guard frame.maskKey != nil, frame.reservedBits.isEmpty else { return close(.protocolError) }

        var payload = frame.unmaskedData
        switch frame.opcode {
        case .text, .binary, .continuation:
            if frame.fin { payload.writeInteger(Self.newline) }
            if !payload.withUnsafeReadableBytes(input.append) { close(.messageTooLarge) }
        // A client that does not read gets no more pongs.
        case .ping: if bufferedBytes < HTTP1Handler.highWaterBytes { send(.pong, payload) }
        case .pong: break
        case .connectionClose: close(.normalClosure)
        default: close(.protocolError)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        switch error {
        case NIOWebSocketError.invalidFrameLength: close(.messageTooLarge)
        case is NIOWebSocketError: close(.protocolError)
        default: transport.closeNow()
        }
    }

    // MARK: The response

    /// See `HTTPReply`.
    func follow(with producer: any HTTPResponseProducer) {
        guard isLive else { return producer.cancelled() }
        self.producer = producer
        if transport.loop.isShuttingDown { producer.shuttingDown() }
    }

    var isWritable: Bool {
        if bufferedBytes < HTTP1Handler.highWaterBytes { return true }
        isFull = true
        return false
    }

    /// Sends a part of the response. A part ends within a line or with its newline.
    func respond(_ part: HTTPReply.Part) {
        switch part {
        case .head(let response): send(text: response.body)
        case .body(let bytes): send(text: bytes)
        case .whole(let response):
            send(text: response.body)
            respond(.end)
        case .end:
            if isWithinMessage { send(text: ByteBuffer(integer: Self.newline)) }
            producer = nil
            close(.normalClosure)
        }
    }

    private func send(text: ByteBuffer) {
        guard isLive, text.readableBytes > 0 else { return }

        var text = text
        let opcode: WebSocketOpcode = isWithinMessage ? .continuation : .text
        let isLast = text.readableBytesView.last == Self.newline
        if isLast { text.moveWriterIndex(to: text.writerIndex - 1) }
        isWithinMessage = !isLast
        send(opcode, text, isLast: isLast)
    }

    private func send(_ opcode: WebSocketOpcode, _ payload: ByteBuffer, isLast: Bool = true) {
        guard let context else { return }

        // An empty frame takes memory, too.
        let count = payload.readableBytes + 64
        bufferedBytes += count

        let written = context.eventLoop.makePromise(of: Void.self)
        written.futureResult.assumeIsolated().whenComplete { [self] _ in taken(count) }
        let frame = WebSocketFrame(fin: isLast, opcode: opcode, data: payload)
        context.writeAndFlush(wrapOutboundOut(frame), promise: written)
        reportHeld()
    }

    private func taken(_ count: Int) {
        bufferedBytes -= count
        guard isLive else { return }
        reportHeld()

        guard isFull, bufferedBytes < HTTP1Handler.lowWaterBytes else { return }
        isFull = false
        producer?.writable()
    }

    private func close(_ code: WebSocketErrorCode) {
        guard isLive else { return }
        isClosing = true

        var payload = ByteBuffer()
        payload.write(webSocketErrorCode: code)
        send(.connectionClose, payload)

        producer.take()?.cancelled()
        transport.closeAfterFlush()
    }

    // MARK: Time

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        stalledSince = context.channel.isWritable ? nil : context.eventLoop.now
        transport.timersChanged()
    }

    /// The time at which the connection is closed if its client reads nothing before.
    var closeAt: NIODeadline { stalledSince.map { $0 + limits.writeStallTimeout } ?? .distantFuture }

    func beginShutdown() { producer?.shuttingDown() }
}
