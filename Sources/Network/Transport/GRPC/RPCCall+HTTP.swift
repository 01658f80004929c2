import CMartletNghttp2
import NIOCore

// Plain HTTP requests over HTTP/2: `/metrics` and `/health`, for clients that negotiated h2.
extension RPCCall {
    /// Passes the complete request to `responder`. The reply retains the call, but the call does not retain the reply.
    func respond(with responder: any HTTPResponder, info: ConnectionInfo) {
        let httpRequest = httpRequest(info)
        server?.inboundBufferedBytes -= inbound.count
        inbound.clear(capacityKept: RawBuffer.idleCapacityMax)
        responder.respond(to: httpRequest, reply: HTTPReply(eventLoop: eventLoop, target: .http2(self)))
    }

    /// Passes the request to `responder` before its body, if the responder reads that body as it arrives.
    func respondIfStreamed(with responder: any HTTPResponder, info: ConnectionInfo) {
        guard request.isPost, let server else { return }

        let head = httpRequest(info)
        guard head.header("content-length") == nil, responder.readsAsItArrives(head) else { return }

        let reply = HTTPReply(eventLoop: eventLoop, target: .http2(self))
        input = HTTPInput(bytesMax: server.limits.httpBodyBytesMax) { [weak self] count in
            guard let self, isLive, let server = self.server else { return }
            if keptBytes == 0 { noteHolding(server) }
            keptBytes = count
        }

        reply.input = input
        responder.respond(to: head, reply: reply)
    }

    /// Passes bytes of a body that is read as it arrives.
    func pass(_ bytes: UnsafeRawBufferPointer, to input: HTTPInput) {
        guard !input.append(bytes), isLive else { return }
        cut(RPCStatus(.resourceExhausted, "request body too large"))
    }

    private func httpRequest(_ info: ConnectionInfo) -> HTTPRequest {
        let (path, query) = HTTPRequest.split(target: String(decoding: request.path, as: UTF8.self))
        return HTTPRequest(
            method: request.isPost ? "POST" : String(decoding: request.methodName, as: UTF8.self),
            path: path, query: query, host: String(decoding: request.authority, as: UTF8.self),
            headers: request.fieldList, body: ByteBuffer(bytes: inbound.readable), connection: info)
    }

    /// Sends a part of the response that `HTTPReply` has received.
    func respond(_ part: HTTPReply.Part) {
        guard isLive, let server else { return }

        if server.loop.memory.isExhausted {
            // Thousands of streams can ask for large responses, such as metrics, before anything is sent.
            isFinished = true
            server.reset(streamID: streamID, code: .enhanceYourCalm)
            return server.flushSoon()
        }

        defer { server.reportHeld() }
        switch part {
        case .whole(let response):
            submit(response, length: response.body.readableBytes, server)
            endHTTP()
        case .head(let response):
            submit(response, length: nil, server)
        case .body(let bytes):
            appendHTTP(bytes, server)
        case .end:
            endHTTP()
        }

        server.resume(self)
        server.flushSoon()
    }

    private func submit(_ response: HTTPResponse, length: Int?, _ server: ServerConnection) {
        guard let session = server.session else { return }
        headersSubmitted = true

        var list = [(name: ":status", value: "\(response.status)")]
        list.append(contentsOf: response.headers.map { (name: $0.name, value: $0.value) })
        if let length { list.append((name: "content-length", value: "\(length)")) }

        appendHTTP(response.body, server)

        var provider = nghttp2_data_provider()
        provider.source.ptr = Unmanaged.passUnretained(self as HTTP2Stream).toOpaque()
        provider.read_callback = readData
        _ = withHeaderFields(list) { nghttp2_submit_response(session, streamID, $0, $1, &provider) }

        server.takeTurns(streamID: streamID)
        server.payloadSent()
    }

    private func appendHTTP(_ bytes: ByteBuffer, _ server: ServerConnection) {
        let isHeadRequest = !request.isPost && request.methodName.elementsEqual("HEAD".utf8)
        if isHeadRequest { return }

        noteHolding(server)
        bytes.withUnsafeReadableBytes { outbound.append($0) }
        server.outboundBufferedBytes += bytes.readableBytes
    }

    private func endHTTP() {
        isFinished = true
        outboundClosed = true
        if !remoteClosed { server?.resetAfterEnd() }
    }
}
