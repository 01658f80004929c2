package import NIOCore

/// The path of an RPC method, in memory that is never freed. Requests refer to it without a copy.
package struct RPCPath: @unchecked Sendable {
    // The memory is never freed or changed.
    let bytes: UnsafeMutableBufferPointer<UInt8>

    /// Refers to the bytes of the literal `path`, such as `/package.Service/Method`.
    package init(_ path: StaticString) {
        bytes = UnsafeMutableBufferPointer(
            start: UnsafeMutablePointer(mutating: path.utf8Start), count: path.utf8CodeUnitCount)
    }

    /// Copies `path` into memory that is never freed. Use this for paths that are known at start, not for each call.
    package init(immortal path: String) { bytes = StaticHeaderBlock.immortal(path) }
}

/// The result of a unary call.
package struct RPCResult {
    package let status: RPCStatus
    /// The response if `status` is OK, otherwise empty. Valid until the completion returns.
    package let message: UnsafeRawBufferPointer
}

/// Receives the events of a client's streaming call, on the connection's event loop.
package protocol RPCClientStreamHandler: AnyObject {
    /// Called for each complete message. The bytes are valid until this returns.
    func received(message: UnsafeRawBufferPointer)
    /// Called once, as the last method, when the call has ended.
    func ended(status: RPCStatus)
    /// Called when `bufferedBytes` falls below the low-water mark, after it had reached the high-water mark.
    func writable()
}

extension RPCClientStreamHandler {
    package func writable() {}
}

/// A call of a client. Owner: the connection's event loop. It is `Sendable` so that other threads can hold it and
/// return to the loop with `eventLoop.execute`. When the call has ended, all methods do nothing.
package final class ClientCall: HTTP2Stream, @unchecked Sendable {
    package let eventLoop: any EventLoop
    var connection: ClientConnection?
    var completion: ((RPCResult) -> Void)?
    var handler: (any RPCClientStreamHandler)?
    /// True if the outcome has been reported.
    var isEnded = false
    /// True from the time when the unsent bytes reach the high-water mark until they fall below the low-water mark.
    var isFull = false
    package internal(set) var isReceivingPaused = false
    /// True while received messages are being passed to the handler, which may pause and resume meanwhile.
    var isDelivering = false
    /// The bytes that arrived during a pause. Their flow-control window is returned by `resumeReceiving`.
    var unreturnedWindowBytes = 0

    // Response headers and trailers.
    var httpStatus = 0
    var grpcStatus = -1
    var grpcMessage = ""
    var isGzip = false
    /// The status of an ended call. It is held back while the call's last messages wait for `resumeReceiving`.
    var heldOutcome: RPCStatus?
    private var silenceMax: TimeAmount?

    init(eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    package var isLive: Bool { connection != nil && !isEnded }

    /// The number of bytes that wait for the server's flow-control window or for the socket.
    package var bufferedBytes: Int { outbound.count }
    package var isWritable: Bool { outbound.count < (connection?.limits.streamHighWaterBytes ?? 0) }

    /// Sends a message of `size` bytes. `fill` must write all of them.
    package func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        assert(eventLoop.inEventLoop)
        guard isLive, !outboundClosed, let connection else { return }

        connection.append(self, size: size, fill)
        connection.resume(self)
        connection.flushSoon()
    }

    package func send(_ bytes: [UInt8]) {
        send(size: bytes.count) { target in bytes.withUnsafeBytes { target.copyMemory(from: $0) } }
    }

    /// Ends the request: no more messages follow.
    package func halfClose() {
        guard isLive, !outboundClosed, let connection else { return }
        outboundClosed = true
        connection.resume(self)
        connection.flushSoon()
    }

    /// Cancels the call. It has ended with CANCELLED when this returns.
    package func cancel() { abort(RPCStatus(.cancelled, "context canceled")) }

    /// Ends the call with DEADLINE_EXCEEDED when the server has sent nothing on the whole connection for `time`. Unlike
    /// a deadline, this lets a call wait behind others as long as bytes arrive. The call must have no deadline.
    package func limitSilence(to time: TimeAmount) {
        guard isLive, let connection else { return }
        silenceMax = time
        connection.wheel.schedule(self, due: eventLoop.now + time)
    }

    /// Stops the delivery of messages until `resumeReceiving`. The server can then send only until its flow-control
    /// window for this stream is used up.
    package func pauseReceiving() { isReceivingPaused = true }

    package func resumeReceiving() {
        guard isReceivingPaused, let connection else { return }

        isReceivingPaused = false
        connection.giveBack(unreturnedWindowBytes, streamID: streamID)
        unreturnedWindowBytes = 0

        // If this is called from within `received`, the delivery in progress continues.
        if isDelivering { return }
        connection.deliverHeld(self)
        connection.flushSoon()
    }

    /// Ends the call with `status`, and resets its stream.
    func abort(_ status: RPCStatus) {
        guard isLive, let connection else { return }
        if position >= 0 { connection.reset(streamID: streamID, code: .cancel) }
        end(status, message: UnsafeRawBufferPointer(start: nil, count: 0))
        connection.flushSoon()
    }

    /// Reports the outcome to the completion or the handler, once.
    func end(_ status: RPCStatus, message: UnsafeRawBufferPointer) {
        guard !isEnded else { return }
        isEnded = true
        connection?.wheel.cancel(self)

        if let completion {
            self.completion = nil
            completion(RPCResult(status: status, message: message))
        } else if let handler {
            self.handler = nil
            handler.ended(status: status)
        }
    }

    /// Resets the call for reuse. Keeps its buffers if they are small.
    func recycle() {
        inbound.clear(capacityKept: RawBuffer.idleCapacityMax)
        outbound.clear(capacityKept: RawBuffer.idleCapacityMax)

        outboundClosed = false
        outboundDeferred = false
        remoteClosed = false
        isEnded = false
        isFull = false
        isReceivingPaused = false
        unreturnedWindowBytes = 0
        httpStatus = 0
        grpcStatus = -1
        if !grpcMessage.isEmpty { grpcMessage = "" }
        isGzip = false
        heldOutcome = nil
        silenceMax = nil
    }

    package override func expired(now: NIODeadline) {
        if let silenceMax, isLive, let connection, now < connection.keepalive.lastRead + silenceMax {
            return connection.wheel.schedule(self, due: connection.keepalive.lastRead + silenceMax)
        }
        abort(RPCStatus(.deadlineExceeded, "context deadline exceeded"))
    }

    override func outboundSent(session: HTTP2Session) {
        guard isFull, outbound.count < session.limits.streamLowWaterBytes else { return }
        isFull = false
        if handler != nil { connection?.becameWritable(self) }
    }
}
