import NIOCore

/// Writes the input of its channel to a partner channel, and forwards the end of the input. Reads only while the
/// partner is writable, so that a slow reader costs no memory. Owner: the event loop of both channels.
final class RelayHandler: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer

    private var partner: (any Channel)?
    /// Input that arrived before `join`. When the peer closes, NIO reads the rest of the socket even without a request.
    private var early = ByteBuffer()
    private var isInputClosed = false

    /// Joins two channels that each have a `RelayHandler`. Throws if either is closed.
    static func join(_ one: any Channel, _ other: any Channel) throws {
        guard one.isActive, other.isActive else { throw ChannelError.alreadyClosed }

        let first = try one.pipeline.syncOperations.handler(type: RelayHandler.self)
        let second = try other.pipeline.syncOperations.handler(type: RelayHandler.self)
        first.partner = other
        second.partner = one

        for (handler, channel) in [(first, one), (second, other)] {
            handler.partner?.writeAndFlush(handler.early, promise: nil)
            handler.early = ByteBuffer()
            if handler.isInputClosed { handler.closePartner(.output) } else { channel.read() }
        }
    }

    func read(context: ChannelHandlerContext) {
        if partner?.isWritable == true { context.read() }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable { partner?.read() }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = Self.unwrapInboundIn(data)
        if let partner { partner.write(bytes, promise: nil) } else { early.writeImmutableBuffer(bytes) }
    }

    func channelReadComplete(context: ChannelHandlerContext) { partner?.flush() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event as? ChannelEvent == .inputClosed else { return }
        isInputClosed = true
        closePartner(.output)
    }

    func channelInactive(context: ChannelHandlerContext) {
        closePartner(.all)
        partner = nil
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// Closes the partner after it has written everything.
    private func closePartner(_ mode: CloseMode) {
        guard let partner else { return }
        partner.writeAndFlush(ByteBuffer()).whenComplete { _ in partner.close(mode: mode, promise: nil) }
    }
}
