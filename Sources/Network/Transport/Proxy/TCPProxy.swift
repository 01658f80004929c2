import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// Passes each accepted connection on to one of several servers. The bytes are not inspected, so TLS ends at the
/// server. Any thread may use the proxy.
package final class TCPProxy: Sendable {
    /// The timeout for connecting to one server. After it, the next server is tried.
    private static let connectTimeout = TimeAmount.seconds(2)

    private let servers: [ServerURL]
    private let choice: NIOLockedValueBox<ServerChoice>
    private let onChange: @Sendable (ServerURL, _ failure: String?) -> Void

    /// - Parameters:
    ///   - retryDelay: the time for which a server is avoided after a failure.
    ///   - onChange: called with the reason when a server becomes unreachable, and with nil when it recovers.
    package init(
        _ records: [ServiceRecord], retryDelay: TimeAmount,
        onChange: @escaping @Sendable (ServerURL, _ failure: String?) -> Void
    ) {
        servers = records.map(\.url)
        choice = NIOLockedValueBox(ServerChoice(records, retryDelay: retryDelay))
        self.onChange = onChange
    }

    /// Accepts connections until the returned channel is closed.
    package func listen(on url: ServerURL, group: any EventLoopGroup) async throws(ListenError) -> any Channel {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelOption(.backlog, value: 4096)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(AcceptPause(reporter: TroubleReporter(nil)))
                }
            }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try Self.prepare(channel)
                    Task { await self.serve(channel) }
                }
            }

        let target = try await GRPCServer.BindTarget(url.address)
        do { return try await GRPCServer.bind(bootstrap, to: target) } catch {
            throw ListenError(description: "listen \(target.description(for: url)): \(GRPCServer.reason(error))")
        }
    }

    private static func prepare(_ channel: any Channel) throws {
        try channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: true)
        try channel.syncOptions?.setOption(.socketOption(.so_keepalive), value: 1)
        // Unix sockets lack this option.
        try? channel.syncOptions?.setOption(.tcpOption(.tcp_nodelay), value: 1)
        try channel.pipeline.syncOperations.addHandler(RelayHandler())
    }

    private func serve(_ client: any Channel) async {
        guard let server = await connect(on: client.eventLoop) else { return client.close(promise: nil) }
        client.eventLoop.execute {
            do { try RelayHandler.join(client, server) } catch {
                client.close(promise: nil)
                server.close(promise: nil)
            }
        }
    }

    /// Tries each server at most once.
    private func connect(on eventLoop: any EventLoop) async -> (any Channel)? {
        var tried: [Int] = []
        while let position = choice.withLockedValue({ $0.next(except: tried, now: .now()) }) {
            tried.append(position)
            do {
                let channel = try await OutgoingChannel.connect(
                    to: servers[position].address, on: eventLoop, timeout: Self.connectTimeout,
                    initializer: { try Self.prepare($0) })
                note(position, failure: nil)
                return channel
            } catch { note(position, failure: RPCChannel.reason(error)) }
        }
        return nil
    }

    private func note(_ position: Int, failure: String?) {
        let isChange = choice.withLockedValue { $0.note(position, isReachable: failure == nil, now: .now()) }
        if isChange { onChange(servers[position], failure) }
    }
}
