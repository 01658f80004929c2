import CMartletNghttp2
import NIOCore

// Decodes requests and passes them to the dispatcher.
extension ServerConnection {
    /// A request with a shorter timeout fails at once, because the deadline wheel's ticks are too coarse for it.
    static let timeoutMin = TimeAmount.microseconds(10)

    // MARK: Headers

    /// Called when the request's headers are complete. Refuses the request, or starts the call.
    func start(_ call: RPCCall) {
        if call.request.isOverLimit {
            return refuse(call, http: "431", RPCStatus(.resourceExhausted, "header list size exceeds the limit"))
        }
        guard call.request.isGRPC else { return startPlain(call) }
        guard call.request.isPost else {
            let method = String(decoding: call.request.methodName, as: UTF8.self)
            return refuse(
                call, http: "405",
                RPCStatus(.internal, "Received a HEADERS frame with :method \"\(method)\" which should be POST"))
        }

        if call.request.hasTimeout {
            guard let timeout = call.request.timeout else {
                return refuse(call, http: "400", RPCStatus(.internal, "malformed grpc-timeout"))
            }
            call.deadline = now + timeout
        }
        guard call.request.hasMethodPath else { return refuseUnknown(call) }

        loop.noteStart(of: call)
        if let timeout = call.request.timeout, timeout < Self.timeoutMin {
            return call.fail(RPCStatus(.deadlineExceeded, "context deadline exceeded"))
        }
        if call.request.encoding == .unknown {
            let name = String(decoding: call.request.encodingName, as: UTF8.self)
            call.status = RPCStatus(
                .unimplemented, "grpc: Decompressor is not installed for grpc-encoding \"\(name)\"")
            return call.submitTrailersOnly(self, httpStatus: "200", acceptEncoding: true)
        }

        if let deadline = call.deadline { loop.wheel.schedule(call, due: deadline) }
        // A unary call is dispatched later, when its message is complete.
        guard call.method.kind != .unary else { return }

        let handler = loop.dispatcher.callStarted(call)
        if call.isFinished { return }
        guard let handler else { return call.fail(RPCStatus(.unimplemented, "unimplemented")) }
        call.handler = handler
        if isShuttingDown { handler.shuttingDown() }
    }

    /// Refuses a request without starting a call. The request is neither counted nor dispatched.
    private func refuse(_ call: RPCCall, http: String, _ status: RPCStatus) {
        call.method = RPCMethod(index: -1, kind: .unary)
        call.status = status
        call.submitTrailersOnly(self, httpStatus: http, acceptEncoding: false)
    }

    private func refuseUnknown(_ call: RPCCall) {
        let path = String(decoding: call.request.path, as: UTF8.self)
        call.method = RPCMethod(index: -1, kind: .unary)
        guard path.hasPrefix("/"), let slash = path.dropFirst().lastIndex(of: "/") else {
            return call.fail(RPCStatus(.unimplemented, "malformed method name: \"\(path)\""))
        }

        let service = String(path[path.index(after: path.startIndex)..<slash])
        let method = path[path.index(after: slash)...]
        let text =
            loop.dispatcher.hasService(service)
            ? "unknown method \(method) for service \(service)" : "unknown service \(service)"
        call.fail(RPCStatus(.unimplemented, text))
    }

    private func startPlain(_ call: RPCCall) {
        guard let responder, !call.request.hasMethodPath else {
            let type = String(decoding: call.request.contentType, as: UTF8.self)
            return refuse(
                call, http: "415", RPCStatus(.invalidArgument, "invalid gRPC request content-type \"\(type)\""))
        }

        call.isPlainHTTP = true
        call.method = RPCMethod(index: -1, kind: .unary)
        loop.counters.httpRequests += 1
        call.respondIfStreamed(with: responder, info: info)
    }

    // MARK: Messages

    /// Handles bytes of the request of a live call.
    func accept(_ bytes: UnsafeRawBufferPointer, _ call: RPCCall) {
        if call.isPlainHTTP {
            if let input = call.input { return call.pass(bytes, to: input) }
            guard call.inbound.count + bytes.count <= limits.httpBodyBytesMax else {
                return call.respond(.whole(HTTPResponse(status: 413, text: "request body too large\n")))
            }
            hold(bytes, call)
        } else if call.method.kind.takesOneMessage {
            acceptOnly(bytes, call)
        } else if call.isReceivingPaused || !call.inbound.isEmpty {
            hold(bytes, call)
            if !call.isReceivingPaused { deliverHeld(call) }
            let awaitsRestOfMessage = call.isLive && !call.isReceivingPaused && !call.inbound.isEmpty
            if awaitsRestOfMessage { call.handler?.receivedPart() }
        } else {
            let used = deliver(bytes, call)
            if call.isLive, used < bytes.count { hold(UnsafeRawBufferPointer(rebasing: bytes[used...]), call) }
        }
    }

    /// Called when the client has ended its request.
    func requestEnded(_ call: RPCCall) {
        guard !call.remoteClosed else { return }
        call.remoteClosed = true
        guard !call.isFinished else { return }

        if call.isPlainHTTP {
            if let input = call.input { return input.end() }
            if let responder { call.respond(with: responder, info: info) }
        } else if call.method.kind.takesOneMessage {
            deliverOnly(call)
        } else if call.isReceivingPaused {
            return
        } else {
            endMessages(call)
        }
    }

    /// Delivers the messages that were kept while the stream was paused.
    func deliverHeld(_ call: RPCCall) {
        guard !call.method.kind.takesOneMessage else { return }

        let used = deliver(call.inbound.readable, call)
        call.inbound.consume(used)
        inboundBufferedBytes -= used
        if call.remoteClosed, !call.isReceivingPaused { endMessages(call) }
    }

    private func endMessages(_ call: RPCCall) {
        guard call.isLive else { return }
        guard call.inbound.isEmpty else {
            return call.fail(RPCStatus(.internal, "unexpected EOF"))
        }
        call.handler?.halfClosed()
    }

    /// Passes the complete messages at the start of `bytes` to the handler. Returns the number of bytes used.
    private func deliver(_ bytes: UnsafeRawBufferPointer, _ call: RPCCall) -> Int {
        var used = 0
        call.isDelivering = true
        defer { call.isDelivering = false }

        while call.isLive, !call.isReceivingPaused {
            let rest = UnsafeRawBufferPointer(rebasing: bytes[used...])
            guard let framed = nextMessage(rest, call, deliver: { call.handler?.received(message: $0) }) else { break }
            used += framed
        }
        return used
    }

    /// Passes the first message of `bytes` to `deliver`, decompressed if necessary. Returns its size with the prefix.
    /// Returns nil if the message is incomplete, or if it was refused; the call has then failed.
    private func nextMessage(
        _ bytes: UnsafeRawBufferPointer, _ call: RPCCall, deliver: (UnsafeRawBufferPointer) -> Void
    ) -> Int? {
        switch MessageFraming.first(in: bytes, limit: messageBytesMax(call)) {
        case .incomplete:
            return nil
        case .message(let message, compressed: false, let framedBytes):
            loop.counters.messagesReceived[call.method.index] += 1
            call.messageComplete = true
            deliver(message)
            return framedBytes
        case .message(let message, compressed: true, let framedBytes):
            guard call.request.encoding == .gzip else {
                call.fail(RPCStatus(.internal, "grpc: compressed flag set with identity or empty encoding"))
                return nil
            }
            return decompress(message, call, deliver: deliver) ? framedBytes : nil
        case .tooLarge(let length):
            call.fail(tooLarge(length, call))
            return nil
        case .badFlags(let flags):
            call.fail(RPCStatus(.internal, "grpc: received unexpected payload format \(flags)"))
            return nil
        }
    }

    private func tooLarge(_ length: Int, _ call: RPCCall) -> RPCStatus {
        RPCStatus(
            .resourceExhausted, "grpc: received message larger than max (\(length) vs. \(messageBytesMax(call)))")
    }

    @inline(__always)
    private func messageBytesMax(_ call: RPCCall) -> Int {
        min(limits.receivedMessageBytesMax, call.method.messageBytesMax)
    }

    /// Decompresses a message and passes it to `deliver`. If the message is refused, fails the call and returns false.
    private func decompress(
        _ message: UnsafeRawBufferPointer, _ call: RPCCall, deliver: (UnsafeRawBufferPointer) -> Void
    ) -> Bool {
        do throws(Gzip.Failure) {
            try loop.gzip.decompress(message, bytesMax: messageBytesMax(call))
        } catch {
            switch error {
            case .tooLarge:
                let bytesMax = messageBytesMax(call)
                call.fail(
                    RPCStatus(
                        .resourceExhausted,
                        "grpc: received message after decompression larger than max (\(bytesMax + 1) vs. \(bytesMax))"))
            case .malformed:
                call.fail(RPCStatus(.internal, "grpc: failed to decompress the received message"))
            }
            return false
        }

        loop.counters.messagesReceived[call.method.index] += 1
        call.messageComplete = true

        // Copy the message out of the shared output, because the response may be compressed while the message is still
        // in use.
        let plain = [UInt8](loop.gzip.output.readable)
        plain.withUnsafeBytes { deliver($0) }
        return true
    }

    // MARK: Calls that take one message

    /// Handles bytes of a call that takes one message. Keeps them until END_STREAM, and refuses an invalid message as
    /// early as possible.
    private func acceptOnly(_ bytes: UnsafeRawBufferPointer, _ call: RPCCall) {
        if call.inbound.isEmpty, borrower == nil {
            borrowed = bytes
            borrower = call
            checkOnly(bytes, call)
        } else {
            if borrower === call { spillBorrowed() }
            hold(bytes, call)
            if call.isLive { checkOnly(call.inbound.readable, call) }
        }
    }

    /// Refuses a message that is too large, and everything after the first message.
    private func checkOnly(_ bytes: UnsafeRawBufferPointer, _ call: RPCCall) {
        switch MessageFraming.first(in: bytes, limit: messageBytesMax(call)) {
        case .incomplete: break
        case .message(_, _, let framedBytes):
            if framedBytes < bytes.count { call.fail(Self.secondMessage) }
        case .tooLarge(let length): call.fail(tooLarge(length, call))
        case .badFlags(let flags):
            call.fail(RPCStatus(.internal, "grpc: received unexpected payload format \(flags)"))
        }
    }

    private static var secondMessage: RPCStatus {
        RPCStatus(.internal, "cardinality violation: received multiple request messages for a method that takes one")
    }

    private static var noMessage: RPCStatus {
        RPCStatus(.internal, "cardinality violation: received no request message from non-client-streaming RPC")
    }

    /// Called at END_STREAM of a call that takes one message.
    private func deliverOnly(_ call: RPCCall) {
        let isBorrowed = borrower === call
        let bytes = isBorrowed ? borrowed : call.inbound.readable
        if isBorrowed { borrower = nil }
        guard bytes.count > 0 else { return call.fail(Self.noMessage) }

        let framed = nextMessage(bytes, call) { message in
            if call.method.kind == .unary {
                loop.dispatcher.unary(call, message: message)
            } else {
                call.handler?.received(message: message)
                if call.isLive { call.handler?.halfClosed() }
            }
        }
        if framed == nil { call.fail(RPCStatus(.internal, "unexpected EOF")) }

        if !isBorrowed {
            inboundBufferedBytes -= call.inbound.count
            call.inbound.clear(capacityKept: RawBuffer.idleCapacityMax)
        }
    }

    /// Copies the borrowed bytes of a stream that has not ended yet, because the buffer that contains them is about to
    /// be reused.
    func spillBorrowed() {
        guard let call = borrower else { return }
        borrower = nil
        if call.isLive { hold(borrowed, call) }
    }

    /// Keeps bytes until the rest of their message arrives.
    private func hold(_ bytes: UnsafeRawBufferPointer, _ call: RPCCall) {
        guard inboundBufferedBytes + bytes.count <= limits.inboundBufferedBytesMax else {
            return call.fail(RPCStatus(.resourceExhausted, "too many bytes of unfinished requests on this connection"))
        }

        call.noteHolding(self)
        call.inbound.append(bytes)
        // A request that grows by another slice does not count as slow.
        if call.inbound.count % limits.sliceBytes < bytes.count { call.holdsSince = loop.memory.age }
        inboundBufferedBytes += bytes.count
    }

    // MARK: The connection

    /// Counts a reset by the peer. `call` is nil if the stream has already ended. See `HTTP2Limits.resetsBurst`.
    func countReset(of call: RPCCall?) {
        if let call {
            if call.responseBegan { return }
            if !call.messageComplete { return countViolation() }
        }
        if !servedResets.take(now: now) { refuseResets() }
    }

    /// Counts a stream that was reset before its first message, or that the server must reset for a protocol error.
    func countViolation() {
        if !resets.take(now: now) { refuseResets() }
    }

    func noteRejection(_ reason: String) {
        loop.counters.connectionsRefused += 1
        loop.configuration.onRejection?(info.remoteAddress, reason)
    }

    private func refuseResets() {
        noteRejection("too_many_resets")
        terminate(code: .enhanceYourCalm, debug: "too_many_resets")
    }

    func countControlFrame() {
        guard !controlFrames.take(now: now) else { return }
        noteRejection("too_many_control_frames")
        terminate(code: .enhanceYourCalm, debug: "too_many_control_frames")
    }
}
