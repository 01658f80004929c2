import MartletPrimitives
import MartletStateMachine
import MartletTransport

/// Holds a stream's messages until this member has a leader, or has applied the entry that created the stream's token.
/// Owner: the event loop.
final class DeferredStream: RPCStreamHandler {
    /// A client that sends more during the wait is refused. A new stream of keep-alives has a message for each lease.
    private static let bytesMax = 4 << 20
    private static let messageOverheadBytes = 64

    private let call: RPCCall
    private let open: () -> (any RPCStreamHandler)?
    private var handler: (any RPCStreamHandler)?
    private var messages: [Bytes] = []
    private var bytes = 0
    private var isHalfClosed = false

    /// - Parameter open: starts the stream's handler, or refuses the call and returns nil.
    init(_ call: RPCCall, open: @escaping () -> (any RPCStreamHandler)?) {
        self.call = call
        self.open = open
    }

    /// Ends the wait: opens the real handler, and passes it everything that the client has sent so far.
    func begin() {
        guard call.isLive else { return }

        handler = open()
        for message in messages where call.isLive { message.withUnsafeBytes { handler?.received(message: $0) } }
        messages = []
        if isHalfClosed, call.isLive { handler?.halfClosed() }
    }

    func received(message: UnsafeRawBufferPointer) {
        if let handler { return handler.received(message: message) }
        guard bytes < Self.bytesMax else { return call.fail(RPCStatus(.tooManyRequests)) }

        bytes += message.count + Self.messageOverheadBytes
        messages.append(Bytes(copying: message))
    }

    func halfClosed() {
        isHalfClosed = true
        handler?.halfClosed()
    }

    func cancelled() { handler?.cancelled() }
    func writable() { handler?.writable() }

    func shuttingDown() {
        if let handler { handler.shuttingDown() } else { call.fail(RPCStatus(.stopped)) }
    }
}
