import Glibc
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// The settings of a client connection.
package struct ClientConfiguration: Sendable {
    package var limits: HTTP2Limits
    package var keepalive: KeepaliveConfiguration
    /// True to send keepalive pings while no call is open. Servers such as etcd do not allow them.
    package var pingsWithoutCalls = false
    /// True to compress requests with gzip.
    package var compressesRequests = false
    /// The limit for the TCP connection and the TLS handshake together.
    package var connectTimeout: TimeAmount = .seconds(20)
    package var userAgent = "martlet"
    /// The `:authority` of requests; nil for the host and port of the address.
    package var authority: String?

    package init() {
        limits = HTTP2Limits()
        limits.receivedMessageBytesMax = Int(Int32.max)
        keepalive = KeepaliveConfiguration()
    }
}

/// A gRPC client with one connection. Any thread may use it. The work is done on the connection's event loop. Code on
/// that loop can use `ClientConnection` directly (`withConnection`, `connection`).
package final class RPCChannel: Sendable {
    package let eventLoop: any EventLoop
    /// Completes when the connection has been closed, for whatever reason.
    package let closed: EventLoopFuture<Void>
    private let bound: NIOLoopBound<ClientConnection>

    /// The error that `connect` throws if the server's response shows that it expects TLS.
    package static let serverWantsTLS = RPCStatus(
        .unavailable, "connection error: the server wants TLS (https://)")

    private init(_ bound: NIOLoopBound<ClientConnection>, channel: any Channel) {
        self.bound = bound
        eventLoop = channel.eventLoop
        closed = channel.closeFuture
    }

    /// The connection. Use it only on its event loop.
    package var connection: ClientConnection { bound.value }

    /// Connects to a server. Returns when calls can be made, which is after the TLS handshake if `security` is given.
    /// If the task is cancelled, closes the connection. Throws UNAVAILABLE with the reason.
    package static func connect(
        to address: ServerAddress, from localAddress: String? = nil, on group: any EventLoopGroup,
        configuration: ClientConfiguration = ClientConfiguration(), security: PipelineSecurity? = nil
    ) async throws(RPCStatus) -> RPCChannel {
        do {
            return try await connect(address, localAddress, group.next(), configuration, security)
        } catch let error as RPCStatus {
            throw error
        } catch {
            throw RPCStatus(.unavailable, "connection error: \(Self.reason(error))")
        }
    }

    /// Makes a client on a connected local socket, without TLS. The channel owns the socket from then on.
    package static func open(
        over socket: NIOBSDSocket.Handle, on eventLoop: any EventLoop, configuration: ClientConfiguration
    ) -> EventLoopFuture<RPCChannel> {
        let ready = eventLoop.makePromise(of: NIOLoopBound<ClientConnection>.self)
        return ClientBootstrap(group: eventLoop)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let handler = ClientHandler(
                        configuration: configuration, security: nil, authority: "localhost", ready: ready)
                    try channel.pipeline.syncOperations.addHandler(handler)
                }
            }
            .withConnectedSocket(socket)
            .flatMap { channel in ready.futureResult.map { RPCChannel($0, channel: channel) } }
    }

    /// The system's text for a connection error, without a description of the attempts.
    package static func reason(_ error: any Error) -> String {
        if let error = error as? IOError { return String(cString: strerror(error.errnoCode)).lowercased() }
        if case .connectTimeout = error as? ChannelError { return "timed out" }
        guard let error = error as? NIOConnectionError, let first = error.connectionErrors.first else {
            return "\(error)"
        }
        return reason(first.error)
    }

    private typealias Ready = EventLoopPromise<NIOLoopBound<ClientConnection>>

    private static func connect(
        _ address: ServerAddress, _ localAddress: String?, _ eventLoop: any EventLoop,
        _ configuration: ClientConfiguration, _ security: PipelineSecurity?
    ) async throws -> RPCChannel {
        let deadline = NIODeadline.now() + configuration.connectTimeout
        var authority = configuration.authority ?? "localhost"
        if configuration.authority == nil, case .tcp(let host, let port) = address {
            authority = ServerAddress.join(host, port)
        }

        // Each address that is tried gets its own channel, and so its own promise.
        let attempts = NIOLockedValueBox<[ObjectIdentifier: Ready]>([:])
        let channel = try await OutgoingChannel.connect(
            to: address, from: localAddress, on: eventLoop, timeout: configuration.connectTimeout,
            configure: { bootstrap in
                let bootstrap = bootstrap.channelOption(
                    .writeBufferWaterMark, value: .init(low: 64 << 10, high: 256 << 10)
                )
                .channelOption(.maxMessagesPerRead, value: 4)
                guard case .tcp = address else { return bootstrap }
                return bootstrap.channelOption(.tcpOption(.tcp_nodelay), value: 1)
            },
            initializer: { [authority] channel in
                let ready = channel.eventLoop.makePromise(of: NIOLoopBound<ClientConnection>.self)
                attempts.withLockedValue { $0[ObjectIdentifier(channel)] = ready }
                // Close the channel here, on the loop. The loop may have stopped by the time the task below resumes.
                ready.futureResult.whenFailure { _ in channel.close(promise: nil) }

                let handler = ClientHandler(
                    configuration: configuration, security: security, authority: authority, ready: ready)
                do {
                    try security?.install(channel)
                    try channel.pipeline.syncOperations.addHandler(handler)
                } catch {
                    ready.fail(error)
                    throw error
                }
            })

        guard let ready = attempts.withLockedValue({ $0[ObjectIdentifier(channel)] }) else {
            throw RPCStatus(.unavailable, "connection error: closed before it was ready")
        }

        let timeout = eventLoop.scheduleTask(deadline: deadline) {
            ready.fail(RPCStatus(.unavailable, "connection error: timed out"))
        }
        defer { timeout.cancel() }

        return try await withTaskCancellationHandler {
            RPCChannel(try await ready.futureResult.get(), channel: channel)
        } onCancel: {
            channel.close(promise: nil)
        }
    }

    /// Runs `body` with the connection, on its event loop.
    package func withConnection(_ body: @escaping @Sendable (ClientConnection) -> Void) {
        if eventLoop.inEventLoop { return body(bound.value) }
        eventLoop.execute { [bound] in body(bound.value) }
    }

    /// Makes a unary call. `completion` is called on the loop. The `message` in its result is valid until it returns.
    package func call(
        _ path: RPCPath, _ message: [UInt8], metadata: [(name: String, value: String)] = [],
        deadline: NIODeadline? = nil, completion: @escaping @Sendable (RPCResult) -> Void
    ) {
        withConnection { connection in
            connection.call(
                path, size: message.count, metadata: metadata, deadline: deadline,
                fill: { target in message.withUnsafeBytes { target.copyMemory(from: $0) } }, completion: completion)
        }
    }

    /// Makes a unary call and returns the response. Throws the status if it is not OK. Cancelling the task cancels the
    /// call.
    package func unary(
        _ path: RPCPath, _ message: [UInt8], metadata: [(name: String, value: String)] = [],
        deadline: NIODeadline? = nil
    ) async throws(RPCStatus) -> [UInt8] {
        let running = NIOLockedValueBox<RunningCall>(RunningCall())
        let result: Result<[UInt8], RPCStatus> = await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                withConnection { connection in
                    let call = connection.call(
                        path, size: message.count, metadata: metadata, deadline: deadline,
                        fill: { target in message.withUnsafeBytes { target.copyMemory(from: $0) } },
                        completion: { result in
                            continuation.resume(
                                returning: result.status.isOK
                                    ? .success([UInt8](result.message)) : .failure(result.status))
                        })

                    let isCancelled = running.withLockedValue { running in
                        running.call = call
                        return running.isCancelled
                    }
                    if isCancelled { call.cancel() }
                }
            }
        } onCancel: {
            let call = running.withLockedValue { running in
                running.isCancelled = true
                return running.call
            }
            if let call { eventLoop.execute { call.cancel() } }
        }

        running.withLockedValue { $0.call = nil }
        return try result.get()
    }

    /// Starts a streaming call, and returns its responses as an asynchronous sequence.
    package func stream(
        _ path: RPCPath, metadata: [(name: String, value: String)] = [], deadline: NIODeadline? = nil
    ) -> RPCStream {
        let stream = RPCStream(eventLoop: eventLoop)
        withConnection { connection in
            stream.began(connection.stream(path, metadata: metadata, deadline: deadline, handler: stream))
        }
        return stream
    }

    /// Closes the connection, and returns when it is closed. Open calls end with UNAVAILABLE.
    package func close() async {
        withConnection { $0.close() }
        try? await closed.get()
    }
}

private struct RunningCall {
    var call: ClientCall?
    var isCancelled = false
}
