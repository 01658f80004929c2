import Glibc
import MartletPrimitives
import MartletTransport
import NIOCore
import NIOPosix

// A member that others cannot dial lends connections to them. It dials the other member, and on a stream of that
// connection the two speak HTTP/2 again, with the roles of client and server exchanged. So all calls work as if both
// could dial. A member cannot be dialled, for example, when it is behind a firewall, advertises a wrong URL, or uses
// https before the others have certificates.
//
// Each end of the stream has a pair of local sockets. One socket is connected to the stream (`StreamSocket`). The other
// serves as the connection of the borrower's client or of the lender's server.

/// Marks lent connections on the server: the name of their listener contains the borrower's ID.
enum LentListener {
    private static let prefix = "lent:"

    static func name(borrower: MemberID) -> String { "\(prefix)\(borrower)" }

    /// Returns the ID of the member that borrows the call's connection; nil for a dialled connection.
    static func borrower(_ connection: ConnectionInfo?) -> UInt64? {
        guard let name = connection?.listener, name.hasPrefix(prefix) else { return nil }
        return UInt64(name.dropFirst(prefix.count), radix: 16)
    }
}

/// Connects a local socket to a gRPC stream: bytes read from the socket are sent as messages, and received messages are
/// written to the socket. Owner: the event loop of both.
final class StreamSocket: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// Sends bytes on the stream. Returns false when the stream's buffer is full; the bytes are taken even then.
    private let send: (UnsafeRawBufferPointer) -> Bool
    private let closed: () -> Void
    private var context: ChannelHandlerContext?
    /// Bytes to be written to the socket once it is open.
    private var pendingWrites = ByteBuffer()
    private var isClosed = false

    /// - Parameter closed: Called once when the socket has closed.
    init(send: @escaping (UnsafeRawBufferPointer) -> Bool, closed: @escaping () -> Void) {
        self.send = send
        self.closed = closed
    }

    /// Creates a pair of connected sockets, uses one of them on `eventLoop`, and returns the other. Throws UNAVAILABLE
    /// with the text of `errno`.
    func open(on eventLoop: any EventLoop) throws(RPCStatus) -> NIOBSDSocket.Handle {
        var pair: [Int32] = [-1, -1]
        let type = Int32(SOCK_STREAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &pair) == 0 else {
            throw RPCStatus(.unavailable, "socketpair: \(String(cString: strerror(errno)))")
        }

        let me = NIOLoopBound(self, eventLoop: eventLoop)
        ClientBootstrap(group: eventLoop).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(me.value) }
        }.withConnectedSocket(pair[0]).whenFailure { _ in me.value.end() }
        return pair[1]
    }

    func write(_ bytes: UnsafeRawBufferPointer) {
        guard let context, context.channel.isActive else {
            pendingWrites.writeBytes(bytes)
            return
        }

        var buffer = context.channel.allocator.buffer(capacity: bytes.count)
        buffer.writeBytes(bytes)
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
    }

    /// Called when the stream's buffer has room again.
    func resume() { setReading(true) }

    func close() {
        if let context { context.close(promise: nil) } else { end() }
    }

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if isClosed { context.close(promise: nil) }
    }

    func channelActive(context: ChannelHandlerContext) {
        guard pendingWrites.readableBytes > 0 else { return }
        context.writeAndFlush(wrapOutboundOut(pendingWrites), promise: nil)
        pendingWrites = ByteBuffer()
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        if !unwrapInboundIn(data).withUnsafeReadableBytes(send) { setReading(false) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    func handlerRemoved(context: ChannelHandlerContext) {
        self.context = nil
        end()
    }

    private func end() {
        guard !isClosed else { return }
        isClosed = true
        closed()
    }

    private func setReading(_ isReading: Bool) {
        guard let context else { return }
        try? context.channel.syncOptions?.setOption(.autoRead, value: isReading)
    }
}

/// The lender's side of a lent connection: serves the borrower's calls on it. Owner: the link's event loop.
final class Lending: RPCClientStreamHandler {
    private let connection: PeerConnection
    private let ended: (RPCStatus) -> Void
    private var stream: ClientCall?
    private var socket: StreamSocket?

    /// - Parameter ended: Called once when the lent connection has ended.
    init(_ connection: PeerConnection, ended: @escaping (RPCStatus) -> Void) {
        self.connection = connection
        self.ended = ended
    }

    /// Offers the connection to the member of `link` and serves that member's calls with `server`.
    func begin(_ link: PeerLink, _ server: GRPCServer) {
        let stream = connection.channel.connection.stream(PeerProtocol.lendPath, metadata: link.metadata, handler: self)
        // If the connection has broken meanwhile, `ended` was already called.
        guard stream.isLive else { return }
        self.stream = stream

        let socket = StreamSocket(
            send: { bytes in
                stream.send(size: bytes.count) { $0.copyMemory(from: bytes) }
                return stream.isWritable
            },
            closed: { stream.cancel() })

        let listener = GRPCServer.Listener(address: .unix(path: ""), name: LentListener.name(borrower: link.member))
        do throws(RPCStatus) {
            let other = try socket.open(on: link.eventLoop)
            self.socket = socket
            ClientBootstrap(group: link.eventLoop).channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try server.accept(channel, listener) }
            }.withConnectedSocket(other).whenFailure { _ in stream.eventLoop.execute { stream.cancel() } }
        } catch { stream.cancel() }
    }

    func end() { stream?.cancel() }

    func received(message: UnsafeRawBufferPointer) { socket?.write(message) }
    func writable() { socket?.resume() }

    func ended(status: RPCStatus) {
        socket?.close()
        connection.close()
        ended(status)
    }
}

/// The borrower's side of a lent connection: passes it to the link to the lender, which uses it like a dialled
/// connection. Owner: the call's event loop.
final class Borrowing: RPCStreamHandler {
    private let call: RPCCall
    private var socket: StreamSocket?

    private init(_ call: RPCCall) { self.call = call }

    /// Returns nil, and fails the call, when the connection cannot be used.
    static func begin(_ call: RPCCall, from member: MemberID, core: PeerCore) -> Borrowing? {
        guard let link = core.link(member) else {
            call.fail(RPCStatus(.unavailable, "this member does not know \(member) yet"))
            return nil
        }

        let borrowing = Borrowing(call)
        let socket = StreamSocket(
            send: { bytes in
                call.send(size: bytes.count) { $0.copyMemory(from: bytes) }
                return call.isWritable
            },
            closed: { call.finish() })

        do throws(RPCStatus) {
            let other = try socket.open(on: call.eventLoop)
            borrowing.socket = socket
            RPCChannel.open(over: other, on: link.eventLoop, configuration: core.dialer.configuration).whenComplete {
                switch $0 {
                case .success(let channel): link.borrow(PeerConnection(borrowed: channel))
                case .failure(let error):
                    call.eventLoop.execute { call.fail(RPCStatus(.unavailable, "\(error)")) }
                }
            }
        } catch {
            call.fail(error)
            return nil
        }
        return borrowing
    }

    func received(message: UnsafeRawBufferPointer) { socket?.write(message) }
    func halfClosed() { socket?.close() }
    func cancelled() { socket?.close() }
    func writable() { socket?.resume() }
}
