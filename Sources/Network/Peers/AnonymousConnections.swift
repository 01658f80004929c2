import MartletTransportSecurity
import NIOCore
import Synchronization

/// The connections to a peer port whose callers have shown no certificate. They may only ask to join or to meet, so they
/// get little time, few bytes and few connections. The members' connections and memory stay free for the members. Any
/// thread.
final class AnonymousConnections: Sendable {
    struct Limits: Sendable {
        /// Half of the fewest connections that a peer port takes. One more closes the oldest, so that idle callers
        /// cannot keep out a joiner, or a member that is in its handshake.
        var connectionsMax = 32
        /// Longer than a joiner waits for its answer.
        var time = TimeAmount.seconds(40)
        /// Several times the largest request to join.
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

    /// Owner: the connection's event loop.
    private final class Allowance: ChannelInboundHandler {
        typealias InboundIn = ByteBuffer

        /// Nil once the caller has shown a certificate.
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
