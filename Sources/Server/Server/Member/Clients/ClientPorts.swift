import Logging
import MartletMemberCore
import MartletTransport
import NIOCore
import NIOPosix
import Synchronization

/// The listeners for clients and probes, with their connections, event loops and metrics. They last as long as the
/// process, even when the member restarts to replace its store, because a kubelet kills a member whose probes fail.
///
/// Any thread.
final class ClientPorts: Sendable {
    let group: MultiThreadedEventLoopGroup
    let server: GRPCServer
    let metrics = ServerMetrics()
    let retained: RetainedCounters
    /// In order of loop index.
    let slots: [NIOLoopBound<LoopSlot>]

    private let configuration: ServerConfiguration
    private let security: PipelineSecurity?
    private let logger: Logger
    /// Nil before `listen`.
    private let addresses = Mutex<[SocketAddress]?>(nil)

    init(
        _ configuration: ServerConfiguration, flags: CheckedFlags, group: MultiThreadedEventLoopGroup, logger: Logger
    ) async throws {
        let retained = RetainedCounters()
        var slots: [NIOLoopBound<LoopSlot>] = []
        for loop in group.makeIterator() {
            let slot = loop.submit {
                NIOLoopBound(
                    LoopSlot(eventLoop: loop, configuration: configuration, retained: retained), eventLoop: loop)
            }
            slots.append(try await slot.get())
        }

        let byLoop = Dictionary(uniqueKeysWithValues: slots.map { (ObjectIdentifier($0.eventLoop), $0) })
        server = try await GRPCServer.make(
            group: group,
            configuration: ClientListeners.transportConfiguration(configuration, flags.rejections, logger),
            dispatcher: { byLoop[ObjectIdentifier($0)]!.value },
            responder: { eventLoop, listener in
                // If `--listen-client-http-urls` is given, the gRPC addresses do not serve plain HTTP.
                if listener == ClientListeners.ListenerName.client, !configuration.listenClientHTTPURLs.isEmpty {
                    return nil
                }
                return byLoop[ObjectIdentifier(eventLoop)]!.value.responder(listener: listener)
            })

        self.group = group
        self.retained = retained
        self.slots = slots
        self.configuration = configuration
        self.logger = logger
        security = flags.clientSecurity.map(metrics.clientCertificates.observing)
    }

    /// Opens the listeners, unless they are open. Returns their addresses: client, then metrics.
    ///
    /// - Throws: `StartError`.
    @discardableResult
    func listen() async throws -> [SocketAddress] {
        if let bound = addresses.withLock({ $0 }) { return bound }

        let bound = try await ClientListeners.listen(server, security, configuration, logger)
        addresses.withLock { $0 = bound }
        return bound
    }
}
