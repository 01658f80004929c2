package import NIOCore

/// Closing a connection: by this side, by the peer, by the network, or after an error.
extension TLSHandler {
    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch (mode, phase) {
        case (.all, .open): beginClosing(context, promise: promise)
        case (.all, .closing):
            if let promise { closePromises.append(promise) }
        case (.all, _):
            phase = .closed
            release(ChannelError.ioOnClosedChannel)
            context.close(mode: .all, promise: promise)
        case (.output, .open): closeOutput(context, promise: promise)
        default: context.close(mode: mode, promise: promise)
        }
    }

    /// Sends close_notify after everything written so far. Reading continues.
    private func closeOutput(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        if isOutputClosed {
            promise?.fail(ChannelError.outputClosed)
            return
        }

        sealPending(context)
        guard phase == .open else {
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        }

        isOutputClosed = true
        var output = ByteBuffer()
        session?.close(into: &output)
        if session?.hasReceivedCloseNotify == true { return send(context, lastBytes: output, promise: promise) }

        let sent = context.eventLoop.makePromise(of: Void.self)
        sent.futureResult.assumeIsolated().whenComplete { _ in context.close(mode: .output, promise: promise) }
        context.writeAndFlush(wrapOutboundOut(output), promise: sent)
    }

    /// Sends close_notify, and closes the channel when it has been sent, or after `closeTimeoutMilliseconds`. Writes
    /// that were not flushed fail, as on any NIO channel.
    func beginClosing(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        var output = ByteBuffer()
        session?.close(into: &output)
        send(context, lastBytes: output, promise: promise)
    }

    /// Closes the connection because of `error`, after it has reported the error to the next handlers and sent the
    /// alert or a plaintext response. Does nothing if the connection is already closing.
    func fail(_ context: ChannelHandlerContext, _ error: TLSError, lastBytes: ByteBuffer = ByteBuffer()) {
        guard phase != .closing, phase != .closed else { return }

        phase = .closing
        release(error)
        context.fireErrorCaught(error)
        send(context, lastBytes: lastBytes, promise: nil)
    }

    private func send(_ context: ChannelHandlerContext, lastBytes: ByteBuffer, promise: EventLoopPromise<Void>?) {
        if let promise { closePromises.append(promise) }
        if phase == .closed { return finishClosing(context) }

        phase = .closing
        release(ChannelError.ioOnClosedChannel)
        deadline = schedule(context, milliseconds: limits.closeTimeoutMilliseconds) { handler, context in
            handler.finishClosing(context)
        }

        let sent = context.eventLoop.makePromise(of: Void.self)
        sent.futureResult.assumeIsolated().whenComplete { _ in self.finishClosing(context) }
        // This write completes after all earlier ones, even if it is empty.
        context.writeAndFlush(wrapOutboundOut(lastBytes), promise: sent)
    }

    private func finishClosing(_ context: ChannelHandlerContext) {
        deadline?.cancel()
        deadline = nil

        let promises = closePromises
        closePromises = []
        if phase == .closed {
            promises.forEach { $0.succeed(()) }
            return
        }

        phase = .closed
        var first: EventLoopPromise<Void>?
        for promise in promises {
            if let first { first.futureResult.cascade(to: promise) } else { first = promise }
        }
        context.close(mode: .all, promise: first)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        let wasActive = phase.isActive
        let error = endError()

        phase = .closed
        release(error ?? ChannelError.ioOnClosedChannel)
        finishClosing(context)

        if let error, wasActive { context.fireErrorCaught(error) }
        context.fireChannelInactive()
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent {
            // The TCP stream has ended. Without an earlier close_notify, the data may be incomplete.
            if let error = endError(), phase.isActive { fail(context, error) }
            return
        }
        context.fireUserInboundEventTriggered(event)
    }

    package func handlerRemoved(context: ChannelHandlerContext) {
        phase = .closed
        release(ChannelError.ioOnClosedChannel)
        closePromises.forEach { $0.fail(ChannelError.ioOnClosedChannel) }
        closePromises = []
        session = nil
    }

    /// The error if no more bytes arrive now; nil if the peer has sent close_notify.
    private func endError() -> TLSError? {
        switch phase {
        case .handshaking:
            return detector?.atEnd()
                ?? TLSError(.closedDuringHandshake, "the connection was closed before the handshake was complete")
        case .open where session?.hasReceivedCloseNotify != true:
            return TLSError(.truncated, "the connection ended without close_notify")
        default: return nil
        }
    }

    /// Cancels the deadline, and fails the writes that were not sent.
    private func release(_ error: any Error) {
        deadline?.cancel()
        deadline = nil

        let writes = pending
        pending = []
        pendingBytes = 0
        writes.forEach { $0.promise?.fail(error) }
    }

    /// Runs `body` on the event loop after `milliseconds`, unless it is cancelled. The task retains the handler until
    /// then.
    func schedule(
        _ context: ChannelHandlerContext, milliseconds: Int64,
        _ body: @escaping (TLSHandler, ChannelHandlerContext) -> Void
    ) -> Scheduled<Void> {
        context.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(milliseconds)) { body(self, context) }
    }
}
