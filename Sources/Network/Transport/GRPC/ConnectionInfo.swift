package import NIOCore

/// The properties of a connection that are known before its first byte of HTTP.
package struct ConnectionSecurity: Sendable {
    /// The result of ALPN (`h2`, `http/1.1`); nil if there was none. The first bytes then determine the protocol.
    package var applicationProtocol: String?
    /// The verified identity of the peer, in a type of the security layer; nil without a client certificate.
    package var peerIdentity: (any Sendable)?

    package init(applicationProtocol: String?, peerIdentity: (any Sendable)?) {
        self.applicationProtocol = applicationProtocol
        self.peerIdentity = peerIdentity
    }
}

/// Secures a connection, usually with TLS. Both functions run on the connection's event loop.
package struct PipelineSecurity: Sendable {
    /// Adds the security handlers to an empty pipeline. The HTTP handler is added after them.
    package let install: @Sendable (any Channel) throws -> Void
    /// Returns the result of the handshake if the given inbound user event ends it, and nil for every other event. No
    /// data is read before that event.
    package let inspect: @Sendable (Any) -> ConnectionSecurity?

    package init(
        install: @escaping @Sendable (any Channel) throws -> Void,
        inspect: @escaping @Sendable (Any) -> ConnectionSecurity?
    ) {
        self.install = install
        self.inspect = inspect
    }
}

/// The connection of a call or an HTTP request.
package final class ConnectionInfo: Sendable {
    package let remoteAddress: SocketAddress?
    package let localAddress: SocketAddress?
    /// True if a security layer is installed.
    package let isSecure: Bool
    /// The peer's verified identity; nil without a client certificate. See `ConnectionSecurity.peerIdentity`.
    package let peerIdentity: (any Sendable)?
    /// The name of the listener that accepted the connection.
    package let listener: String
    /// A number by which the application finds its data for the connection. Owner: the connection's event loop.
    @exclusivity(unchecked) package nonisolated(unsafe) var tag = 0

    init(
        remoteAddress: SocketAddress?, localAddress: SocketAddress?, isSecure: Bool, peerIdentity: (any Sendable)?,
        listener: String
    ) {
        self.remoteAddress = remoteAddress
        self.localAddress = localAddress
        self.isSecure = isSecure
        self.peerIdentity = peerIdentity
        self.listener = listener
    }
}
