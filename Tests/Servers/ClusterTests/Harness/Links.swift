import Foundation
import MartletTestSupport
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// The links between the members of a cluster. Each member has a TCP proxy in front of it, which identifies the
/// connecting member. Members only send on connections that they have opened, so a link has a direction.
///
/// The proxy finds the connecting member in `/proc`: the socket at the other end belongs to one of the members'
/// processes.
final class Links: Sendable {
    /// The effect of a link on the connections from one member to another.
    enum Condition: Sendable {
        case open
        /// Connections stay open, but nothing gets through until the link is open again, as if packets were lost.
        case silent
        /// Existing and new connections are closed.
        case broken
        /// Data is delayed by this time and stays in order. At most `Relay.waitingBytesMax` bytes are on their way;
        /// then the sender waits. This also limits the rate.
        case slow(TimeAmount)
        /// Small messages pass. A large one blocks its connection, as when a wrong MTU drops its packets.
        case dropsLarge
    }

    /// The amount of traffic that each condition has affected. A fault without traffic tests nothing.
    struct Effects: Equatable {
        /// The number of reads and new connections that a silent link held back.
        var held = 0
        /// Closed and refused connections.
        var broken = 0
        /// The number of reads that a slow link delayed.
        var delayed = 0
    }

    private struct Link: Hashable { var from, to: String }

    private struct State {
        var listeners: [any Channel] = []
        var processes: [String: @Sendable () -> pid_t] = [:]
        var conditions: [Link: Condition] = [:]
        var channels: [Link: [any Channel]] = [:]
        var effects = Effects()
    }

    private let state = NIOLockedValueBox(State())

    /// Starts a proxy for the member `name`, which listens on `port`. Returns the port for the other members.
    func open(to name: String, port: Int) async throws -> Int {
        let listener = try await ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .childChannelOption(.autoRead, value: false)
            .childChannelOption(.maxMessagesPerRead, value: 1)
            .childChannelInitializer { channel in self.accept(channel, to: name, port: port) }
            .bind(host: "127.0.0.1", port: 0).get()

        state.withLockedValue { $0.listeners.append(listener) }
        guard let port = listener.localAddress?.port else { throw TestFailure("a listener without a port") }
        return port
    }

    /// Sets the function that returns a member's process ID, which changes with every start.
    func adopt(_ name: String, pid: @escaping @Sendable () -> pid_t) {
        state.withLockedValue { $0.processes[name] = pid }
    }

    /// Sets the condition of the link on which `from` sends to `to`.
    func set(_ condition: Condition, from: String, to: String) {
        let link = Link(from: from, to: to)
        let channels = state.withLockedValue { state in
            state.conditions[link] = condition
            state.channels[link, default: []].removeAll { !$0.isActive }
            let channels = state.channels[link] ?? []
            if case .broken = condition { state.effects.broken += channels.count }
            return channels
        }

        for channel in channels {
            switch condition {
            case .open, .slow, .dropsLarge: channel.pipeline.fireUserInboundEventTriggered(LinkOpened())
            case .silent: break
            case .broken: channel.close(promise: nil)
            }
        }
    }

    /// Sets the condition of both directions between one member and others.
    func set(_ condition: Condition, between name: String, and others: [String]) {
        for other in others where other != name {
            set(condition, from: name, to: other)
            set(condition, from: other, to: name)
        }
    }

    func openAll() {
        let links = state.withLockedValue { Array($0.conditions.keys) }
        for link in links { set(.open, from: link.from, to: link.to) }
    }

    /// The effects of all conditions so far.
    var effects: Effects { state.withLockedValue { $0.effects } }

    func close() async {
        let (listeners, channels) = state.withLockedValue { ($0.listeners, $0.channels.values.flatMap { $0 }) }
        for channel in channels { channel.close(promise: nil) }
        for listener in listeners { try? await listener.close() }
    }

    private func accept(_ channel: any Channel, to name: String, port: Int) -> EventLoopFuture<Void> {
        let processes = state.withLockedValue { $0.processes }
        guard let remote = channel.remoteAddress?.port,
            let dialler = SocketOwner.find(localPort: remote, among: processes)
        else { return channel.close() }

        let link = Link(from: dialler, to: name)
        let condition = state.withLockedValue { state in
            state.channels[link, default: []].append(channel)
            let condition = state.conditions[link] ?? .open
            switch condition {
            case .broken: state.effects.broken += 1
            case .silent: state.effects.held += 1
            case .open, .slow, .dropsLarge: break
            }
            return condition
        }

        switch condition {
        case .broken: return channel.close()
        case .silent:
            // The connecting member gets no response to its handshake, because nothing is read. The connection is
            // closed when the link opens.
            return channel.eventLoop.makeCompletedFuture {
                try channel.pipeline.syncOperations.addHandler(ClosedWhenOpened())
            }
        case .open, .slow, .dropsLarge:
            return ClientBootstrap(group: channel.eventLoop).channelOption(.autoRead, value: false)
                .channelOption(.maxMessagesPerRead, value: 1)
                .connect(host: "127.0.0.1", port: port).flatMap { target in
                    self.state.withLockedValue { $0.channels[link, default: []].append(target) }
                    return channel.eventLoop.makeCompletedFuture {
                        try channel.pipeline.syncOperations.addHandler(self.relay(link, from: channel, to: target))
                        try target.pipeline.syncOperations.addHandler(self.relay(link, from: target, to: channel))
                    }
                }
        }
    }

    private func relay(_ link: Link, from channel: any Channel, to other: any Channel) -> Relay {
        Relay(
            from: channel, to: other,
            condition: { self.state.withLockedValue { $0.conditions[link] ?? .open } },
            count: { effect in self.state.withLockedValue { $0.effects[keyPath: effect] += 1 } })
    }
}

/// Tells the connections of a link that its condition has changed.
private struct LinkOpened: Sendable {}

private final class ClosedWhenOpened: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if event is LinkOpened { context.close(promise: nil) }
    }
}

/// Forwards the data of one side in order, as the condition of the link allows. Owner: the event loop of both channels.
private final class Relay: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// Reading pauses while this many bytes wait.
    static let waitingBytesMax = 64 << 10
    /// Far more than the heartbeats and probes that can gather in one read.
    static let largeBytes = 16 << 10

    private let channel: any Channel
    private let other: any Channel
    private let condition: () -> Links.Condition
    private let count: (WritableKeyPath<Links.Effects, Int>) -> Void
    /// Received data that was not yet forwarded, with the earliest time to forward it.
    private var waiting = CircularBuffer<(bytes: ByteBuffer, due: NIODeadline)>()
    private var waitingBytes = 0
    private var timer: Scheduled<Void>?
    private var isReading = false
    private var isWriting = false
    /// True if the sender has closed its side. The other side is closed after all data was forwarded.
    private var hasEnded = false

    init(
        from channel: any Channel, to other: any Channel, condition: @escaping () -> Links.Condition,
        count: @escaping (WritableKeyPath<Links.Effects, Int>) -> Void
    ) {
        self.channel = channel
        self.other = other
        self.condition = condition
        self.count = count
    }

    func handlerAdded(context: ChannelHandlerContext) { if channel.isActive { advance() } }
    func channelActive(context: ChannelHandlerContext) { advance() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        var due = NIODeadline.now()
        switch condition() {
        case .slow(let delay):
            due = due + delay
            count(\.delayed)
        case .silent: count(\.held)
        case .open, .broken, .dropsLarge: break
        }

        waitingBytes += bytes.readableBytes
        waiting.append((bytes, due))
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        isReading = false
        advance()
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard event is LinkOpened else { return }
        // The other side has closed already.
        guard other.isActive else { return context.close(promise: nil) }

        timer?.cancel()
        timer = nil
        advance()
    }

    func channelInactive(context: ChannelHandlerContext) {
        hasEnded = true
        advance()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { context.close(promise: nil) }

    /// Forwards the data that may pass, and continues to read while there is room.
    private func advance() {
        let condition = condition()
        if case .silent = condition { return }

        pass(condition)
        if hasEnded {
            if waiting.isEmpty, !isWriting { other.close(promise: nil) }
        } else if waitingBytes < Self.waitingBytesMax, !isReading {
            isReading = true
            channel.read()
        }
    }

    private func pass(_ condition: Links.Condition) {
        guard !isWriting, timer == nil, let first = waiting.first else { return }
        if case .dropsLarge = condition, first.bytes.readableBytes >= Self.largeBytes { return }
        if case .slow = condition, first.due > .now() {
            timer = channel.eventLoop.assumeIsolated().scheduleTask(deadline: first.due) { [self] in
                timer = nil
                advance()
            }
            return
        }

        waiting.removeFirst()
        waitingBytes -= first.bytes.readableBytes
        isWriting = true
        other.writeAndFlush(first.bytes).assumeIsolated().whenComplete { [self] _ in
            isWriting = false
            advance()
        }
    }
}

/// Finds the process at the other end of a loopback connection.
enum SocketOwner {
    /// Searches several times. The kernel returns its table in parts and may change it in between, and a process may
    /// just be restarting.
    static func find(localPort: Int, among processes: [String: @Sendable () -> pid_t]) -> String? {
        for _ in 0..<5 {
            if let name = findOnce(localPort: localPort, among: processes.mapValues { $0() }) { return name }
        }
        return nil
    }

    private static func findOnce(localPort: Int, among processes: [String: pid_t]) -> String? {
        guard let inode = inode(localPort: localPort) else { return nil }

        let wanted = "socket:[\(inode)]"
        for (name, pid) in processes where pid > 0 {
            let folder = "/proc/\(pid)/fd"
            for descriptor in (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
            where (try? FileManager.default.destinationOfSymbolicLink(atPath: folder + "/" + descriptor)) == wanted {
                return name
            }
        }
        return nil
    }

    /// Column 10 of the line of `/proc/net/tcp` whose local address is 127.0.0.1 with this port.
    private static func inode(localPort: Int) -> Substring? {
        let port = String(localPort, radix: 16, uppercase: true)
        let lineStart = ": 0100007F:" + String(repeating: "0", count: 4 - port.count) + port

        // Other tests leave thousands of closed connections in the table. Swift's own search would block the links'
        // event loop until the members' handshakes time out.
        return table().withCString { text in
            var rest = text
            while let start = strstr(rest, lineStart) {
                let line = UnsafeRawBufferPointer(start: start, count: Int(strcspn(start, "\n")))
                let columns = String(decoding: line, as: UTF8.self).split(separator: " ")
                if columns.count > 9, columns[9] != "0" { return columns[9] }
                rest = UnsafePointer(start + line.count)
            }
            return nil
        }
    }

    /// The table of connections. The kernel returns it in parts, and `FileManager` would stop after the first one.
    private static func table() -> String {
        let descriptor = open("/proc/net/tcp", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return "" }
        defer { close(descriptor) }

        var bytes: [UInt8] = []
        while true {
            let piece = [UInt8](unsafeUninitializedCapacity: 64 << 10) { buffer, count in
                count = max(0, read(descriptor, buffer.baseAddress, buffer.count))
            }
            if piece.isEmpty { return String(decoding: bytes, as: UTF8.self) }
            bytes += piece
        }
    }
}
