import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWire
import NIOCore

/// Writes the response of one call as JSON, at the client's pace: a message for a unary call, a line for each message
/// of a stream. Owner: the event loop.
final class GatewayResponse: HTTPResponseProducer {
    private static let headers = [
        (name: "content-type", value: "application/json"),
        (name: "grpc-metadata-content-type", value: "application/grpc"),
    ]

    private let reply: HTTPReply
    private let type: APISchema.MessageType
    private let isStream: Bool
    private var call: LocalCall?
    private var requests: GatewayRequests?
    /// True if the call has begun. It begins with the first message, or with the end of the request.
    private var hasCallBegun = false
    /// The writer of the current message.
    private var writer: JSONMessageWriter?
    /// JSON that has not been handed to the reply.
    private var text: [UInt8] = []
    private var hasSentHeaders = false

    init(_ reply: HTTPReply, type: APISchema.MessageType, isStream: Bool) {
        self.reply = reply
        self.type = type
        self.isStream = isStream
    }

    func begin(_ call: LocalCall, _ requests: GatewayRequests) {
        self.call = call
        self.requests = requests

        requests.input.onArrival = { [weak self] in self?.readRequests() }
        reply.follow(with: self)
        readRequests()
    }

    private func readRequests() {
        // The client may have disconnected already.
        guard let call, let requests else { return }
        guard !requests.input.hasOverflowed else {
            call.cancel()
            return end(RPCStatus(.resourceExhausted, "request body too large"))
        }

        guard !hasCallBegun else { return call.deliver() }
        var first: Bytes?
        do throws(RPCStatus) { first = try requests.next() } catch { return end(error) }
        guard first != nil || !requests.isOpen else { return }

        hasCallBegun = true
        call.begin { [unowned call] () throws(RPCStatus) -> Bytes? in
            if let message = first.take() { return message }
            defer { call.isRequestOpen = requests.isOpen }
            return try requests.next()
        }
    }

    /// Writes the available parts of the response until the client's connection is full.
    func advance() {
        while reply.isWritable, let part = call?.next() {
            switch part {
            case .message(let bytes, let isLast): write(bytes, isLast: isLast)
            case .end(let status): end(status)
            }
        }
    }

    private func write(_ bytes: ByteBuffer, isLast: Bool) {
        if writer == nil {
            writer = JSONMessageWriter(type)
            if isStream { text += "{\"result\":".utf8 }
        }

        do throws(WireError) {
            try bytes.withUnsafeReadableBytes { (bytes) throws(WireError) in
                try writer?.write(bytes, isLast: isLast, to: &text)
            }
        } catch { invariantFailed("a malformed internal response: \(error)") }

        if isLast {
            writer = nil
            if isStream { text += "}\n".utf8 }
        }

        // The last part of a unary response waits for the call's status. A small response then gets a Content-Length.
        let sendsNow = isStream || !isLast
        if sendsNow { send() }
    }

    /// Sends the buffered JSON to the client.
    private func send() {
        let body = ByteBuffer(bytes: text)
        text.removeAll(keepingCapacity: true)

        if hasSentHeaders { return reply.write(body) }
        hasSentHeaders = true
        reply.start(HTTPResponse(status: 200, headers: Self.headers, body: body))
    }

    private func end(_ status: RPCStatus) {
        call = nil
        requests.take()?.input.onArrival = nil

        if !hasSentHeaders, !status.isOK {
            // A stream that fails before its first message gets an HTTP error status and one error line.
            var response = GatewayError.response(status)
            if isStream { response.body = ByteBuffer(string: GatewayError.line(status)) }
            return reply.send(response)
        }
        if !hasSentHeaders, !isStream {
            return reply.send(HTTPResponse(status: 200, headers: Self.headers, body: ByteBuffer(bytes: text)))
        }

        // The error gets a line of its own, even after an incomplete message.
        if isStream, writer != nil { reply.write(ByteBuffer(string: "\n")) }
        if isStream, !status.isOK { text += GatewayError.line(status).utf8 }
        send()
        reply.end()
    }

    // MARK: HTTPResponseProducer

    func writable() { advance() }

    func cancelled() {
        guard let call else { return }
        call.cancel()
        end(RPCStatus(.cancelled, "context canceled"))
    }

    func shuttingDown() {
        if hasCallBegun { call?.shutDown() } else if call != nil { end(RPCStatus(.stopped)) }
    }
}
