import CMartletNghttp2
import NIOCore

/// Constant lists of response headers.
enum ResponseHeaders {
    static let plain = StaticHeaderBlock([(":status", "200"), ("content-type", "application/grpc")])
    static let gzip = StaticHeaderBlock([
        (":status", "200"), ("content-type", "application/grpc"), ("grpc-encoding", "gzip"),
        ("grpc-accept-encoding", "gzip"),
    ])
    static let okTrailers = StaticHeaderBlock([("grpc-status", "0")])
}

// Sending the response. All methods do nothing if the call has ended.
extension RPCCall {
    /// Messages below this size are not compressed, even if the client asked for gzip.
    static let compressedBytesMin = 256

    /// Responds with one message of `size` bytes and OK. `fill` must write all of the bytes.
    package func reply(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        guard append(size: size, fill) else { return }
        close(with: .ok)
    }

    /// Responds with one message and OK.
    package func reply(_ bytes: [UInt8]) {
        reply(size: bytes.count) { target in bytes.withUnsafeBytes { target.copyMemory(from: $0) } }
    }

    /// Responds with one message of exactly `length` bytes and OK. `body` produces the bytes as the client takes them.
    /// If it produces another number of bytes, the stream is reset.
    package func reply(length: Int, body: any SlicedBody) {
        guard isLive, let server else {
            guard let local else { return body.cancelled() }
            return local.take(body, length: length)
        }
        guard checkSize(length) else { return body.cancelled() }
        if length == 0 { return reply(size: 0) { _ in } }

        MessageFraming.writePrefix(
            outbound.reserve(MessageFraming.prefixBytes), length: length, compressed: false)
        outbound.commit(MessageFraming.prefixBytes)
        server.outboundBufferedBytes += MessageFraming.prefixBytes
        server.loop.counters.messagesSent[method.index] += 1

        bodyBytesLeft = length
        self.body = body
        keptBytes = body.heldBytes
        takesTurns = true

        submitHeaders()
        server.resume(self)
        server.flushSoon()
    }

    /// Sends the messages of `source` as the client takes them, and then OK.
    package func stream(from source: any RPCMessageSource) {
        guard isLive, let server else {
            guard let local else { return source.cancelled() }
            return local.take(source)
        }

        self.source = source
        takesTurns = true
        submitHeaders()
        server.resume(self)
        server.flushSoon()
    }

    /// Continues with a body or source that had nothing to send before.
    package func bodyReady() {
        local?.notify()
        guard isLive, let server, body != nil || source != nil else { return }
        server.resume(self)
        server.flushSoon()
    }

    /// Sends one message of `size` bytes. `fill` must write all of them. Sends the headers before the first message.
    package func send(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) {
        if append(size: size, fill) { messageAppended() }
    }

    /// Makes nghttp2 send what was appended.
    func messageAppended() {
        guard let server else { return }
        takesTurns = true
        submitHeaders()
        if !isRefilling {
            server.resume(self)
            server.flushSoon()
        }
    }

    /// Sends one message.
    package func send(_ bytes: [UInt8]) {
        send(size: bytes.count) { target in bytes.withUnsafeBytes { target.copyMemory(from: $0) } }
    }

    /// Ends the response with OK, after the messages that were sent.
    package func finish() { close(with: .ok) }

    /// Ends the response with `status`, after the messages that were sent. If there are none, sends only trailers.
    package func fail(_ status: RPCStatus) { close(with: status) }

    // MARK: Receiving

    /// Stops the delivery of messages until `resumeReceiving`. Messages that still arrive are kept. The client can send
    /// only until its flow-control window for this stream is used up.
    package func pauseReceiving() { isReceivingPaused = true }

    /// Resumes the delivery of messages. The kept messages are delivered before this returns.
    package func resumeReceiving() {
        guard isReceivingPaused else { return }
        isReceivingPaused = false
        guard let server else {
            local?.deliver()
            return
        }

        server.giveBack(unreturnedWindowBytes, streamID: streamID)
        unreturnedWindowBytes = 0

        // If this is called from within `received`, the delivery in progress continues.
        if isDelivering { return }
        server.deliverHeld(self)
        server.flushSoon()
    }

    // MARK: Helpers

    /// Adds a framed message to `outbound`. Returns false if the call has ended, or fails now because the message is
    /// too large.
    private func append(size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void) -> Bool {
        assert(eventLoop.inEventLoop)
        guard isLive else { return false }
        guard let server else {
            local?.append(size: size, fill)
            return true
        }

        guard checkSize(size) else { return false }
        noteHolding(server)

        let prefix = MessageFraming.prefixBytes
        if !parts.isEmpty {
            appendToParts(size: size, messageBytes: size, fill)
        } else if request.encoding == .gzip, size >= Self.compressedBytesMin {
            appendCompressed(size: size, fill, server)
        } else {
            let room = outbound.reserve(prefix + size)
            MessageFraming.writePrefix(room, length: size, compressed: false)
            if size > 0 { fill(UnsafeMutableRawBufferPointer(rebasing: room[prefix...])) }
            outbound.commit(prefix + size)
            server.outboundBufferedBytes += prefix + size
        }

        server.loop.counters.messagesSent[method.index] += 1
        if bufferedBytes >= server.limits.streamHighWaterBytes { isFull = true }
        return true
    }

    @inline(never)
    private func appendCompressed(
        size: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void, _ server: ServerConnection
    ) {
        let plain = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 16)
        defer { plain.deallocate() }
        fill(plain)

        let gzip = server.loop.gzip
        gzip.compress(UnsafeRawBufferPointer(plain))
        let count = gzip.output.count

        MessageFraming.writePrefix(
            outbound.reserve(MessageFraming.prefixBytes), length: count, compressed: true)
        outbound.commit(MessageFraming.prefixBytes)
        outbound.append(gzip.output.readable)
        server.outboundBufferedBytes += MessageFraming.prefixBytes + count
    }

    /// Returns false when a message of `size` bytes is too large. The call has failed then.
    func checkSize(_ size: Int) -> Bool {
        guard let bytesMax = server?.limits.sentMessageBytesMax, size > bytesMax else { return true }
        fail(
            RPCStatus(
                .resourceExhausted, "grpc: trying to send message larger than max (\(size) vs. \(bytesMax))"))
        return false
    }

    /// Records when the call began to hold memory. Must be called before bytes are buffered for the client.
    @inline(__always)
    func noteHolding(_ server: ServerConnection) {
        if outbound.isEmpty, inbound.isEmpty, parts.isEmpty { holdsSince = server.loop.memory.age }
    }

    /// Ends the call because it holds too much memory, although the client has not sent or read everything.
    func cut(_ status: RPCStatus) {
        guard let server else { return }

        let hasResponded = headersSubmitted
        server.inboundBufferedBytes -= inbound.count
        inbound.clear(capacityKept: 0)
        dropParts()

        if isFinished || isPlainHTTP || bodyBytesLeft > 0 {
            // A complete response or a part of a message is waiting. Only a reset frees its memory.
            self.status = status
            isFinished = true
            bodyBytesLeft = 0
            server.reset(streamID: streamID, code: .enhanceYourCalm)
        } else if outbound.isEmpty {
            fail(status)
        } else {
            isFinished = true
            self.status = status
            server.loop.wheel.cancel(self)
            // nghttp2 may have begun a frame with the first bytes, so these must stay. Trailers need no flow-control
            // window.
            server.outboundBufferedBytes -= outbound.truncate(to: Self.frameBytesMax)
            submitTrailers()
        }

        reportCancelled(hasResponded: hasResponded)
        server.flushSoon()
    }

    /// The largest payload that nghttp2 asks for at once (NGHTTP2_DATA_PAYLOADLEN).
    private static let frameBytesMax = 16_384

    /// Ends the call with `status`. Nothing changes the outcome afterwards.
    func close(with status: RPCStatus) {
        assert(eventLoop.inEventLoop)
        guard isLive else { return }

        isFinished = true
        if !status.isOK { self.status = status }
        guard let server else {
            local?.end(status)
            return
        }

        server.loop.wheel.cancel(self)
        if bodyBytesLeft > 0 {
            // A message was sent partly and will not be completed. Only a reset can tell this to the client.
            bodyBytesLeft = 0
            dropProducers()
            server.reset(streamID: streamID, code: .internalError)
        } else if !headersSubmitted, outbound.isEmpty {
            submitTrailersOnly(server)
        } else {
            if source != nil, !isRefilling { dropProducers() }
            // If parts remain, `refillFromParts` sets `outboundClosed` after the last part.
            outboundClosed = parts.isEmpty
            submitHeaders()
            if !isRefilling { server.resume(self) }
        }

        server.flushSoon()
    }

    private func submitHeaders() {
        guard !headersSubmitted, let session = server?.session else { return }
        headersSubmitted = true

        let block = request.encoding == .gzip ? ResponseHeaders.gzip : ResponseHeaders.plain
        var provider = nghttp2_data_provider()
        provider.source.ptr = Unmanaged.passUnretained(self as HTTP2Stream).toOpaque()
        provider.read_callback = readData
        nghttp2_submit_response(session, streamID, block.fields, block.count, &provider)

        if takesTurns || outbound.count > 16 * 1024 { server?.takeTurns(streamID: streamID) }
        server?.payloadSent()
    }

    func submitTrailers() {
        guard let server, let session = server.session else { return }

        if status.isOK {
            let block = ResponseHeaders.okTrailers
            nghttp2_submit_trailer(session, streamID, block.fields, block.count)
        } else {
            let list = [
                (name: "grpc-status", value: "\(status.code.rawValue)"),
                (name: "grpc-message", value: PercentEncoding.encode(status.message)),
            ]
            _ = withHeaderFields(list) { nghttp2_submit_trailer(session, streamID, $0, $1) }
        }

        if !remoteClosed { server.resetAfterEnd() }
    }

    private func submitTrailersOnly(_ server: ServerConnection) {
        submitTrailersOnly(server, httpStatus: "200", acceptEncoding: false)
    }

    /// Responds with headers only. `httpStatus` is not 200 if the request is not valid gRPC.
    func submitTrailersOnly(_ server: ServerConnection, httpStatus: String, acceptEncoding: Bool) {
        guard let session = server.session else { return }
        headersSubmitted = true
        isFinished = true

        var list = [
            (name: ":status", value: httpStatus), (name: "content-type", value: "application/grpc"),
            (name: "grpc-status", value: "\(status.code.rawValue)"),
        ]
        if !status.message.isEmpty {
            list.append((name: "grpc-message", value: PercentEncoding.encode(status.message)))
        }
        if acceptEncoding { list.append((name: "grpc-accept-encoding", value: "gzip")) }

        _ = withHeaderFields(list) { nghttp2_submit_response(session, streamID, $0, $1, nil) }
        if !remoteClosed { server.resetAfterEnd() }
        server.payloadSent()
        server.flushSoon()
    }

    // MARK: Producing the response as the client reads it

    /// Moves more of the response into `outbound`, from the parts, the body or the source of messages.
    func refill() {
        guard let server else { return }

        // The client takes data, so it does not count as slow.
        holdsSince = server.loop.memory.age

        if !parts.isEmpty {
            refillFromParts(server)
        } else if body != nil {
            refillFromBody(server)
        } else if let source {
            isRefilling = true
            let more = source.nextMessage(self)
            isRefilling = false
            if !more {
                self.source = nil
                close(with: .ok)
            }
        }
    }

    private func refillFromBody(_ server: ServerConnection) {
        guard let body else { return }

        let sliceBytes = min(server.limits.sliceBytes, bodyBytesLeft)
        server.loop.slice.clear()
        let more = body.next(maxBytes: sliceBytes, into: &server.loop.slice)
        let count = server.loop.slice.readableBytes

        let left = bodyBytesLeft - count
        guard left >= 0, more == (left > 0) else {
            self.body = nil
            if more { body.cancelled() }
            return close(with: RPCStatus(.internal, "grpc: the response's length was wrong"))
        }

        server.loop.slice.withUnsafeReadableBytes { outbound.append($0) }
        server.outboundBufferedBytes += count
        keptBytes = left == 0 ? 0 : body.heldBytes
        bodyBytesLeft = left

        if left == 0 {
            self.body = nil
            isRefilling = true
            close(with: .ok)
            isRefilling = false
        }
    }
}
