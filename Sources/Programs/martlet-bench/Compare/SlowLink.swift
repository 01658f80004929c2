import MartletToolSupport
import NIOCore
import NIOPosix

/// A TCP relay on loopback that delays all bytes, like a long-distance link with unlimited bandwidth.
struct SlowLink {
    private let listener: any Channel

    /// Relays connections to the port `target`, with `delay` in each direction.
    init(to target: Int, delay: TimeAmount) async throws(CommandError) {
        let bootstrap = ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton).childChannelInitializer { near in
            ClientBootstrap(group: near.eventLoop).channelInitializer { far in
                far.eventLoop.makeCompletedFuture {
                    try far.pipeline.syncOperations.addHandler(Delay(to: near, by: delay))
                    try near.pipeline.syncOperations.addHandler(Delay(to: far, by: delay))
                }
            }.connect(host: "127.0.0.1", port: target).map { _ in }
        }.childChannelOption(.tcpOption(.tcp_nodelay), value: 1)

        do { listener = try await bootstrap.bind(host: "127.0.0.1", port: 0).get() } catch {
            throw .failure("cannot listen: \(error)")
        }
    }

    var port: Int? { listener.localAddress?.port }

    /// Stops listening. A relayed connection stays open until one of its peers closes it.
    func close() { listener.close(promise: nil) }
}

/// Forwards the bytes and the closing of one channel to another after a delay. Owner: the event loop of both channels.
private final class Delay: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let partner: any Channel
    private let delay: TimeAmount

    init(to partner: any Channel, by delay: TimeAmount) {
        self.partner = partner
        self.delay = delay
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        context.eventLoop.scheduleTask(in: delay) { [partner] in partner.writeAndFlush(bytes, promise: nil) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        context.eventLoop.scheduleTask(in: delay) { [partner] in partner.close(promise: nil) }
    }
}
