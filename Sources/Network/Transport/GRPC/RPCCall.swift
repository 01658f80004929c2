import CMartletNghttp2
import MartletPrimitives
package import NIOCore

/// A call on the server, from its headers to its trailers.
///
/// Owner: the connection's event loop. Use all methods and properties only there. The call is `Sendable` so that a
/// thread that works for it can hold it, and return the response with `eventLoop.execute`. A call that has ended
/// meanwhile ignores the response. The object is reused only when nothing else refers to it, so a late response cannot
/// reach another call.
package final class RPCCall: HTTP2Stream, @unchecked Sendable {
    /// The connection while the stream is open; nil when the call has ended.
    var server: ServerConnection?
    /// The caller's side of a call made within the process, until the call has ended; nil for a client's call.
    var local: LocalCall?
    package let eventLoop: any EventLoop

    package internal(set) var method = RPCMethod(index: -1, kind: .unary)
    /// The deadline from `grpc-timeout`; nil if the client set none.
    package internal(set) var deadline: NIODeadline?
    /// The time at which the request's headers arrived.
    package internal(set) var startedAt = NIODeadline.uptimeNanoseconds(0)

    // Request headers.
    let request = RequestHead()

    // Request messages.
    var handler: (any RPCStreamHandler)?
    /// True if the application has received a complete message.
    var messageComplete = false
    package internal(set) var isReceivingPaused = false
    /// True while received messages are being passed to the handler, which may pause and resume meanwhile.
    var isDelivering = false
    /// The bytes that arrived during a pause. Their flow-control window is returned by `resumeReceiving`.
    var unreturnedWindowBytes = 0
    /// The value of `ClientMemory.age` when the call began to hold bytes for its client.
    var holdsSince: UInt32 = 0
    /// The number of bytes that the application keeps for this call until the client takes them.
    package var keptBytes = 0 {
        didSet { server?.keptBytes += keptBytes - oldValue }
    }

    // The state of the response. Its transmission and its outcome advance independently: a call can finish before its
    // headers are submitted, while they are queued, or after data has been sent.
    /// True if the response's headers have been handed to nghttp2.
    var headersSubmitted = false
    /// True if a part of the response has been passed to the socket.
    var responseBegan = false
    /// True if the outcome is decided. Later responses of the application are ignored.
    var isFinished = false
    var status = RPCStatus.ok
    var bodyBytesLeft = 0
    var body: (any SlicedBody)?
    var source: (any RPCMessageSource)?
    /// The parts of the response after the bytes in `outbound`, and their length.
    var parts: [OutgoingPart] = []
    var partsBytes = 0
    /// True if the handler must be told when the stream is writable again.
    var isFull = false
    /// True while nghttp2 is asking for bytes, so that the stream need not be resumed.
    var isRefilling = false
    /// True if the response may be long, and so shares the connection with other streams frame by frame.
    var takesTurns = false
    /// True if the call was counted as started. It must then be counted as handled, too.
    var isStarted = false
    /// True if this is a plain HTTP request, not a gRPC call.
    var isPlainHTTP = false
    /// The body of a plain HTTP request that is read as it arrives.
    var input: HTTPInput?
    /// Set by the application for a call that changes nothing, although its method can. For statistics.
    package var isReadOnly = false

    /// - Parameter buffers: measures the memory of the call's buffers.
    init(eventLoop: any EventLoop, buffers: BufferMeter? = nil) {
        self.eventLoop = eventLoop
        super.init(meter: buffers)
    }

    // MARK: The request

    /// The connection of the client; nil when the call has ended, and for a call within the process that has no client
    /// connection.
    package var connection: ConnectionInfo? { server?.info ?? local?.connection }

    /// The connection that has caused the call, for statistics. Its certificate must not authorise the call.
    package var origin: ConnectionInfo? { server?.info ?? local?.origin }

    /// See `LocalCall.principal`; nil for a client's call.
    package var principal: (any Sendable)? { local?.principal }

    /// True if the call has ended with OK.
    package var hasSucceeded: Bool { isFinished && status.isOK }

    /// True if a response can still be sent.
    package var isLive: Bool { !isFinished && (server != nil || local != nil) }

    /// Registers `handler` for a unary call that may wait long. It is notified of a cancellation or a server shutdown.
    package func watchEnd(with handler: any RPCStreamHandler) {
        if isLive { self.handler = handler }
    }

    /// The first value of a request header. `name` is in lower case. Headers that HTTP/2 and gRPC use themselves are
    /// not available. O(headers).
    package func metadata(_ name: StaticString) -> String? {
        request.value(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }

    /// Like `metadata`, without a copy. The bytes must not be kept.
    package func metadataBytes(_ name: StaticString) -> UnsafeRawBufferPointer? {
        request.bytes(UnsafeRawBufferPointer(start: name.utf8Start, count: name.utf8CodeUnitCount))
    }

    /// The first value of a request header, for a name that is not a literal.
    package func metadata(named name: String) -> String? {
        var name = name
        return name.withUTF8 { request.value(UnsafeRawBufferPointer($0)) }
    }

    /// The number of response bytes that wait for the client's flow-control window or for the socket.
    package var bufferedBytes: Int { outbound.count + partsBytes }

    /// True if `bufferedBytes` is below the high-water mark (`HTTP2Limits.streamHighWaterBytes`, or less while clients
    /// hold much memory). Sending works even if this is false, but the transport then does not limit the memory. After
    /// a false result, the handler's `writable()` is called when there is room again.
    package var isWritable: Bool {
        guard let server else { return local?.isWritable ?? false }
        if bufferedBytes < server.loop.memory.streamRoomBytes { return true }
        isFull = true
        return false
    }

    /// The number of response bytes that may wait now. It is smaller while clients hold much memory.
    package var roomBytes: Int { server?.loop.memory.streamRoomBytes ?? 0 }

    /// The memory held for a client that has not finished its request or not read the response, in bytes. An idle watch
    /// has none.
    var heldBytes: Int {
        let buffers = (inbound.isEmpty ? 0 : inbound.capacity) + (outbound.isEmpty ? 0 : outbound.capacity)
        return buffers + keptBytes + sharedMemoryBytes
    }

    /// Resets the call for reuse. Keeps its buffers if they are small.
    func recycle() {
        inbound.clear(capacityKept: RawBuffer.idleCapacityMax)
        outbound.clear(capacityKept: RawBuffer.idleCapacityMax)
        request.clear()

        outboundClosed = false
        outboundDeferred = false
        remoteClosed = false
        deadline = nil
        messageComplete = false
        isReceivingPaused = false
        unreturnedWindowBytes = 0
        holdsSince = 0
        if keptBytes != 0 { keptBytes = 0 }

        headersSubmitted = false
        responseBegan = false
        isFinished = false
        if status.code != .ok { status = .ok }
        bodyBytesLeft = 0
        isFull = false
        takesTurns = false

        if isPlainHTTP {
            isPlainHTTP = false
            input = nil
        }
        isReadOnly = false
        isStarted = false
        method = RPCMethod(index: -1, kind: .unary)
    }

    // MARK: Calls that the application does not end

    /// Called when the deadline has passed.
    package override func expired(now: NIODeadline) {
        if let local { return local.cancel(with: RPCStatus(.deadlineExceeded, "context deadline exceeded")) }
        guard isLive, let server else { return }

        server.now = now
        let hasResponded = headersSubmitted
        // Trailers would wait behind the unsent data, so only a reset ends such a call on time.
        let hasUnsentData = (hasResponded && bufferedBytes > 0) || bodyBytesLeft > 0
        if hasUnsentData {
            status = RPCStatus(.deadlineExceeded, "context deadline exceeded")
            isFinished = true
            server.reset(streamID: streamID, code: .cancel)
            server.flushSoon()
        } else {
            fail(RPCStatus(.deadlineExceeded, "context deadline exceeded"))
        }

        reportCancelled(hasResponded: hasResponded)
    }

    /// Called when the stream has closed. `server` must still be set; the caller clears it afterwards.
    func streamClosed() {
        if !parts.isEmpty { dropParts() }
        if !isFinished {
            isFinished = true
            status = RPCStatus(.cancelled, "context canceled")
            reportCancelled(hasResponded: headersSubmitted)
        } else if bodyBytesLeft > 0 || body != nil || source != nil {
            dropProducers()
        }
        handler = nil
    }

    /// Tells the application that the call is over, at most once. `hasResponded` says whether a response had begun. If
    /// so, a unary call needs no notification.
    func reportCancelled(hasResponded: Bool) {
        dropProducers()
        if let handler {
            self.handler = nil
            handler.cancelled()
        } else if method.kind == .unary, messageComplete, !hasResponded {
            server?.loop.dispatcher.unaryCancelled(self)
        }
    }

    func dropProducers() {
        let body = self.body
        let source = self.source
        self.body = nil
        self.source = nil

        if body != nil { keptBytes = 0 }
        body?.cancelled()
        source?.cancelled()
    }

    // MARK: HTTP2Stream

    override func refillOutbound(session: HTTP2Session) {
        if !parts.isEmpty || body != nil || source != nil { refill() }
    }

    override func endOfOutbound(session: HTTP2Session) -> Bool {
        guard !isPlainHTTP else { return true }
        submitTrailers()
        return false
    }

    override func outboundSent(session: HTTP2Session) {
        responseBegan = true
        // A client may send pings to measure the connection while it receives data (gRPC proposal A8).
        server?.payloadSent()

        guard isFull, let server else { return }
        let lowWaterBytes = min(session.limits.streamLowWaterBytes, server.loop.memory.streamRoomBytes / 4)
        guard bufferedBytes < lowWaterBytes else { return }

        isFull = false
        if handler != nil { server.becameWritable(self) }
    }
}
