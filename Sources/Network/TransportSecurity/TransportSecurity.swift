/// TLS for all connections of Martlet: the system's OpenSSL 3 inside a SwiftNIO handler.
///
/// `TLSConfiguration` has the settings. `TLSContextSource` makes immutable `TLSContext`s from it, and replaces them
/// when the files change. `TLSHandler` serves one connection. `TLSSession` is the protocol itself: a struct without
/// I/O, which can be tested byte by byte and fuzzed without a socket.
///
/// Owner thread: a handler and its session belong to the event loop of their channel. A context is immutable. Any
/// thread may use a source.
///
/// Invariants:
/// - No plaintext is sent or passed on before the handshake is complete and the peer's certificate has passed every
///   check (chain, purpose, names, revocation). The checks are part of the handshake, so that the peer gets an alert
///   with the reason.
/// - Sessions are never resumed. So a change of the CA, the names or the revocation list applies to every new
///   connection.
/// - A new context is used only after all its files have been read, parsed and matched. Until then the old one is used.
/// - `TLSLimits` limits the memory of a connection. OpenSSL holds one record in each direction.

/// The limits for one TLS connection, and what happens when they are reached.
package struct TLSLimits: Sendable, Equatable {
    /// The time limit for the handshake, from the start of the connection. After that, the connection is closed with an
    /// error.
    package var handshakeTimeoutMilliseconds: Int64 = 10_000
    /// The time that a close waits until the last bytes are sent. After that, the channel is closed without them.
    package var closeTimeoutMilliseconds: Int64 = 5_000
    /// The maximum size of plaintext that waits for the handshake. With more, the connection is closed with an error.
    package var handshakePendingBytesMax: Int = 4 << 20
    /// With this much pending plaintext, writes are encrypted and passed to the channel without a flush, so that the
    /// channel's own watermarks count them.
    package var unsealedBytesMax: Int = 64 << 10
    /// The maximum size of one buffer of ciphertext. A larger flush uses several buffers.
    package var sealedBatchBytesMax: Int = 256 << 10
    /// The maximum size of the key updates that wait for a blocked channel. With more, the connection is closed.
    package var controlBytesMax: Int = 64 << 10

    package init() {}

    /// The maximum size of the plaintext in one record (RFC 8446, 5.1).
    static let recordBytesMax = 16 << 10
    /// An upper bound for what a record adds to its plaintext: header, nonce, tag and padding.
    static let recordOverheadBytesMax = 128
    /// The space for what OpenSSL writes while it reads: alerts and key updates.
    static let controlRoomBytes = 512
    /// The space for one flight of the handshake. A longer certificate chain is sent in several steps.
    static let flightRoomBytes = 8 << 10
    /// The maximum size of a buffer that is kept for reuse.
    static let keptBufferBytesMax = 8 << 10
    /// The maximum size of a certificate, key, CA or revocation file.
    static let fileBytesMax = 32 << 20
}

/// The result of a handshake. It is fired as a user inbound event before any plaintext of the connection.
package struct TLSHandshakeCompleted: Sendable, Equatable {
    /// The protocol that ALPN selected ("h2", "http/1.1"); nil if the peer does not use ALPN.
    package var negotiatedProtocol: String?
    package var version: TLSVersion
    /// OpenSSL's name of the cipher, for logs.
    package var cipher: String
    /// The peer's own certificate; nil if it has sent none. A server gets one only if it asks for it.
    package var peer: PeerCertificate?
}

/// Fired as a user inbound event when a client uses plaintext on a connection that allows both
/// (`TLSHandler.acceptsPlaintext`). The client's bytes follow unchanged.
package struct TLSDeclined: Sendable, Equatable {}

/// The side of a connection to which a configuration or a session belongs.
package enum TLSRole: Sendable, Equatable {
    case server
    case client
}
