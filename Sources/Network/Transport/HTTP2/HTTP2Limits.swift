package import NIOCore

/// The limits for one connection, and what happens when they are exceeded. Servers and clients use the same type.
package struct HTTP2Limits: Sendable {
    /// The maximum number of open streams, which is announced in SETTINGS. nghttp2 refuses more with REFUSED_STREAM. By
    /// default there is no limit and no announcement, as in etcd, because one API server has thousands of watches on a
    /// connection. `ServerConfiguration.clientBytesMax` limits their memory.
    package var concurrentStreamsMax = UInt32.max
    /// The maximum size of a request's header list, with 32 bytes added for each field (RFC 9113, 6.5.2). A larger
    /// request gets status 431.
    package var headerListBytesMax = 64 * 1024
    /// The maximum number of CONTINUATION frames after one HEADERS frame. With more, the connection is closed.
    package var continuationsMax = 8
    /// The flow-control window of a stream: how many bytes the peer may send in advance.
    package var streamWindowBytes: Int32 = 1 << 20
    /// The flow-control window of the connection: how many bytes the peer may send in advance.
    package var connectionWindowBytes: Int32 = 4 << 20
    /// The maximum size of all messages of a connection that are incomplete or not yet delivered. The stream that
    /// exceeds it fails with RESOURCE_EXHAUSTED.
    package var inboundBufferedBytesMax = 32 << 20
    /// The maximum size of all response data of a connection that waits for the peer's flow-control window. Above it,
    /// new streams are refused with REFUSED_STREAM.
    package var outboundBufferedBytesMax = 64 << 20
    /// The maximum size of a received message after decompression. A larger one fails with RESOURCE_EXHAUSTED.
    package var receivedMessageBytesMax = 1_572_864 + 524_288
    /// The maximum size of a sent message. A larger one fails with RESOURCE_EXHAUSTED.
    package var sentMessageBytesMax = Int(Int32.max)
    /// A stream with this many unsent bytes is not writable.
    package var streamHighWaterBytes = 1 << 20
    /// A stream becomes writable again below this number of unsent bytes. Its handler's `writable()` is then called.
    package var streamLowWaterBytes = 256 << 10
    /// The number of bytes that are requested from a `SlicedBody` at a time.
    package var sliceBytes = 64 << 10
    /// The number of wasted streams allowed at once, and per second after that. A stream is wasted if the peer resets
    /// it before it has sent a message, or if it must be reset for a protocol error. With more, the connection ends
    /// with GOAWAY ENHANCE_YOUR_CALM (CVE-2023-44487, CVE-2025-8671).
    ///
    /// gRPC cancels calls with resets, so a busy client sends many of them without being an attacker. A flood is cheap
    /// for its sender only if the streams end before they asked for anything, so only these count here. A reset after
    /// the response has begun does not count at all.
    package var resetsBurst = 5000
    package var resetsPerSecond = 500
    /// A separate limit for resets of streams that had sent a message but had no response yet, and for resets that race
    /// with the end of their stream. Each of them costs as much as a call. Clients cancel thousands of calls if a
    /// server is slow.
    package var servedResetsBurst = 20_000
    package var servedResetsPerSecond = 2000
    /// The number of SETTINGS and empty DATA frames that are allowed at once, and per second after that. With more, the
    /// connection ends with GOAWAY ENHANCE_YOUR_CALM.
    package var controlFramesBurst = 1000
    package var controlFramesPerSecond = 100
    /// The maximum number of PING and SETTINGS acknowledgements that wait to be sent. With more, the connection is
    /// closed.
    package var outboundAcknowledgementsMax = 1000
    /// The maximum number of frames that wait for a blocked socket. Above it, nothing more is read from the connection,
    /// so a peer that sends requests without reading blocks itself.
    package var outboundFramesMax = 10_000
    /// The time limit for the HTTP/2 preface, counted from the accept, and for each header block, counted from its
    /// first byte. After that, the connection is closed.
    package var headersTimeout: TimeAmount = .seconds(10)
    /// The connection is closed if bytes wait to be sent and the socket takes none of them for this long.
    package var writeStallTimeout: TimeAmount = .seconds(60)
    /// HTTP/1.1: the maximum size of a request line with its headers. A larger request gets status 431.
    package var http1HeaderBytesMax = 16 * 1024
    /// HTTP/1.1 and plain HTTP/2 requests: the maximum size of a body. A larger request gets status 413. For a
    /// WebSocket and for a body that is read as it arrives, this limits the bytes that wait to be read (`HTTPInput`).
    package var httpBodyBytesMax = 1_572_864 + 524_288
    /// HTTP/1.1: how long a connection may wait for its next request. After that, it is closed.
    package var httpIdleTimeout: TimeAmount = .seconds(120)

    package init() {}
}

/// Settings for keepalive pings, and for how often a peer may send them (etcd: `--grpc-keepalive-*`).
package struct KeepaliveConfiguration: Sendable {
    /// The minimum time between two pings of a peer. A ping that comes earlier is a strike.
    package var minimumPingInterval: TimeAmount = .seconds(5)
    /// The number of strikes allowed since the last DATA or HEADERS was sent. One more ends the connection with GOAWAY
    /// `too_many_pings`. grpc-go allows 2.
    package var pingStrikesMax = 4
    /// The time without received bytes after which a ping is sent.
    package var interval: TimeAmount = .hours(2)
    /// The time to wait for a response to a ping before the connection is closed.
    package var timeout: TimeAmount = .seconds(20)
    /// A server that receives bytes and has sent none for this long sends a ping; nil for never. On a slow link the
    /// client's own pings wait behind its large messages, so only the server can tell it that its bytes arrive.
    package var receiptInterval: TimeAmount?

    package init() {}
}
