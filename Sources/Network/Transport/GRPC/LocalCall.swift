import DequeModule
package import MartletPrimitives
package import NIOCore

/// The caller's side of a call that is made within the process, to the services of the caller's event loop. The service
/// sees an ordinary `RPCCall`.
///
/// The response is buffered here until the caller takes it. The service pauses while the buffer is full. Owner: the
/// event loop.
package final class LocalCall {
    /// A part of a response.
    package enum Part {
        /// A slice of a message. `isLast` is true for the message's final slice.
        case message(ByteBuffer, isLast: Bool)
        /// The call is over. Nothing follows.
        case end(RPCStatus)
    }

    /// `RPCCall.isWritable` becomes false when this many bytes of the response are buffered.
    private static let highWaterBytes = 64 << 10
    /// The service may continue when fewer bytes than this are buffered.
    private static let lowWaterBytes = 16 << 10

    /// The client's connection, from which services can identify the user.
    let connection: ConnectionInfo?
    /// The connection that has caused the call, for statistics only; see `RPCCall.origin`.
    package var origin: ConnectionInfo?
    /// The user for whom the call is made, in a type of the application. It replaces tokens and certificates.
    package var principal: (any Sendable)?
    /// True while the request may get more messages. Call `deliver` when a message arrives, and when this becomes
    /// false.
    package var isRequestOpen = false
    /// The loop whose counters include the call; nil for a call that the server makes by itself.
    private var loop: ServerLoop?
    /// True if the transport does not count the bytes of the client's connection.
    private var countsBytes = false
    private let call: RPCCall
    private let dispatcher: any RPCDispatcher
    private var responseReady: (() -> Void)?
    /// Returns the next message of the request; nil after the last.
    private var nextRequest: (() throws(RPCStatus) -> Bytes?)?
    private var isDelivering = false

    private var parts = Deque<Part>()
    /// The first parts of a stream's message. The server's own callers decode such a message only as a whole.
    private var incomplete: ByteBuffer?
    private var waitingBytes = 0
    private var isFull = false
    /// True if the caller has found no part to take and waits for `responseReady`.
    private var isAwaited = true
    private var body: (any SlicedBody)?
    private var bodyBytesLeft = 0
    private var source: (any RPCMessageSource)?

    /// Prepares a call; `begin` starts it.
    ///
    /// - Parameters:
    ///   - metadata: the request's headers, with names in lower case.
    ///   - connection: the connection of the client for whom the call is made.
    ///   - responseReady: called when a part is available after `next()` returned nil. It is never called from within a
    ///     method of this object.
    package init(
        _ method: RPCMethod, to dispatcher: any RPCDispatcher, eventLoop: any EventLoop,
        metadata: [(name: String, value: String)], connection: ConnectionInfo?, responseReady: @escaping () -> Void
    ) {
        self.dispatcher = dispatcher
        self.connection = connection
        origin = connection
        self.responseReady = responseReady

        call = RPCCall(eventLoop: eventLoop)
        call.method = method
        call.startedAt = eventLoop.now
        for field in metadata {
            Bytes(utf8: field.name).withUnsafeBytes { name in
                Bytes(utf8: field.value).withUnsafeBytes { call.request.append(name: name, value: $0) }
            }
        }
    }

    /// Makes this the call of the HTTP client that waits for `reply`. It is then counted and logged like a gRPC call.
    ///
    /// - Parameter timeout: the value of the header `grpc-timeout`.
    package func serve(_ reply: HTTPReply, from origin: ConnectionInfo, timeout: String?) throws(RPCStatus) {
        if let timeout {
            guard let time = Bytes(utf8: timeout).withUnsafeBytes(GRPCTimeout.parse) else {
                throw RPCStatus(.invalidArgument, "invalid grpc-timeout: \(timeout)")
            }
            guard time >= ServerConnection.timeoutMin else {
                throw RPCStatus(.deadlineExceeded, "context deadline exceeded")
            }
            call.deadline = call.startedAt + time
        }

        self.origin = origin
        loop = reply.loop
        countsBytes = !reply.isHTTP2
    }

    // MARK: The request

    /// Makes the call with the messages that `nextRequest` returns. An error that it throws ends the call.
    ///
    /// A method that takes one message gets only the first, or an empty one if there is none. Source: grpc-gateway.
    package func begin(_ nextRequest: @escaping () throws(RPCStatus) -> Bytes?) {
        call.local = self
        call.startedAt = call.eventLoop.now
        loop?.noteStart(of: call)
        if let deadline = call.deadline { loop?.wheel.schedule(call, due: deadline) }

        guard call.method.kind.takesOneMessage else { return beginStream(nextRequest) }

        let message: Bytes
        do throws(RPCStatus) { message = try nextRequest() ?? Bytes() } catch { return call.fail(error) }
        isRequestOpen = false

        if call.method.kind == .unary {
            noteReceived(message)
            return message.withUnsafeBytes { dispatcher.unary(call, message: $0) }
        }

        var rest = [message]
        beginStream { () throws(RPCStatus) -> Bytes? in rest.popLast() }
    }

    private func noteReceived(_ message: Bytes) {
        loop?.counters.messagesReceived[call.method.index] += 1
        if countsBytes { loop?.counters.receivedBytes += UInt64(message.count) }
    }

    private func beginStream(_ nextRequest: @escaping () throws(RPCStatus) -> Bytes?) {
        self.nextRequest = nextRequest
        let handler = dispatcher.callStarted(call)
        guard call.isLive else { return }
        guard let handler else { return call.fail(RPCStatus(.unimplemented, "unimplemented")) }

        call.handler = handler
        deliver()
    }

    /// Hands messages of the request to the service until it pauses.
    package func deliver() {
        guard !isDelivering else { return }
        isDelivering = true
        defer { isDelivering = false }

        while call.isLive, !call.isReceivingPaused, let nextRequest {
            do throws(RPCStatus) {
                if let message = try nextRequest() {
                    noteReceived(message)
                    message.withUnsafeBytes { call.handler?.received(message: $0) }
                } else if isRequestOpen {
                    return
                } else {
                    self.nextRequest = nil
                    call.handler?.halfClosed()
                }
            } catch { return cancel(with: error) }
        }
    }

    /// Tells the service that the server is shutting down.
    package func shutDown() { call.handler?.shuttingDown() }

    /// Cancels the call. Notifies the service, but not the caller.
    package func cancel() {
        responseReady = nil
        cancel(with: RPCStatus(.cancelled, "context canceled"))
        parts = []
    }

    /// Ends the call with `status`, and notifies the service and the caller.
    func cancel(with status: RPCStatus) {
        let handler = call.handler
        guard call.isLive else { return }
        call.close(with: status)
        if let handler { handler.cancelled() } else { dispatcher.unaryCancelled(call) }
    }

    private func dropProducers() {
        let body = self.body
        let source = self.source
        self.body = nil
        self.source = nil
        body?.cancelled()
        source?.cancelled()
    }

    // MARK: The response, from the service

    var isWritable: Bool {
        if waitingBytes < Self.highWaterBytes { return true }
        isFull = true
        return false
    }

    /// Adds a message, or the next part of one.
    func append(size: Int, isLast: Bool = true, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        var bytes = incomplete.take() ?? ByteBufferAllocator().buffer(capacity: size)
        if size > 0 {
            bytes.writeWithUnsafeMutableBytes(minimumWritableBytes: size) { room in
                fill(UnsafeMutableRawBufferPointer(rebasing: room[..<size]))
                return size
            }
        }

        let hasHTTPClient = loop != nil
        if isLast || hasHTTPClient {
            add(.message(bytes, isLast: isLast))
        } else {
            incomplete = bytes
        }
    }

    func take(_ body: any SlicedBody, length: Int) {
        self.body = body
        bodyBytesLeft = length
        notify()
    }

    func take(_ source: any RPCMessageSource) {
        self.source = source
        notify()
    }

    /// Ends the call with the service's status.
    func end(_ status: RPCStatus) {
        dropProducers()
        nextRequest = nil
        call.handler = nil
        call.local = nil

        let now = call.eventLoop.now
        if let loop {
            loop.wheel.cancel(call)
            loop.noteEnd(of: call, from: origin, now: now)
        } else if call.method.kind == .unary {
            dispatcher.unaryEnded(call, after: now - call.startedAt)
        }

        add(.end(status))
    }

    private func add(_ part: Part) {
        if case .message(let bytes, let isLast) = part {
            waitingBytes += bytes.readableBytes
            if isLast { loop?.counters.messagesSent[call.method.index] += 1 }
            if countsBytes { loop?.counters.sentBytes += UInt64(bytes.readableBytes) }
        }

        parts.append(part)
        notify()
    }

    /// Schedules a call of `responseReady` if the caller waits for a part.
    func notify() {
        guard isAwaited else { return }
        isAwaited = false
        call.eventLoop.assumeIsolated().execute { [self] in responseReady?() }
    }

    // MARK: The response, to the caller

    /// Takes the next part of the response. Returns nil if none is available yet; `responseReady` is called later.
    package func next() -> Part? {
        if parts.isEmpty { produce() }
        guard let part = parts.popFirst() else {
            isAwaited = true
            return nil
        }

        switch part {
        case .message(let bytes, _):
            waitingBytes -= bytes.readableBytes
            if isFull, waitingBytes < Self.lowWaterBytes {
                isFull = false
                call.handler?.writable()
            }
        case .end: responseReady = nil
        }
        return part
    }

    /// Lets the service produce the responses that waited for the caller to read.
    private func produce() {
        if let body {
            var slice = ByteBuffer()
            let more = body.next(maxBytes: min(Self.highWaterBytes, bodyBytesLeft), into: &slice)
            bodyBytesLeft -= slice.readableBytes
            guard more == (bodyBytesLeft > 0) else {
                self.body = nil
                return call.close(with: RPCStatus(.internal, "grpc: the response's length was wrong"))
            }

            if slice.readableBytes > 0 { add(.message(slice, isLast: !more)) }
            guard !more else { return }
            self.body = nil
            call.close(with: .ok)
        } else if let source, !source.nextMessage(call) {
            self.source = nil
            call.close(with: .ok)
        }
    }
}
