package import Logging
package import MartletPrimitives
package import MartletRaftCore
import MartletTransport
import NIOConcurrencyHelpers
package import NIOCore
import NIOPosix

/// All communication of one member with the others. See the top of `Peers.swift`.
package final class PeerNetwork: Sendable {
    package let configuration: PeerConfiguration
    private let core: PeerCore
    private let receiving: SnapshotReceiving
    /// The event loop of all connections. With a single loop, the response to a message is sent without waking another.
    private let eventLoop: any EventLoop

    /// Creates a network that does not listen yet. `stop()` must be called in the end, even if `start()` has thrown.
    /// Throws `configuration` if a TLS file cannot be used, or if an https URL is to be listened on without a
    /// certificate.
    ///
    /// - Parameters:
    ///   - group: Provides the event loop. Must outlive `stop()`.
    ///   - delegate: Retained until `stop()` returns.
    package init(
        configuration: PeerConfiguration, group: any EventLoopGroup, delegate: any PeerDelegate, logger: Logger
    ) throws(PeerError) {
        let security = try PeerSecurity(configuration.tls, logger: logger)
        if !security.hasCertificate, let url = configuration.listenURLs.first(where: \.isSecure) {
            throw PeerError(.configuration, "listening on \(url) needs --peer-cert-file and --peer-key-file")
        }

        self.configuration = configuration
        eventLoop = group.next()
        core = PeerCore(configuration: configuration, security: security, delegate: delegate, logger: logger)
        receiving = SnapshotReceiving(core: core, timers: eventLoop)
        core.chunkThread.start()
    }

    /// Checks the TLS files as `init` does. Throws `configuration` with the file and the reason.
    package static func check(_ tls: PeerTLS, logger: Logger) throws(PeerError) {
        _ = try PeerSecurity(tls, logger: logger)
    }

    // MARK: Start and stop

    /// Listens on the peer URLs and begins to connect to the other members. Returns the bound addresses in the order of
    /// the URLs. Throws `listen`.
    @discardableResult
    package func start() async throws(PeerError) -> [SocketAddress] {
        let core = core
        let receiving = receiving
        let methods = PeerProtocol.methods(configuration.limits)
        let security = core.dialer.security.listening(
            refused: { core.logRejection($0, $1) }, distrusted: { core.delegate?.distrusted($0, reason: $1) })

        do {
            let server = try await GRPCServer.make(group: eventLoop, configuration: serverConfiguration) { _ in
                PeerDispatcher(core: core, receiving: receiving, methods: methods)
            }
            core.server.set(server)
            let addresses = try await server.listen(on: configuration.listenURLs, name: "peer", security: security)
            for url in configuration.listenURLs {
                core.logger.info("listening", metadata: ["url": "\(url)", "for": "peers"])
            }

            core.beginListening()
            for link in core.links.values { link.start() }
            return addresses
        } catch {
            throw (error as? PeerError) ?? PeerError(.listen, "\(error)")
        }
    }

    /// Closes all connections. Unfinished snapshots fail, and the delegate is told. The delegate is not called after
    /// this method returns.
    package func stop() async {
        let (links, streams) = core.beginStopping()
        for stream in streams { stream.end(PeerProtocol.stopping) }
        for link in links { try? await link.eventLoop.submit { link.stop() }.get() }
        await core.dialer.stop()
        await core.server.take()?.shutdown(gracePeriod: .milliseconds(500))

        await receiving.stop()
        await withCheckedContinuation { continuation in
            core.chunkThread.submit { _ in continuation.resume() }
        }
        try? await core.chunkThread.shutdownGracefully()

        // Waits for the callbacks that threads and connections have already scheduled.
        for link in links { try? await link.eventLoop.submit {}.get() }
        try? await eventLoop.submit {}.get()
        core.endStopping()
    }

    /// The limit for unfinished messages and unread responses of all peers together. It is far above normal use, so
    /// that no member is disconnected to free memory.
    private static let heldBytesMax = 1 << 30

    private var serverConfiguration: ServerConfiguration {
        let limits = configuration.limits
        var server = ServerConfiguration()
        server.reusesPort = configuration.reusesPort
        server.connectionsMax = min(
            limits.connectionsMax, DescriptorLimit.peerConnectionsMax(under: DescriptorLimit.current))
        let logger = core.logger
        server.onTrouble = { trouble in
            logger.warning("cannot accept peer connections", metadata: ["reason": "\(trouble)"])
        }

        server.clientBytesMax = Self.heldBytesMax
        server.limits.receivedMessageBytesMax = limits.receivedBatchBytesMax
        server.limits.inboundBufferedBytesMax = limits.receivedBatchBytesMax + (16 << 20)
        server.limits.streamWindowBytes = limits.windowBytes
        server.limits.connectionWindowBytes = 4 * limits.windowBytes
        server.limits.concurrentStreamsMax = UInt32(limits.callsMax) + 64

        server.keepalive.minimumPingInterval = .milliseconds(500)
        server.keepalive.interval = .seconds(5)
        server.keepalive.timeout = .seconds(5)
        server.keepalive.receiptInterval = .nanoseconds(limits.probeTimeout.nanoseconds / 2)
        return server
    }

    // MARK: Members

    /// Sets the other members and their peer URLs, and opens, changes and closes links accordingly. This member is
    /// ignored if it is in the list. May be called on any thread.
    package func setMembers(_ members: [(id: MemberID, peerURLs: [String])]) {
        core.setOwnURLs(members.first { $0.id == configuration.memberID }?.peerURLs ?? [])

        var wanted: [MemberID: [ServerURL]] = [:]
        for member in members where member.id != configuration.memberID {
            let urls = member.peerURLs.compactMap { text in
                do throws(ServerURLError) { return try ServerURL(text) } catch {
                    core.logger.error("invalid peer URL", metadata: ["reason": "\(error)"])
                    return nil
                }
            }
            if !urls.isEmpty { wanted[member.id] = urls }
        }

        var started: [PeerLink] = []
        var retired: [PeerLink] = []
        core.changeLinks { links in
            retired = links.filter { wanted[$0.key] == nil }.map(\.value)
            for link in retired { links[link.member] = nil }
            for (member, urls) in wanted {
                if let link = links[member] {
                    link.change(urls: urls)
                } else {
                    let link = PeerLink(core: core, member: member, urls: urls, eventLoop: eventLoop)
                    links[member] = link
                    started.append(link)
                }
            }
            return retired
        }

        for link in retired { link.retire() }
        if core.isListening { for link in started { link.start() } }
        for stream in core.streams where wanted[stream.member] == nil { stream.checkRemoved() }
    }

    /// Sets the digests of the members' public keys, which count if `PeerTLS.admitsByKey` is set. Call it before
    /// `setMembers`. May be called on any thread.
    package func setKeys(_ keys: [MemberID: [UInt8]]) { core.keys?.set(keys) }

    /// True once another member has said that this one was removed from the cluster. May be called on any thread.
    package var hasHeardRemoval: Bool { core.hasHeardRemoval }

    /// Returns the status of each other member, ordered by ID. May be called on any thread.
    package func statuses() -> [PeerStatus] {
        core.links.values.map(\.status).sorted { $0.member < $1.member }
    }

    // MARK: Sending

    /// Sends each message to the member in its `to` field, without blocking. A `.snapshot` message opens an image and
    /// streams it. May be called on any thread. Messages that one thread sends to a member keep their order.
    package func send(_ messages: [Message]) {
        let links = core.links
        var encoding = SharedEncoding(encode: configuration.encode)
        var touched: [PeerLink] = []
        var unreachable: [MemberID] = []

        for message in messages {
            let link = links[message.to]
            if message.type == .snapshot {
                sendSnapshot(message, link)
            } else if let link {
                let isTaken = link.offer(message) { encoding.bytes(of: message) }
                if !touched.contains(where: { $0 === link }) { touched.append(link) }
                if !isTaken, !unreachable.contains(message.to) { unreachable.append(message.to) }
            }
        }

        for link in touched { link.wake() }
        guard !unreachable.isEmpty, let delegate = core.delegate else { return }
        for member in unreachable { delegate.unreachable(member) }
    }

    func link(_ member: MemberID) -> PeerLink? { core.link(member) }

    /// Fails a call, with `completion` called on an event loop.
    func refuse(
        _ status: RPCStatus, _ completion: @escaping @Sendable (Result<Bytes, PeerCallFailure>) -> Void
    ) {
        eventLoop.execute { completion(.failure(PeerCallFailure(status: status, wasSent: false))) }
    }

    private func sendSnapshot(_ message: Message, _ link: PeerLink?) {
        guard let link else {
            let core = core
            return eventLoop.execute { core.delegate?.snapshotSent(to: message.to, succeeded: false) }
        }
        link.eventLoop.execute { link.sendSnapshot(message) }
    }
}

/// Encodes a message once for several members. The copies differ only in `to` and in `echo`, the receiver's nonce.
/// Neither is encoded, because the receiver knows its own ID, and `echo` is sent once for the whole batch.
struct SharedEncoding {
    let encode: (Message) -> Bytes
    private var last: (message: Message, bytes: Bytes)?

    init(encode: @escaping (Message) -> Bytes) { self.encode = encode }

    mutating func bytes(of message: Message) -> Bytes {
        if let last, Self.areEqual(last.message, message) { return last.bytes }

        var copy = message
        copy.to = .none
        copy.echo = 0
        let bytes = encode(copy)
        last = (message, bytes)
        return bytes
    }

    /// Returns whether two messages of one sender are equal except for the receiver. Entries with the same index and
    /// term are equal (Raft paper, section 5.3), so their payloads are not compared.
    private static func areEqual(_ a: Message, _ b: Message) -> Bool {
        guard a.type == .append, b.type == .append, a.index == b.index, a.logTerm == b.logTerm, a.term == b.term,
            a.commit == b.commit, a.from == b.from, a.reject == b.reject, a.rejectHint == b.rejectHint,
            a.bootstrap == b.bootstrap, a.recovery == b.recovery, a.knowsReceiver == b.knowsReceiver,
            a.fence == b.fence,
            a.context == b.context, a.entries.count == b.entries.count
        else { return false }

        guard let first = a.entries.first, let last = a.entries.last else { return true }
        return first.index == b.entries[0].index && first.term == b.entries[0].term
            && last.index == b.entries[b.entries.count - 1].index && last.term == b.entries[b.entries.count - 1].term
    }
}
