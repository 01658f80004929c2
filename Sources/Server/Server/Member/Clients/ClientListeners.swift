import Logging
import MartletConsole
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletTransportSecurity
import NIOCore
import NIOPosix
import Synchronization

/// The listeners for clients, and the event loops that serve them. Addresses for metrics serve from the start.
/// Addresses for clients serve when the member has joined its cluster.
struct ClientListeners {
    /// The names of the listeners.
    enum ListenerName {
        static let client = "client"
        /// Addresses for plain HTTP only (`--listen-client-http-urls`).
        static let clientHTTP = "client-http"
        static let metrics = "metrics"
    }

    let ports: ClientPorts
    private let inboxes: Inboxes
    private let metrics: MetricsCollector
    /// Nil without the console.
    let monitor: Monitor?
    /// In order of loop index.
    let loops: [NIOLoopBound<ClientLoop>]
    let addresses: [SocketAddress]

    /// Creates the services of each event loop, and opens the listeners.
    ///
    /// - Throws: `StartError`, `StoreError`.
    static func open(
        _ context: MemberContext, ports: ClientPorts, peers: PeerNetwork, random: inout PRNG
    ) async throws -> ClientListeners {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        let inboxes = context.inboxes
        let status = context.status
        let server = ports.server
        let metrics = ports.metrics
        let collector = MetricsCollector(
            configuration: configuration, stateMachine: stateMachine, peers: peers, status: status, metrics: metrics,
            logQueue: context.logQueue, retained: ports.retained)

        // The ID of a cluster's first request becomes its bootstrap ID. A machine without a clock battery boots with
        // the same time again and again, so the clock could give two clusters the same bootstrap ID.
        let firstRequest: UInt64 =
            stateMachine.bootstrap.load(ordering: .acquiring) == 0
            ? .random(in: 0..<1 << 40)
            : RequestID.firstNumber(wallClockMilliseconds: WallClock.nanoseconds() / 1_000_000)

        let signal = configuration.servesConsole ? ActivitySignal() : nil
        var loops: [NIOLoopBound<ClientLoop>] = []
        for (index, inbox) in inboxes.loops.enumerated() {
            let random = PRNG(seed: random.next())
            let loop = inbox.eventLoop.submit {
                let identities = RequestIdentities(
                    member: stateMachine.identity.memberID, loop: index, firstNumber: firstRequest)
                let loop = ClientLoop(
                    context, inbox: inbox, identities: identities, random: random, peers: peers, collector: collector,
                    activity: signal.map(LoopActivity.init))
                return NIOLoopBound(loop, eventLoop: inbox.eventLoop)
            }
            loops.append(try await loop.get())
        }

        let monitor = signal.map { signal in
            let source = ConsoleSource(
                configuration: configuration, stateMachine: stateMachine, status: status, metrics: metrics,
                peers: peers, firstMembers: context.firstMembers, inboxes: inboxes, loops: loops)
            return Monitor(source, signal: signal, on: loops[0].eventLoop)
        }

        collector.adopt(
            servers: [server],
            watches: loops.map { loop in { loop.eventLoop.submit { loop.value.watches.counters } } })
        // After a restart, the first collection of the metrics shows which counters were reset.
        if ports.retained.beginAnew() { await collector.refresh() }

        for (slot, loop) in zip(ports.slots, loops) {
            try await loop.eventLoop.submit {
                let loop = loop.value
                slot.value.fill(server, dispatcher: loop.dispatcher) { responder(configuration, loop, monitor, $0) }
            }.get()
        }

        let addresses = try await ports.listen()
        monitor?.start()
        return ClientListeners(
            ports: ports, inboxes: inboxes, metrics: collector, monitor: monitor, loops: loops, addresses: addresses)
    }

    private static func responder(
        _ configuration: ServerConfiguration, _ loop: ClientLoop, _ monitor: Monitor?, _ listener: String
    ) -> any HTTPResponder {
        let endpoints: any HTTPResponder =
            listener == ListenerName.metrics
            ? loop.endpoints
            : ClientEndpoints(
                configuration: configuration, dispatcher: loop.dispatcher, endpoints: loop.endpoints,
                issuing: loop.issuing)
        guard let monitor else { return endpoints }

        // The console shows keys only where gRPC or the gateway would show them too.
        let servesKeys =
            listener == ListenerName.client || (listener == ListenerName.clientHTTP && configuration.servesJSON)
        return ConsoleEndpoints(
            monitor: monitor, policy: BrowserPolicy(configuration), keys: servesKeys ? loop.consoleKeys : nil,
            others: endpoints)
    }

    /// Publishes the member in its cluster, and then serves clients.
    func join(
        _ configuration: ServerConfiguration, _ stateMachine: StateMachine, _ logger: Logger,
        _ onServing: @escaping @Sendable () -> Void
    ) {
        let server = ports.server
        let firstLoop = loops[0]
        let clientURLs = configuration.advertiseClientURLs.map(\.description)

        firstLoop.eventLoop.execute {
            let publication = Publication(
                stateMachine: stateMachine, name: configuration.name, clientURLs: clientURLs,
                key: configuration.pki?.keyDigest ?? [])
            let stateToBootstrap: StateMachine? = configuration.backup.isOn ? stateMachine : nil
            let peerURLs = configuration.initialAdvertisePeerURLs.map(\.description).sorted()

            Publisher(
                publication: publication, requests: firstLoop.value.requests, stateToBootstrap: stateToBootstrap,
                lonePeerURLs: configuration.pki?.hasOwnPeerURLs == true ? peerURLs : nil, stateMachine: stateMachine
            ) {
                server.beginAccepting()
                onServing()
                for url in configuration.listenClientURLs + configuration.listenClientHTTPURLs {
                    logger.info(
                        "serving client traffic \(url.isSecure ? "securely" : "insecurely")",
                        metadata: ["address": "\(url)"])
                }
            }.begin()
        }
    }

    /// Detaches the services from the connections, which stay open while the member restarts.
    func withdraw() async {
        await metrics.refresh()
        for slot in ports.slots {
            try? await slot.eventLoop.submit { [server = ports.server] in slot.value.empty(server) }.get()
        }
        await metrics.finish()
    }

    /// Fails all waiting requests, and releases the services. Call it after the owners' threads have stopped, when the
    /// services get no more calls.
    func finish() async {
        await metrics.finish()
        try? await monitor?.stop().get()
        for (loop, inbox) in zip(loops, inboxes.loops) {
            try? await loop.eventLoop.submit {
                loop.value.stop()
                inbox.whenFilled { [weak inbox] in _ = inbox?.take() }
            }.get()
        }
    }

    static func listen(
        _ server: GRPCServer, _ security: PipelineSecurity?, _ configuration: ServerConfiguration, _ logger: Logger
    ) async throws -> [SocketAddress] {
        var addresses: [SocketAddress] = []
        let listeners = [
            (configuration.listenClientURLs, ListenerName.client, true),
            (configuration.listenClientHTTPURLs, ListenerName.clientHTTP, false),
            (configuration.listenMetricsURLs, ListenerName.metrics, false),
        ]

        for (urls, name, isGRPC) in listeners {
            do throws(ListenError) {
                addresses += try await server.listen(
                    on: urls, name: name, security: security, isGRPCEnabled: isGRPC,
                    acceptsLater: name != ListenerName.metrics)
            } catch { throw StartError("\(error)") }
            for url in urls { logger.info("listening", metadata: ["url": "\(url)", "for": "\(name)"]) }
        }
        return addresses
    }

    /// The TLS settings for clients; nil without a certificate. Reads the files.
    static func security(
        _ configuration: ServerConfiguration, logger: Logger, rejections: RejectionLog
    ) throws -> PipelineSecurity? {
        guard let files = try certificateFiles(configuration) else { return nil }

        var tls = TLSConfiguration.server(
            certificateFile: files.certificate, keyFile: files.key,
            trustedCAFile: configuration.trustedCAFile.isEmpty ? nil : configuration.trustedCAFile)
        tls.minimumVersion = TLSVersion(rawValue: configuration.tlsMinimumVersion) ?? .tls12
        tls.maximumVersion = TLSVersion(rawValue: configuration.tlsMaximumVersion)
        tls.cipherSuites = configuration.cipherSuites
        tls.revocationListFile = configuration.clientCRLFile.isEmpty ? nil : configuration.clientCRLFile
        tls.allowedHostnames = configuration.clientAllowedHostnames
        tls.allowedCommonNames = configuration.clientAllowedCommonNames

        let source: TLSContextSource
        do {
            try tls.validate()
            source = try CertificateWatch.makeSource(
                tls,
                report: { event in
                    switch event {
                    case .reloaded(let count):
                        logger.info("certificates were reloaded", metadata: ["reloads": "\(count)"])
                    case .failed(let error):
                        logger.error(
                            "certificates on disk are invalid; the old ones stay in use",
                            metadata: ["error": "\(error)"])
                    }
                })
        } catch { throw StartError("\(error)") }

        return PipelineSecurity(
            install: { channel in
                let client = channel.remoteAddress
                try channel.pipeline.syncOperations.addHandlers([
                    TLSHandler(source: source), TLSFailureObserver { rejections.note(client, $0) },
                ])
            },
            inspect: { event in
                guard let done = event as? TLSHandshakeCompleted else { return nil }
                return ConnectionSecurity(applicationProtocol: done.negotiatedProtocol, peerIdentity: done.peer)
            })
    }

    /// The files of the server's certificate and key: from the flags, or self-signed in the data directory; nil without
    /// TLS.
    private static func certificateFiles(
        _ configuration: ServerConfiguration
    ) throws -> (certificate: String, key: String)? {
        if !configuration.certificateFile.isEmpty { return (configuration.certificateFile, configuration.keyFile) }
        guard configuration.autoTLS else { return nil }

        let hosts = configuration.listenClientURLs.compactMap(\.host).filter { !$0.isEmpty }
        do {
            let directory = configuration.effectiveDataDirectory + "/fixtures"
            try SystemFileSystem().createDirectory(directory)
            let files = try SelfSigned.ensure(
                directory: directory + "/client", hosts: hosts, validityYears: configuration.selfSignedValidityYears)
            return (files.certificateFile, files.keyFile)
        } catch { throw StartError("--auto-tls: \(error)") }
    }

    static func transportConfiguration(
        _ configuration: ServerConfiguration, _ rejections: RejectionLog, _ logger: Logger
    ) -> MartletTransport.ServerConfiguration {
        var transport = MartletTransport.ServerConfiguration()
        transport.reusesPort = configuration.reusesPort
        transport.connectionsMax = DescriptorLimit.clientConnectionsMax(under: DescriptorLimit.current)

        transport.onTrouble = { trouble in
            logger.warning("cannot accept client connections", metadata: ["reason": "\(trouble)"])
        }
        transport.onRejection = { rejections.note($0, $1) }
        transport.onMemoryRelief = { rejections.noteRelief(count: $0, bytes: $1) }

        let slowCalls = SlowCallLog(logger: logger)
        transport.slowCallTime = .microseconds(Int64(configuration.slowCallSeconds * 1e6))
        transport.onSlowCall = { slowCalls.note($0) }
        transport.measuresHandling = configuration.metricsLevel == .extensive

        transport.limits.receivedMessageBytesMax = configuration.maxRequestBytes + (512 << 10)
        // A message is larger in JSON: base64 adds a third, and the field names add more.
        transport.limits.httpBodyBytesMax = transport.limits.receivedMessageBytesMax / 3 * 4 + (64 << 10)
        // Leaves room for one message of the largest size on every connection.
        transport.limits.inboundBufferedBytesMax += transport.limits.httpBodyBytesMax
        transport.limits.concurrentStreamsMax =
            configuration.maxConcurrentStreams ?? transport.limits.concurrentStreamsMax

        transport.keepalive.minimumPingInterval = .nanoseconds(Int64(configuration.keepaliveMinSeconds * 1e9))
        transport.keepalive.interval = .nanoseconds(Int64(configuration.keepaliveIntervalSeconds * 1e9))
        transport.keepalive.timeout = .nanoseconds(Int64(configuration.keepaliveTimeoutSeconds * 1e9))
        return transport
    }
}
