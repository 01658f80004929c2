import MartletTransportSecurity
import NIOCore
import Synchronization

/// Limits the connections to a peer port whose callers have presented no certificate. Such callers may only call `Join`
/// and `Meet`, so they get little time, few bytes and few connections, and cannot exhaust the resources that members
/// need. Any thread may use it.
final class AnonymousConnections: Sendable {
    struct Limits: Sendable {
        /// The limit is half of the lowest connection limit that a peer port can have. A further connection closes the
        /// oldest, so that idle callers cannot lock out a joining server or a member that is in its handshake.
        var connectionsMax = 32
        /// The lifetime of a connection. It is longer than a joining server waits for its response.
        var time = TimeAmount.seconds(40)
        /// The bytes that a connection may receive, which is several times the largest request to join.
        var bytesMax = 64 << 10
    }

    private let limits: Limits
    /// Oldest first.
    private let channels = Mutex<[any Channel]>([])

    init(_ limits: Limits = Limits()) { self.limits = limits }

    /// Counts a new connection until its caller has shown a certificate. Call it on the connection's event loop, after
    /// the TLS handler was added.
    func watch(_ channel: any Channel) throws {
        let timer = channel.eventLoop.scheduleTask(in: limits.time) { channel.close(promise: nil) }
        let release: @Sendable () -> Void = { [self] in
            timer.cancel()
            channels.withLock { $0.removeAll { $0 === channel } }
        }

        let oldest = channels.withLock { channels in
            channels.append(channel)
            return channels.count > limits.connectionsMax ? channels.removeFirst() : nil
        }
        oldest?.close(promise: nil)

        channel.closeFuture.whenComplete { _ in release() }
        try channel.pipeline.syncOperations.addHandler(Allowance(bytes: limits.bytesMax, onCertificate: release))
    }

    /// Closes a connection that receives too many bytes without a certificate. Owner: the connection's event loop.
    private final class Allowance: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        /// The number of bytes that the caller may still send; nil once it has presented a certificate.
        private var bytesLeft: Int?
        private let onCertificate: () -> Void

        init(bytes: Int, onCertificate: @escaping () -> Void) {
            bytesLeft = bytes
            self.onCertificate = onCertificate
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            if (event as? TLSHandshakeCompleted)?.peer != nil {
                bytesLeft = nil
                onCertificate()
            }
            context.fireUserInboundEventTriggered(event)
        }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            bytesLeft? -= unwrapInboundIn(data).readableBytes
            if let bytesLeft, bytesLeft < 0 { return context.close(promise: nil) }
            context.fireChannelRead(data)
        }
    }
}
