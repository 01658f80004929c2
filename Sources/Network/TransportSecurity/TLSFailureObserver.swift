package import NIOCore

/// Reports why TLS closed a connection, and passes the error on. Add it after the `TLSHandler`. The HTTP handlers after
/// it do not know TLS errors. `failed` is called on the connection's event loop.
package final class TLSFailureObserver: ChannelInboundHandler {
    package typealias InboundIn = ByteBuffer

    private let failed: @Sendable (TLSError) -> Void

    package init(_ failed: @escaping @Sendable (TLSError) -> Void) { self.failed = failed }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if let error = error as? TLSError { failed(error) }
        context.fireErrorCaught(error)
    }
}
