import NIOCore

/// An HTTP/2 stream with its buffers: received bytes of incomplete messages, and bytes to send. The subclasses are
/// `RPCCall` (server) and `ClientCall` (client). Owner: the connection's event loop.
package class HTTP2Stream: DeadlineEntry {
    final var streamID: Int32 = 0
    /// The index in the session's table of open streams; -1 if the stream is not in it.
    final var position = -1
    final let outbound: RawBuffer
    final let inbound: RawBuffer
    /// True if no more bytes will be added to `outbound`. `endOfOutbound` is called when its last bytes are sent.
    final var outboundClosed = false
    /// True if nghttp2 has found no bytes to send. It must be told when there are some.
    final var outboundDeferred = false
    /// True if the peer has sent END_STREAM.
    final var remoteClosed = false

    /// - Parameter meter: measures the memory of the stream's buffers.
    init(meter: BufferMeter? = nil) {
        outbound = RawBuffer(meter: meter)
        inbound = RawBuffer(meter: meter)
    }

    /// Called when `outbound` has less than one frame. Appends more bytes if the stream has a source of them.
    func refillOutbound(session: HTTP2Session) {}

    /// Called when the last bytes of `outbound` are about to be sent. Returns true if the DATA frame must have
    /// END_STREAM, and false if trailers were submitted.
    func endOfOutbound(session: HTTP2Session) -> Bool { true }

    /// Called when bytes of `outbound` have been sent.
    func outboundSent(session: HTTP2Session) {}
}
