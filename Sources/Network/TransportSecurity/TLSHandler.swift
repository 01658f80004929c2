package import NIOCore

/// Encrypts a channel. The handlers before it see ciphertext, those after it plaintext.
///
/// Owner: the channel's event loop. A handler serves one connection. The next handlers work as without TLS, with two
/// differences. Writes wait for the handshake. `TLSHandshakeCompleted` is fired as a user inbound event before the
/// first plaintext. Each error is fired once as a `TLSError` through `errorCaught`, before the channel closes. A
/// close_notify of the peer closes the channel, or is fired as `ChannelEvent.inputClosed` with `allowsHalfClosure`.
///
/// Limits: `TLSLimits`. Received plaintext is passed on at once. Written data waits for the next flush, up to
/// `unsealedBytesMax`, or up to `handshakePendingBytesMax` during the handshake.
package final class TLSHandler: ChannelDuplexHandler, RemovableChannelHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    /// The state of the connection. In `closing`, the last bytes are being sent.
    enum Phase: Equatable {
        case idle
        case handshaking
        case open
        case closing
        case closed

        /// True if the connection has started, and has not begun to close.
        var isActive: Bool { self == .handshaking || self == .open }
    }

    struct PendingWrite {
        var bytes: ByteBuffer
        var promise: EventLoopPromise<Void>?
    }

    let source: TLSContextSource
    let serverName: String?
    let knownKey: [UInt8]?
    let limits: TLSLimits
    let allowsHalfClosure: Bool
    /// True to serve a client that uses plaintext (`TLSDeclined`) instead of refusing it. Set this before the first
    /// read.
    package var acceptsPlaintext = false

    var phase = Phase.idle
    var session: TLSSession?
    var detector: PlaintextDetector?
    var pending: [PendingWrite] = []
    var pendingBytes = 0
    var flushAfterHandshake = false
    var isOutputClosed = false
    /// These promises are completed when the channel has closed.
    var closePromises: [EventLoopPromise<Void>] = []
    var deadline: Scheduled<Void>?
    /// True if the current read cycle has passed data to the next handlers. If not, the channel must read again.
    private var hasDelivered = false
    private var unwritableControlBytes = 0

    // These buffers are reused if they are small. A `ByteBuffer` that is not shared any more needs no new allocation.
    private var plaintext = ByteBuffer()
    private var ciphertext = ByteBuffer()
    private var gathered = ByteBuffer()

    /// Makes a handler for one connection. `source.configuration.role` determines whether it is the client or the
    /// server.
    ///
    /// - Parameters:
    ///   - serverName: For clients: the host, for SNI and verification. Nil for the configuration's name.
    ///   - knownKey: For clients: the digest of a key whose certificate need not be valid for that host.
    ///   - allowsHalfClosure: Whether the connection stays open for writing after the peer's close_notify.
    package init(
        source: TLSContextSource, serverName: String? = nil, knownKey: [UInt8]? = nil,
        limits: TLSLimits = TLSLimits(), allowsHalfClosure: Bool = false
    ) {
        self.source = source
        self.serverName = serverName
        self.knownKey = knownKey
        self.limits = limits
        self.allowsHalfClosure = allowsHalfClosure
    }

    // MARK: - Starting

    package func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { start(context) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        start(context)
        context.fireChannelActive()
    }

    private func start(_ context: ChannelHandlerContext) {
        if phase != .idle { return }

        phase = .handshaking
        detector = PlaintextDetector(role: source.configuration.role)

        deadline = schedule(context, milliseconds: limits.handshakeTimeoutMilliseconds) { handler, context in
            if handler.phase != .handshaking { return }
            let error = handler.detector?.atEnd()
            let seconds = Double(handler.limits.handshakeTimeoutMilliseconds) / 1000
            handler.fail(context, error ?? TLSError(.handshakeTimeout, "no handshake within \(seconds) s"))
        }

        var output = ByteBuffer()
        do throws(TLSError) {
            session = try TLSSession(context: source.current(), serverName: serverName, knownKey: knownKey)
            if case .failed(let error)? = session?.start(into: &output) { throw error }
        } catch {
            return fail(context, error)
        }

        if output.readableBytes > 0 { context.writeAndFlush(wrapOutboundOut(output), promise: nil) }
    }

    // MARK: - Reading

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard phase.isActive else { return }

        var input = unwrapInboundIn(data)
        if detector != nil {
            if acceptsPlaintext, PlaintextDetector.isPlaintext(firstOf: input) { return removeTLS(context, data) }
            if !passesDetector(context, input) { return }
        }

        plaintext.clear(minimumCapacity: input.readableBytes)
        var output = ByteBuffer()
        let wasHandshaking = phase == .handshaking
        guard let event = session?.receive(&input, plaintext: &plaintext, output: &output) else { return }

        if case .failed(let error) = event {
            // The records before the invalid one are still delivered.
            if wasHandshaking, session?.phase == .open { complete(context) }
            deliver(context)
            return fail(context, error, lastBytes: output)
        }

        if output.readableBytes > 0, !sendControl(context, output, isHandshake: wasHandshaking) { return }
        if wasHandshaking, session?.phase == .open { complete(context) }
        deliver(context)
        if event == .closeNotify { receivedCloseNotify(context) }
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        // If autoRead is off, the next handlers would wait forever after a read that brought only a part of a record.
        if !hasDelivered, phase.isActive { context.read() }
        hasDelivered = false
        context.fireChannelReadComplete()
    }

    /// Returns whether the bytes should be passed to OpenSSL. If not, the detector has kept them or closed the
    /// connection.
    private func passesDetector(_ context: ChannelHandlerContext, _ input: ByteBuffer) -> Bool {
        switch detector?.inspect(input) {
        case .tls?, nil:
            detector = nil
            return true
        case .undecided?: return false
        case .plaintext(let error, let response)?:
            fail(context, error, lastBytes: response.map { ByteBuffer(string: $0) } ?? ByteBuffer())
            return false
        }
    }

    /// Removes TLS from the connection of a plaintext client. The handler must be the first in its pipeline.
    private func removeTLS(_ context: ChannelHandlerContext, _ data: NIOAny) {
        deadline?.cancel()
        deadline = nil

        context.fireUserInboundEventTriggered(TLSDeclined())
        let pipeline = context.pipeline.syncOperations
        pipeline.removeHandler(context: context, promise: nil)
        pipeline.fireChannelRead(data)
    }

    private func deliver(_ context: ChannelHandlerContext) {
        if plaintext.readableBytes == 0 || phase != .open { return }

        hasDelivered = true
        let bytes = plaintext
        if bytes.capacity > TLSLimits.keptBufferBytesMax { plaintext = ByteBuffer() }
        context.fireChannelRead(wrapInboundOut(bytes))
    }

    /// Sends OpenSSL's own records, such as handshake messages and key updates. Returns false if the peer causes too
    /// many responses without reading them.
    private func sendControl(_ context: ChannelHandlerContext, _ output: ByteBuffer, isHandshake: Bool) -> Bool {
        if !isHandshake, !context.channel.isWritable {
            unwritableControlBytes += output.readableBytes
            if unwritableControlBytes > limits.controlBytesMax {
                fail(context, TLSError(.limit, "the peer asks for key updates faster than it reads them"))
                return false
            }
        } else {
            unwritableControlBytes = 0
        }

        context.writeAndFlush(wrapOutboundOut(output), promise: nil)
        return true
    }

    /// Announces the completed handshake to the next handlers, and sends the writes that were flushed before it.
    private func complete(_ context: ChannelHandlerContext) {
        guard let summary = session?.summary() else { return }

        phase = .open
        deadline?.cancel()
        deadline = nil
        context.fireUserInboundEventTriggered(summary)

        if flushAfterHandshake, phase == .open {
            sealPending(context)
            context.flush()
        }
        flushAfterHandshake = false
    }

    private func receivedCloseNotify(_ context: ChannelHandlerContext) {
        guard phase == .open else { return }
        if allowsHalfClosure, !isOutputClosed {
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        } else {
            beginClosing(context, promise: nil)
        }
    }

    // MARK: - Writing

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard phase != .closing, phase != .closed, !isOutputClosed else {
            promise?.fail(isOutputClosed ? ChannelError.outputClosed : ChannelError.ioOnClosedChannel)
            return
        }

        let bytes = unwrapOutboundIn(data)
        pending.append(PendingWrite(bytes: bytes, promise: promise))
        pendingBytes += bytes.readableBytes

        if phase == .open {
            if pendingBytes >= limits.unsealedBytesMax { sealPending(context) }
        } else if pendingBytes > limits.handshakePendingBytesMax {
            fail(context, TLSError(.limit, "more than \(limits.handshakePendingBytesMax) bytes wait for the handshake"))
        }
    }

    package func flush(context: ChannelHandlerContext) {
        if phase == .open {
            sealPending(context)
        } else if phase != .closed {
            flushAfterHandshake = true
        }
        context.flush()
    }

    /// Encrypts all pending writes and passes the records to the channel, usually in one buffer.
    func sealPending(_ context: ChannelHandlerContext) {
        if pending.isEmpty { return }

        ciphertext.clear()
        if pending.count == 1 {
            let write = pending.removeLast()
            pendingBytes = 0
            let error = sealWhole(context, write.bytes)
            return finishSealing(context, error, promise: write.promise)
        }

        let writes = pending
        pending.removeAll(keepingCapacity: writes.count <= 64)
        pendingBytes = 0

        var error: TLSError?
        gathered.clear()
        for (index, write) in writes.enumerated() where error == nil {
            error = gather(context, write.bytes, isLast: index == writes.count - 1)
        }
        if gathered.capacity > TLSLimits.recordBytesMax { gathered = ByteBuffer() }

        finishSealing(context, error, promise: combined(context, writes))
    }

    /// Encrypts a buffer in steps, so that a very large one does not need a second one of the same size.
    private func sealWhole(_ context: ChannelHandlerContext, _ bytes: ByteBuffer) -> TLSError? {
        bytes.withUnsafeReadableBytes { memory in
            var rest = UnsafeRawBufferPointer(memory)
            while !rest.isEmpty {
                if ciphertext.readableBytes >= limits.sealedBatchBytesMax {
                    passCiphertext(context, promise: nil)
                    ciphertext.clear()
                }

                let step = UnsafeRawBufferPointer(rebasing: rest.prefix(limits.sealedBatchBytesMax))
                if let error = session?.seal(step, into: &ciphertext) { return error }
                rest = UnsafeRawBufferPointer(rebasing: rest.dropFirst(step.count))
            }
            return nil
        }
    }

    /// Collects small writes into full records, because a record costs more than copying a few hundred bytes.
    private func gather(_ context: ChannelHandlerContext, _ bytes: ByteBuffer, isLast: Bool) -> TLSError? {
        var bytes = bytes
        while bytes.readableBytes > 0 {
            let needsNoMoreBytes = isLast || bytes.readableBytes >= TLSLimits.recordBytesMax
            if gathered.readableBytes == 0, needsNoMoreBytes {
                let whole = bytes.readableBytes / TLSLimits.recordBytesMax * TLSLimits.recordBytesMax
                let count = isLast ? bytes.readableBytes : whole
                guard let direct = bytes.readSlice(length: count) else { return nil }
                if let error = sealWhole(context, direct) { return error }
                continue
            }

            let count = min(TLSLimits.recordBytesMax - gathered.readableBytes, bytes.readableBytes)
            guard var part = bytes.readSlice(length: count) else { return nil }
            gathered.writeBuffer(&part)
            if gathered.readableBytes == TLSLimits.recordBytesMax {
                if let error = sealWhole(context, gathered) { return error }
                gathered.clear()
            }
        }

        if isLast, gathered.readableBytes > 0 { return sealWhole(context, gathered) }
        return nil
    }

    private func finishSealing(_ context: ChannelHandlerContext, _ error: TLSError?, promise: EventLoopPromise<Void>?) {
        if let error {
            promise?.fail(error)
            return fail(context, error)
        }
        passCiphertext(context, promise: promise)
    }

    /// Writes the ciphertext to the channel. The channel shares the buffer until its flush, so clearing the buffer here
    /// would allocate a new one.
    private func passCiphertext(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        let bytes = ciphertext
        if bytes.capacity > TLSLimits.keptBufferBytesMax { ciphertext = ByteBuffer() }
        context.write(wrapOutboundOut(bytes), promise: promise)
    }

    /// Returns one promise that completes the promises of all writes; nil if no write has one.
    private func combined(_ context: ChannelHandlerContext, _ writes: [PendingWrite]) -> EventLoopPromise<Void>? {
        var first: EventLoopPromise<Void>?
        for case let promise? in writes.map(\.promise) {
            if let first { first.futureResult.cascade(to: promise) } else { first = promise }
        }
        return first
    }
}
