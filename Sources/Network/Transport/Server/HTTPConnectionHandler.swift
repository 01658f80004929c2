import MartletTransportSecurity
import NIOCore

/// The HTTP handler of a server connection. It waits for the TLS handshake and detects the protocol, from ALPN or the
/// first bytes. Then it passes bytes to `ServerConnection`, or to the HTTP/1.1 handlers that it adds. Owner: the
/// connection's event loop.
final class HTTPConnectionHandler: ChannelDuplexHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum NegotiatedProtocol { case http2, http1 }

    private enum State {
        /// The TLS handshake is in progress.
        case securing
        /// There are too few bytes to tell the protocol.
        case detecting(ByteBuffer)
        case http2(ServerConnection)
        case http1(HTTP1Handler)
        case webSocket(WebSocketConnection)
        case closed
    }

    private static let lingerTime = TimeAmount.milliseconds(100)
    /// The first byte of a TLS handshake.
    private static let handshakeRecord: UInt8 = 22
    private static let preface: StaticString = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

    let loop: ServerLoop
    private let listener: GRPCServer.Listener
    private var state: State
    private var context: ChannelHandlerContext?
    private var info: ConnectionInfo?
    private var openedAt = NIODeadline.uptimeNanoseconds(0)
    private var timer: ConnectionTimer?
    private var isClosing = false
    private var isReadHeld = false
    /// For HTTP/1.1: the memory of this connection, as last reported to the event loop.
    private var heldBytes = 0
    private var holdsSince: UInt32 = 0

    init(loop: ServerLoop, listener: GRPCServer.Listener) {
        self.loop = loop
        self.listener = listener
        state = listener.security == nil ? .detecting(ByteBuffer()) : .securing
    }

    // MARK: Life cycle

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        timer = ConnectionTimer(self)
        if context.channel.isActive { opened() }
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        closed()
        self.context = nil
    }

    func channelActive(context: ChannelHandlerContext) {
        opened()
        context.fireChannelActive()
    }

    func channelInactive(context: ChannelHandlerContext) {
        closed()
        context.fireChannelInactive()
    }

    private func opened() {
        guard openedAt == NIODeadline.uptimeNanoseconds(0), let context else { return }

        openedAt = loop.eventLoop.now
        loop.opened(self)
        if listener.security == nil { makeInfo(nil) }

        if loop.isShuttingDown { return context.close(promise: nil) }
        timersChanged()
    }

    private func closed() {
        if let timer { loop.wheel.cancel(timer) }

        let last = state
        state = .closed
        if case .http2(let connection) = last { connection.connectionClosed() }

        noteHeld(0)
        loop.closed(self)
    }

    /// - Parameter security: The result of the TLS handshake; nil for plaintext.
    private func makeInfo(_ security: ConnectionSecurity?) {
        guard let channel = context?.channel else { return }
        info = ConnectionInfo(
            remoteAddress: channel.remoteAddress?.unmapped, localAddress: channel.localAddress?.unmapped,
            isSecure: security != nil, peerIdentity: security?.peerIdentity, listener: listener.name)
    }

    // MARK: Inbound

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case .securing = state, let security = listener.security?.inspect(event) {
            makeInfo(security)
            state = .detecting(ByteBuffer())
            switch security.applicationProtocol {
            case "h2": start(protocol: .http2, first: ByteBuffer())
            case "http/1.1", "http/1.0": start(protocol: .http1, first: ByteBuffer())
            default: break
            }
        } else if case .securing = state, event is TLSDeclined {
            makeInfo(nil)
            state = .detecting(ByteBuffer())
        } else if case .http1(let handler) = state, let event = event as? ChannelEvent, event == .inputClosed {
            // Do not tell the parser, because requests may still wait to be parsed.
            handler.inputEnded()
        } else if let event = event as? ChannelEvent, event == .inputClosed {
            context.close(promise: nil)
        } else {
            context.fireUserInboundEventTriggered(event)
        }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if case .http2(let connection) = state {
            guard !isClosing else { return }
            unwrapInboundIn(data).withUnsafeReadableBytes { connection.bytesRead($0) }
            return
        }

        switch state {
        case .http1(let handler): handler.arrived(unwrapInboundIn(data))
        case .webSocket(let socket): socket.arrived(unwrapInboundIn(data))
        case .detecting(var buffer):
            var bytes = unwrapInboundIn(data)
            buffer.writeBuffer(&bytes)
            state = .detecting(buffer)
            if let spoken = Self.detect(buffer) { start(protocol: spoken, first: buffer) }
        case .securing, .closed, .http2: break
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if case .http2(let connection) = state {
            connection.readFinished()
        } else {
            context.fireChannelReadComplete()
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if case .http2(let connection) = state, context.channel.isWritable { connection.socketWritable() }
        if isReadHeld, context.channel.isWritable {
            isReadHeld = false
            context.read()
        }
        context.fireChannelWritabilityChanged()
    }

    func read(context: ChannelHandlerContext) {
        if case .http2(let connection) = state, connection.isReadingPaused {
            isReadHeld = true
        } else {
            context.read()
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if case .http1 = state { return context.fireErrorCaught(error) }
        // The peer has reset the connection or sent a TLS alert. This is not an error of the server.
        context.close(promise: nil)
    }

    /// Detects the protocol. Returns nil if there are too few bytes.
    static func detect(_ bytes: ByteBuffer) -> NegotiatedProtocol? {
        bytes.withUnsafeReadableBytes { bytes in
            let length = min(bytes.count, preface.utf8CodeUnitCount)
            for index in 0..<length where bytes[index] != preface.utf8Start[index] { return .http1 }
            // No HTTP/1.1 method is "PRI".
            return length >= 4 ? .http2 : nil
        }
    }

    /// Starts the detected protocol. `first` has the bytes that were read before.
    func start(protocol spoken: NegotiatedProtocol, first: ByteBuffer) {
        guard let context, let info, case .detecting = state else { return }

        let responder = loop.responder(listener: listener.name)
        switch spoken {
        case .http2:
            // TLS offers HTTP/2 on every listener, and clients such as Prometheus choose it.
            guard listener.isGRPCEnabled || info.isSecure else { return context.close(promise: nil) }

            // HTTP/2 does not use half-closed connections. If they are allowed, a write that fails while the end of the
            // input is being read trips an assertion of NIO (2.101, debug builds).
            try? context.channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: false)

            let connection = ServerConnection(
                loop: loop, info: info, isGRPCEnabled: listener.isGRPCEnabled, responder: responder, transport: self)
            state = .http2(connection)
            connection.flush()
            if first.readableBytes > 0 { first.withUnsafeReadableBytes { connection.bytesRead($0) } }
        case .http1:
            if first.readableBytesView.first == Self.handshakeRecord {
                loop.configuration.onRejection?(info.remoteAddress, "the client speaks TLS to a port without TLS")
            }

            let handler = HTTP1Handler(
                transport: self, eventLoop: loop.eventLoop, limits: loop.configuration.limits, info: info,
                responder: responder, openedAt: openedAt)
            state = .http1(handler)
            guard (try? handler.install(after: self, in: context)) != nil else { return context.close(promise: nil) }
            if first.readableBytes > 0 { handler.arrived(first) }
        }

        timersChanged()
    }

    // MARK: For HTTP1Handler

    /// Continues with a WebSocket. Returns nil, and closes the connection, if that is not possible.
    func startWebSocket() -> WebSocketConnection? {
        let socket = WebSocketConnection(transport: self)
        guard case .http1 = state, let context, (try? socket.install(in: context)) != nil else {
            closeNow()
            return nil
        }

        state = .webSocket(socket)
        timersChanged()
        return socket
    }

    /// Passes bytes to the parser of HTTP/1.1, or to the decoder of a WebSocket.
    func parse(_ bytes: ByteBuffer) { context?.fireChannelRead(wrapInboundOut(bytes)) }

    /// Records how much memory the connection holds now.
    func noteHeld(_ bytes: Int) {
        guard bytes != heldBytes else { return }
        // A closed connection has already given back its memory.
        if case .closed = state, bytes > 0 { return }

        if heldBytes == 0 { holdsSince = loop.memory.age }
        let change = bytes - heldBytes
        heldBytes = bytes
        loop.noteHeld(change)
    }

    // MARK: Memory

    /// Adds everything that holds memory for clients to `holders`.
    func addHolders(to holders: inout [MemoryHolder]) {
        if case .http2(let connection) = state {
            connection.addHolders(to: &holders, self)
        } else if heldBytes > 0 {
            holders.append(MemoryHolder(kind: .connection(self), bytes: heldBytes, since: holdsSince))
        }
    }

    /// Closes the connection and frees everything it holds, at once.
    func abandon() {
        isClosing = true
        closed()
        context?.close(promise: nil)
    }

    /// The number of written bytes that the socket has not taken.
    var unsentBytes: Int { (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }

    // MARK: For ServerConnection

    /// The HTTP/2 connection; nil if another protocol is used.
    var http2: ServerConnection? {
        if case .http2(let connection) = state { connection } else { nil }
    }

    var isWritable: Bool { context?.channel.isWritable ?? false }

    /// Writes the bytes of `output`, and empties it. The socket may become writable during this call, and report it.
    func write(_ output: OutputBuffer) {
        output.flush { context?.writeAndFlush(wrapOutboundOut($0), promise: nil) }
    }

    /// Closes the connection when all written bytes have been sent. Discards further input. The peer gets a moment to
    /// close first: if the server closed a socket with unread bytes, the kernel would send a reset, which can overtake
    /// the last frames.
    func closeAfterFlush() {
        guard !isClosing, let context else { return }
        isClosing = true

        let eventLoop = context.eventLoop
        let channel = context.channel
        let flushed = eventLoop.makePromise(of: Void.self)
        flushed.futureResult.whenComplete { _ in
            eventLoop.scheduleTask(in: Self.lingerTime) { channel.close(promise: nil) }
        }

        // If the peer never reads, the write never completes.
        eventLoop.scheduleTask(in: loop.configuration.limits.writeStallTimeout) { channel.close(promise: nil) }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: flushed)
    }

    func closeNow() {
        isClosing = true
        context?.close(promise: nil)
    }

    // MARK: Timers and shutdown

    /// Handles the timers that are due and schedules the next one. Must be called when something with a time limit
    /// begins.
    func timersChanged() { timerFired(now: loop.eventLoop.now) }

    fileprivate func timerFired(now: NIODeadline) {
        guard let timer, !isClosing else { return }

        let limits = loop.configuration.limits
        var next = NIODeadline.distantFuture
        switch state {
        case .closed:
            return
        case .securing, .detecting:
            next = openedAt + limits.headersTimeout
        case .http2(let connection):
            if !connection.isEstablished { next = openedAt + limits.headersTimeout }
            if now < next { next = min(next, connection.checkTimers(now: now)) }
        case .http1(let handler):
            next = handler.closeAt
        case .webSocket(let socket):
            next = socket.closeAt
        }

        guard now < next else { return closeNow() }
        // `checkTimers` may have closed the connection.
        if case .closed = state { return }
        if next < .distantFuture { loop.wheel.schedule(timer, due: next) } else { loop.wheel.cancel(timer) }
    }

    func beginShutdown() {
        switch state {
        case .http2(let connection): connection.beginShutdown()
        case .http1(let handler): handler.beginShutdown()
        case .webSocket(let socket): socket.beginShutdown()
        case .securing, .detecting: closeNow()
        case .closed: break
        }
    }

    /// Asks a long-running response outside HTTP/2 to finish.
    func endResponse() {
        if case .http1(let handler) = state { handler.endResponse() }
        if case .webSocket(let socket) = state { socket.beginShutdown() }
    }

    /// Called when the grace period is over.
    func endShutdown() {
        if case .http2(let connection) = state { connection.failAll() }
        closeNow()
    }
}

/// The connection's entry in the deadline wheel.
private final class ConnectionTimer: DeadlineEntry {
    // The reference is weak, because another entry that is due in the same tick may close the connection first.
    private weak var handler: HTTPConnectionHandler?

    init(_ handler: HTTPConnectionHandler) { self.handler = handler }

    override func expired(now: NIODeadline) { handler?.timerFired(now: now) }
}
