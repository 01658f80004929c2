package import NIOCore

/// Handles the calls of a server. Each event loop has its own instance. All methods are called on that loop and must
/// not block.
package protocol RPCDispatcher: AnyObject {
    /// The number of methods. Every `RPCMethod.index` is below it. Constant.
    var methodCount: Int { get }

    /// Finds the method for a path, such as `/package.Service/Method`. Returns nil for an unknown path. See
    /// `RPCMethodTable`.
    func resolve(path: UnsafeRawBufferPointer) -> RPCMethod?

    /// Returns whether the service (`package.Service`) has any methods. Used only for the message of an UNIMPLEMENTED.
    func hasService(_ service: String) -> Bool

    /// Handles a unary call with its complete message, which is valid until this returns. Respond with `reply` or
    /// `fail`, now or later on the same loop.
    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer)

    /// Called when a unary call without a response was cancelled, passed its deadline or lost its connection.
    func unaryCancelled(_ call: RPCCall)

    /// Called at the end of every unary call, with the time since its headers arrived.
    func unaryEnded(_ call: RPCCall, after duration: TimeAmount)

    /// Called when a streaming call begins. Return nil to refuse it; the client then gets UNIMPLEMENTED, or the status
    /// passed to `call.fail`.
    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)?
}

extension RPCDispatcher {
    package func unaryCancelled(_ call: RPCCall) {}
    package func unaryEnded(_ call: RPCCall, after duration: TimeAmount) {}
}

/// The application's side of a streaming call. It is used on the event loop only. The call retains it until the call
/// has ended.
package protocol RPCStreamHandler: AnyObject {
    /// Called for each complete message. The bytes are valid until this returns.
    func received(message: UnsafeRawBufferPointer)
    /// Called when bytes have arrived that do not complete their message.
    func receivedPart()
    /// Called when the client has ended its request: no more messages follow.
    func halfClosed()
    /// Called as the last method when something other than the application has ended the call: a reset by the client, a
    /// lost connection or the deadline.
    func cancelled()
    /// Called when `bufferedBytes` falls below the low-water mark, after it had reached the high-water mark.
    func writable()
    /// Called when the server shuts down. Finish soon: at the end of the grace period the call fails with UNAVAILABLE.
    func shuttingDown()
}

extension RPCStreamHandler {
    package func receivedPart() {}
    package func writable() {}
    package func shuttingDown() {}
}

/// A message of known length that is produced in slices, as the peer's flow-control window allows. It is used on the
/// event loop only.
package protocol SlicedBody: AnyObject {
    /// Appends at most `maxBytes` bytes to `buffer`. Returns whether there is more. If it returns true without
    /// appending anything, it is called again after `RPCCall.bodyReady()`.
    func next(maxBytes: Int, into buffer: inout ByteBuffer) -> Bool
    /// The memory that the body keeps until the client takes more, in bytes.
    var heldBytes: Int { get }
    /// Called as the last method if the rest is not needed. Not called when the whole body has been sent.
    func cancelled()
}

extension SlicedBody {
    package var heldBytes: Int { 0 }
}

/// A source of messages that are produced as the peer's flow-control window allows. It is used on the event loop only.
package protocol RPCMessageSource: AnyObject {
    /// Sends the next message or messages with `call.send`. Returns whether there are more. After false, the call ends
    /// with OK, or with the status passed to `call.fail`. If it returns true without sending anything, it is called
    /// again after `RPCCall.bodyReady()`.
    func nextMessage(_ call: RPCCall) -> Bool
    /// Called as the last method if the rest is not needed. Not called when the source has ended by itself.
    func cancelled()
}
