import Glibc
import MartletTransportSecurity
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// Refers to the state of an event loop. Any thread may hold it, but only the loop may use the value.
private struct LoopReference: Sendable {
    private let bound: NIOLoopBound<ServerLoop>
    private let eventLoop: any EventLoop

    init(_ loop: ServerLoop, _ eventLoop: any EventLoop) {
        bound = NIOLoopBound(loop, eventLoop: eventLoop)
        self.eventLoop = eventLoop
    }

    var value: ServerLoop { bound.value }

    /// Runs `body` on the loop, and returns when it has finished. Returns at once if the loop has stopped.
    func run(_ body: @escaping @Sendable (ServerLoop) -> Void) async {
        try? await eventLoop.submit { body(bound.value) }.get()
    }

    /// Returns the counters of the loop; nil if the loop has stopped.
    func counters() async -> ServerCounters? {
        try? await eventLoop.submit { bound.value.counters }.get()
    }
}

/// A unary call that took longer than `ServerConfiguration.slowCallTime`, from its headers to its end.
package struct SlowCall: Sendable {
    package let methodIndex: Int
    package let client: SocketAddress?
    package let duration: TimeAmount
    package let code: RPCCode
}

/// The settings of a server.
package struct ServerConfiguration: Sendable {
    package var limits = HTTP2Limits()
    package var keepalive = KeepaliveConfiguration()
    /// The maximum number of open connections of all listeners together. Further ones are closed at once.
    package var connectionsMax = 20_000
    /// True to measure the duration of calls (`ServerCounters.handlingCounts`). This reads the clock for each call.
    package var measuresHandling = false
    /// The maximum number of connections that wait to be accepted.
    package var listenBacklog: Int32 = 1024
    /// True if other processes may listen on the same ports (SO_REUSEPORT).
    package var reusesPort = false
    /// The maximum memory that the server holds for all clients together: incomplete requests, unread responses and
    /// open calls. Above half of it, the server ends streams that have held memory for a second, the slowest first.
    /// Above the full limit, any stream may be ended.
    package var clientBytesMax = 256 << 20
    /// Called on an event loop when streams and connections were ended because clients held too much memory. Gets their
    /// number, and the memory that they held.
    package var onMemoryRelief: (@Sendable (_ count: Int, _ bytes: Int) -> Void)?
    /// Called on an event loop when a connection was closed because it broke a limit or spoke another protocol.
    package var onRejection: (@Sendable (_ client: SocketAddress?, _ reason: String) -> Void)?
    /// Called on an event loop at the end of a unary call that took longer than `slowCallTime`.
    package var onSlowCall: (@Sendable (SlowCall) -> Void)?
    package var slowCallTime = TimeAmount.nanoseconds(.max)
    /// Called when connections are refused or cannot be accepted, at most every ten seconds, on any thread.
    package var onTrouble: (@Sendable (ConnectionTrouble) -> Void)?

    package init() {}
}

/// A gRPC and HTTP/1.1 server on any number of addresses.
///
/// Any thread may call its methods. Each connection belongs to one event loop of the group, and uses that loop's
/// dispatcher. Event loops share only two counters: open connections and memory held for clients.
package final class GRPCServer: Sendable {
    /// An address to listen on, and its settings.
    package struct Listener: Sendable {
        package var address: ServerAddress
        /// Identifies the listener (`ConnectionInfo.listener`) and selects the responder.
        package var name: String
        package var security: PipelineSecurity?
        /// True to serve plaintext clients, too, if `security` is set.
        package var acceptsPlaintext = false
        /// True to serve gRPC. If false, the listener serves only plain HTTP, for metrics and probes.
        package var isGRPCEnabled: Bool
        /// True if connections wait in the kernel's queue until `beginAccepting`.
        package var acceptsLater: Bool

        package init(
            address: ServerAddress, name: String = "", security: PipelineSecurity? = nil, isGRPCEnabled: Bool = true,
            acceptsLater: Bool = false
        ) {
            self.address = address
            self.name = name
            self.security = security
            self.isGRPCEnabled = isGRPCEnabled
            self.acceptsLater = acceptsLater
        }
    }

    /// TCP_USER_TIMEOUT, in milliseconds (tcp(7)). Glibc's Swift module does not have the constant.
    private static let userTimeout = NIOBSDSocket.Option(rawValue: 18)
    /// TCP_NOTSENT_LOWAT, and its value in bytes. Without it the kernel takes 4 MB for each client that does not read.
    /// That memory is outside `clientBytesMax`, and copying it for 200 clients stops a loop for most of a second.
    private static let unsentLimit = NIOBSDSocket.Option(rawValue: 25)
    private static let unsentBytesMax: SocketOptionValue = 256 << 10
    private static let reusePort = NIOBSDSocket.Option(rawValue: SO_REUSEPORT)

    private struct State {
        var listeners: [any Channel] = []
        /// The listeners that do not accept connections yet.
        var waitingListeners: [any Channel] = []
        var isShutDown = false
    }

    private let group: any EventLoopGroup
    private let configuration: ServerConfiguration
    // The state of each event loop. Filled only in `init`.
    private let loops: [ObjectIdentifier: LoopReference]
    private let state = NIOLockedValueBox(State())
    private let openConnections = NIOLockedValueBox(0)
    private let reporter: TroubleReporter
    private let clientMemory: ClientMemoryTotal

    /// Makes a server. `bind` or `listen` opens its sockets.
    /// - Parameters:
    ///   - dispatcher: Makes the dispatcher of an event loop. Called once for each loop, on that loop.
    ///   - responder: Makes the responder for plain HTTP of an event loop and a listener's name. With nil, the server
    ///     responds with 404 (415 over HTTP/2).
    package static func make(
        group: any EventLoopGroup, configuration: ServerConfiguration = ServerConfiguration(),
        dispatcher: @escaping @Sendable (any EventLoop) -> any RPCDispatcher,
        responder: @escaping @Sendable (any EventLoop, String) -> (any HTTPResponder)? = { _, _ in nil }
    ) async throws -> GRPCServer {
        var loops: [ObjectIdentifier: LoopReference] = [:]
        let clientMemory = ClientMemoryTotal()
        for eventLoop in group.makeIterator() {
            loops[ObjectIdentifier(eventLoop)] = try await eventLoop.submit {
                let loop = ServerLoop(
                    eventLoop: eventLoop, dispatcher: dispatcher(eventLoop), configuration: configuration,
                    clientMemory: clientMemory, responders: responder)
                return LoopReference(loop, eventLoop)
            }.get()
        }
        return GRPCServer(group: group, configuration: configuration, loops: loops, clientMemory: clientMemory)
    }

    private init(
        group: any EventLoopGroup, configuration: ServerConfiguration,
        loops: [ObjectIdentifier: LoopReference], clientMemory: ClientMemoryTotal
    ) {
        self.group = group
        self.configuration = configuration
        self.loops = loops
        self.clientMemory = clientMemory
        reporter = TroubleReporter(configuration.onTrouble)
    }

    /// Opens a listening socket. Returns its address, with the actual port if port 0 was requested. Throws NIO's socket
    /// errors.
    package func bind(_ listener: Listener) async throws -> SocketAddress {
        try await bind(listener, to: BindTarget(listener.address))
    }

    func bind(_ listener: Listener, to target: BindTarget) async throws -> SocketAddress {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: configuration.listenBacklog)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.autoRead, value: !listener.acceptsLater)
            .serverChannelInitializer { [reporter] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(reporter: reporter))
                }
            }
            .childChannelOption(.writeBufferWaterMark, value: .init(low: 32 * 1024, high: 64 * 1024))
            .childChannelOption(.maxMessagesPerRead, value: 4)
            .childChannelOption(.allowRemoteHalfClosure, value: true)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try self.accept(channel, listener) }
            }

        let isTCP = if case .unix = target { false } else { true }
        if isTCP {
            _ =
                bootstrap
                .serverChannelOption(
                    ChannelOptions.Types.SocketOption(level: .socket, name: Self.reusePort),
                    value: configuration.reusesPort ? 1 : 0
                )
                .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
                .childChannelOption(.tcpOption(Self.unsentLimit), value: Self.unsentBytesMax)
                // Close the connection if the peer has vanished without acknowledging bytes, however few they are.
                .childChannelOption(
                    ChannelOptions.Types.SocketOption(level: .tcp, name: Self.userTimeout),
                    value: SocketOptionValue(configuration.limits.writeStallTimeout.nanoseconds / 1_000_000))
        }

        let channel = try await Self.bind(bootstrap, to: target)
        let refused = state.withLockedValue { state in
            if state.isShutDown { return true }
            state.listeners.append(channel)
            if listener.acceptsLater { state.waitingListeners.append(channel) }
            return false
        }
        guard !refused, let address = channel.localAddress else {
            try? await channel.close()
            throw ChannelError.alreadyClosed
        }
        return address
    }

    /// Accepts connections on the listeners that were bound with `acceptsLater`. Connections that have waited come
    /// first.
    package func beginAccepting() {
        let channels = state.withLockedValue { state in
            defer { state.waitingListeners = [] }
            return state.waitingListeners
        }
        for channel in channels { channel.setOption(.autoRead, value: true).whenFailure { _ in } }
    }

    /// Serves a connection that was made by other means, such as a socket that was handed over, or a test's channel.
    /// Call this on the channel's event loop, which must belong to the group.
    package func accept(_ channel: any Channel, _ listener: Listener) throws {
        guard let loop = loops[ObjectIdentifier(channel.eventLoop)] else { throw ChannelError.operationUnsupported }

        let connectionsMax = configuration.connectionsMax
        let isAccepted = openConnections.withLockedValue { count in
            guard count < connectionsMax else { return false }
            count += 1
            return true
        }
        guard isAccepted else {
            loop.value.counters.connectionsRefused += 1
            reporter.note(.tooMany(connectionsMax: connectionsMax))
            throw ChannelError.connectPending
        }

        channel.closeFuture.whenComplete { [openConnections] _ in openConnections.withLockedValue { $0 -= 1 } }

        if let security = listener.security {
            try security.install(channel)
            if listener.acceptsPlaintext {
                try channel.pipeline.syncOperations.handler(type: TLSHandler.self).acceptsPlaintext = true
            }
        }

        try channel.pipeline.syncOperations.addHandler(HTTPConnectionHandler(loop: loop.value, listener: listener))
    }

    /// Passes all further calls of an event loop to another dispatcher with the same methods. Call this on that loop.
    package func replaceDispatcher(on eventLoop: any EventLoop, by dispatcher: any RPCDispatcher) {
        loops[ObjectIdentifier(eventLoop)]?.value.dispatcher = dispatcher
    }

    /// Ends the calls and the long HTTP responses of an event loop, but not its connections. Call this on that loop.
    package func endCalls(on eventLoop: any EventLoop, with status: RPCStatus) {
        loops[ObjectIdentifier(eventLoop)]?.value.endCalls(with: status)
    }

    /// Stops listening, refuses new streams, and gives open calls `gracePeriod` to finish. Then fails the remaining
    /// calls and closes their connections. Returns when every connection is closed. Further calls have no effect.
    package func shutdown(gracePeriod: TimeAmount) async {
        let listeners = state.withLockedValue { state in
            defer { state.listeners = [] }
            state.waitingListeners = []
            state.isShutDown = true
            return state.listeners
        }
        for listener in listeners { try? await listener.close() }

        // First let every event loop finish its queued work, because only then is the last accepted connection counted.
        for loop in loops.values { await loop.run { $0.beginShutdown() } }
        await waitForConnectionsToClose(timeout: gracePeriod)

        for loop in loops.values { await loop.run { $0.endShutdown() } }
        await waitForConnectionsToClose(timeout: .seconds(2))
    }

    private func waitForConnectionsToClose(timeout: TimeAmount) async {
        let deadline = NIODeadline.now() + timeout
        while connectionCount > 0, NIODeadline.now() < deadline {
            try? await Task.pause(for: .milliseconds(5))
        }
    }

    /// The sum of the counters of all event loops.
    package func counters() async -> ServerCounters {
        var sum: ServerCounters?
        for loop in loops.values {
            guard let counters = await loop.counters() else { continue }
            if sum == nil { sum = counters } else { sum?.add(counters) }
        }
        return sum ?? ServerCounters(methodCount: 0)
    }

    /// The memory that the server holds for its clients. Exact to 256 KiB for each event loop.
    package var clientBytes: Int { clientMemory.current }

    /// The number of open connections.
    package var connectionCount: Int { openConnections.withLockedValue { $0 } }
}
