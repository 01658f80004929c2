import NIOConcurrencyHelpers
package import NIOCore
package import NIOPosix

/// Opens connections to other servers. All outgoing connections are made here.
package enum OutgoingChannel {
    /// Connects on `eventLoop`. Tries all addresses of a name, the next one when the previous one has failed or has not
    /// responded for a moment (RFC 8305). The first address that responds is used.
    ///
    /// A cancelled call returns soon, and leaves no work on the loop, so that the loop can then be stopped.
    ///
    /// - Parameters:
    ///   - localAddress: The IP address to connect from; nil for the system's choice.
    ///   - timeout: The limit for the lookup and the connection together.
    ///   - initializer: Makes the pipeline of a connection attempt. There may be several attempts, of which all but one
    ///     are closed.
    /// - Throws: `NameLookup.Failure`, or NIO's errors.
    package static func connect(
        to address: ServerAddress, from localAddress: String? = nil, on eventLoop: any EventLoop, timeout: TimeAmount,
        configure: (ClientBootstrap) -> ClientBootstrap = { $0 },
        initializer: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> any Channel {
        let deadline = NIODeadline.now() + timeout

        var addresses: [SocketAddress] = []
        switch address {
        case .unix(let path): addresses = [try SocketAddress(unixDomainSocketPath: path)]
        case .tcp(let host, let port):
            // For a listener, an empty host means all addresses. For a connection, it means localhost.
            let host = host.isEmpty ? "localhost" : host
            addresses = try await NameLookup.addresses(of: host, port: port, timeout: timeout)
        }

        var bootstrap = configure(ClientBootstrap(group: eventLoop))
        if let localAddress, case .tcp = address {
            bootstrap = bootstrap.bind(to: try SocketAddress(ipAddress: localAddress, port: 0))
        }
        return try await connect(
            bootstrap.connectTimeout(max(.milliseconds(1), deadline - .now())), to: addresses, on: eventLoop,
            initializer)
    }

    static func connect(
        _ bootstrap: ClientBootstrap, to addresses: [SocketAddress], on eventLoop: any EventLoop,
        _ initializer: @escaping @Sendable (any Channel) throws -> Void
    ) async throws -> any Channel {
        let attempts = Attempts()
        let bootstrap = bootstrap.channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture {
                guard attempts.add(channel) else { throw CancellationError() }
                try initializer(channel)
            }
        }

        return try await withTaskCancellationHandler {
            if addresses.count == 1 { return try await bootstrap.connect(to: addresses[0]).get() }
            return try await bootstrap.resolver(KnownAddresses(eventLoop: eventLoop, addresses: addresses))
                .connect(host: "", port: 0).get()
        } onCancel: {
            attempts.cancel()
        }
    }

    /// The channels of one call of `connect`. Any thread.
    private final class Attempts: Sendable {
        private let state = NIOLockedValueBox((channels: [any Channel](), isCancelled: false))

        /// Returns false if the call was cancelled.
        func add(_ channel: any Channel) -> Bool {
            state.withLockedValue { state in
                state.channels.append(channel)
                return !state.isCancelled
            }
        }

        func cancel() {
            let channels = state.withLockedValue { state in
                state.isCancelled = true
                return state.channels
            }
            for channel in channels { channel.close(promise: nil) }
        }
    }

    /// A resolver that hands already resolved addresses to NIO's Happy Eyeballs connector (RFC 8305).
    private struct KnownAddresses: Resolver {
        let eventLoop: any EventLoop
        let addresses: [SocketAddress]

        func initiateAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
            eventLoop.makeSucceededFuture(addresses.filter { $0.protocol == .inet })
        }

        func initiateAAAAQuery(host: String, port: Int) -> EventLoopFuture<[SocketAddress]> {
            eventLoop.makeSucceededFuture(addresses.filter { $0.protocol == .inet6 })
        }

        func cancelQueries() {}
    }
}
