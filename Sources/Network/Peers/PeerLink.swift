import Logging
import MartletPrimitives
import MartletRaftCore
import MartletTransport
import NIOConcurrencyHelpers
import NIOCore

/// Keeps a connection to one other member open, and sends it raft messages, probes and forwarded calls. A snapshot, at
/// most one at a time, is sent on a connection of its own.
///
/// `@unchecked Sendable`: `shared` has a lock. All other variables belong to `eventLoop`, as do the methods that are
/// not marked as usable on any thread.
final class PeerLink: @unchecked Sendable {
    /// The state of the connection, which decides whether messages are queued or dropped.
    enum Reach { case connecting, open, down, stopped }

    struct Shared {
        var queue = MessageQueue()
        /// `Message.echo` of the newest message.
        var echo: UInt64 = 0
        var reach = Reach.connecting
        /// True if a call of `drain` is scheduled.
        var isDrainScheduled = false
        /// Bytes in the stream's buffer that cannot be sent because the member does not read.
        var streamBytes = 0
        var status: PeerStatus
        /// The hosts of the member's URLs.
        var hosts: [String]
    }

    struct Open {
        let connection: PeerConnection
        let stream: ClientCall
        /// True if the member has responded to a probe on this connection.
        var hasResponded = false
        var callsPending = 0
    }

    private enum Phase {
        case waiting(Scheduled<Void>)
        case connecting
        case open(Open)
        case stopped
    }

    let core: PeerCore
    let member: MemberID
    let eventLoop: any EventLoop
    let shared: NIOLockedValueBox<Shared>

    private(set) var urls: [ServerURL]
    private var urlIndex = 0
    /// The number of consecutive failed rounds through all URLs.
    private var failedRounds = 0
    /// The number of the current attempt to connect. Callbacks of earlier attempts are ignored.
    private var attempt = 0
    private var phase = Phase.connecting
    private var probeTimer: Scheduled<Void>?
    private var random: PRNG
    private var snapshot: SnapshotSending?
    private let loans = ConnectionLoans()

    /// May be called on any thread. The link connects when `start` is called.
    init(core: PeerCore, member: MemberID, urls: [ServerURL], eventLoop: any EventLoop) {
        self.core = core
        self.member = member
        self.urls = urls
        self.eventLoop = eventLoop
        let configuration = core.configuration
        let status = PeerStatus(member: member, urls: urls.map(\.description))
        shared = NIOLockedValueBox(Shared(status: status, hosts: urls.compactMap(\.host)))
        random = PRNG(seed: configuration.seed ^ member.rawValue)
    }

    var name: String { "\(member)" }
    var metadata: [(name: String, value: String)] { core.metadata(to: member) }

    // MARK: Any thread

    /// Connects to the member. Further calls do nothing.
    func start() { eventLoop.execute { if self.attempt == 0 { self.connect() } } }

    /// Schedules the sending of queued messages. Must be called after `offer`.
    func wake() {
        let needsDrain = shared.withLockedValue { shared in
            guard shared.reach == .open, !shared.isDrainScheduled, !shared.queue.isEmpty else { return false }
            shared.isDrainScheduled = true
            return true
        }
        if needsDrain { eventLoop.execute { self.drain() } }
    }

    /// Connects at once instead of waiting for the next attempt, because the member has just been heard from.
    func connectNow() { eventLoop.execute { if case .waiting = self.phase { self.connect() } } }

    func change(urls: [ServerURL]) {
        eventLoop.execute { self.take(urls: urls) }
    }

    /// Stops the link to a removed member. Queued messages have one second to be sent.
    func retire() {
        eventLoop.scheduleTask(in: .seconds(1)) {
            self.stop()
            self.core.forget(self)
        }
    }

    // MARK: Connecting

    /// Begins an attempt unless the link is open. A pending attempt is abandoned: it may hang behind a firewall.
    private func connect() {
        eventLoop.preconditionInEventLoop()
        switch phase {
        case .open, .stopped: return
        case .waiting(let timer): timer.cancel()
        case .connecting: break
        }

        phase = .connecting
        attempt += 1
        let attempt = attempt
        let url = urls[urlIndex % urls.count]
        note { $0.url = "\(url)" }

        dial(url) { result in
            guard self.attempt == attempt, case .connecting = self.phase else {
                if case .success(let connection) = result { connection.close() }
                return
            }
            switch result {
            case .success(let connection): self.opened(connection)
            case .failure(let status): self.failed(status.message)
            }
        }
    }

    /// Passes a connection that the member has lent to `completion`, or dials `url` if there is none.
    func dial(_ url: ServerURL, completion: @escaping @Sendable (Result<PeerConnection, RPCStatus>) -> Void) {
        guard let connection = loans.takeBorrowed() else {
            return core.dialer.dial(member, at: url, on: eventLoop, completion: completion)
        }
        completion(.success(connection))
    }

    private func opened(_ connection: PeerConnection) {
        let handler = OutgoingStream(link: self, attempt: attempt)
        let stream = connection.channel.connection.stream(
            PeerProtocol.messagesPath, metadata: metadata, handler: handler)
        guard stream.isLive else {
            connection.close()
            return failed(connection.reason(connection.channel.connection.unavailable))
        }

        phase = .open(Open(connection: connection, stream: stream))
        shared.withLockedValue { $0.reach = .open }
        drain()
        core.delegate?.connected(member)
        probe()
    }

    fileprivate func streamEnded(_ status: RPCStatus, attempt: Int) {
        lost(status, attempt: attempt)
    }

    /// Closes the open connection after its stream or a probe has failed, and connects again.
    private func lost(_ status: RPCStatus, attempt: Int) {
        guard attempt == self.attempt, case .open(let open) = phase else { return }
        let reason = open.connection.reason(status)
        if open.hasResponded {
            failedRounds = 0
            core.delegate?.disconnected(member)
        }

        if PeerProtocol.saysRemoved(status) { heardRemoval(over: open.connection) }
        // Only a dialled connection proves that the member's key is at the member's address.
        if status == PeerProtocol.restored, core.keys != nil, open.connection.url != nil {
            core.delegate?.peerWasRestored(member)
        }

        // The phase is changed first, because closing the connection ends the stream, which calls this method again.
        phase = .connecting
        open.connection.close()
        failed(status.isOK ? "the peer ended the stream" : reason)
    }

    /// Handles a peer's claim that this member was removed from the cluster. Ignores the claim on a lent connection
    /// without TLS, because anybody could lend one in a member's name.
    func heardRemoval(over connection: PeerConnection?) {
        guard core.configuration.tls != nil || connection?.url != nil else { return }
        core.wasRemoved(saidBy: member)
    }

    private func failed(_ reason: String) {
        probeTimer?.cancel()
        probeTimer = nil
        attempt += 1
        if case .stopped = phase { return }

        let limits = core.limits
        // The URL that was dialled. `urls` may have changed since.
        let (url, wasConnected) = shared.withLockedValue { shared in
            let now = NIODeadline.now()
            let wasConnected = shared.status.isConnected
            if wasConnected || shared.status.lastError == nil { shared.status.changedAt = now }
            shared.status.isConnected = false
            shared.status.lastError = reason
            shared.status.failures += 1
            shared.reach = .down
            shared.streamBytes = 0
            shared.status.messagesDropped += UInt64(shared.queue.shed(controlMax: limits.controlMessagesKeptMax))
            return (shared.status.url, wasConnected)
        }

        logFailure(reason, url: url, wasConnected: wasConnected)
        core.delegate?.unreachable(member)
        reconnect()
    }

    private func logFailure(_ reason: String, url: String, wasConnected: Bool) {
        if wasConnected {
            core.logger.warning(
                "peer became inactive (message send to peer failed)",
                metadata: ["peer-id": "\(name)", "error": "\(reason)"])
        }

        if core.reasons.shouldLog("to \(name)", reason) {
            core.logger.warning(
                "prober detected unhealthy status",
                metadata: ["remote-peer-id": "\(name)", "url": "\(url)", "error": "\(reason)"])

            // Start scripts wait for this field of etcd, with no other words in it.
            // `String.contains` would link the regular expressions, which have 1.5 MB.
            if reason.indices.contains(where: { reason[$0...].hasPrefix("cluster ID mismatch") }) {
                core.logger.warning(
                    "request sent was ignored by remote peer due to cluster ID mismatch",
                    metadata: ["remote-peer-id": "\(name)", "error": "cluster ID mismatch"])
            }
        }
    }

    /// Dials the next URL at once. After the last URL, it starts the next round with exponential backoff.
    private func reconnect() {
        urlIndex += 1
        if urlIndex < urls.count { return connect() }
        urlIndex = 0
        failedRounds += 1

        let limits = core.limits
        let doubled = limits.backoffMin.nanoseconds << Int64(min(failedRounds - 1, 20))
        let delay = min(doubled, limits.backoffMax.nanoseconds)
        let jitter = Int64(random.next(in: 0..<max(1, Int(delay / 2))))
        phase = .waiting(eventLoop.scheduleTask(in: .nanoseconds(delay - jitter)) { self.connect() })
    }

    private func take(urls: [ServerURL]) {
        guard urls != self.urls else { return }
        self.urls = urls
        urlIndex = 0
        loans.hastenRedial()
        shared.withLockedValue { shared in
            shared.status.urls = urls.map(\.description)
            shared.hosts = urls.compactMap(\.host)
        }

        switch phase {
        case .open(let open) where open.connection.url.map { !urls.contains($0) } ?? false:
            phase = .connecting
            open.connection.close()
            failed("the peer's URLs have changed")
        case .waiting: connect()
        case .open, .connecting, .stopped: break
        }
    }

    /// Stops the link permanently. Must be called on the event loop.
    func stop() {
        eventLoop.preconditionInEventLoop()
        let last = phase
        phase = .stopped
        attempt += 1
        probeTimer?.cancel()
        probeTimer = nil

        shared.withLockedValue { shared in
            shared.reach = .stopped
            shared.status.isConnected = false
            shared.status.messagesDropped += UInt64(shared.queue.removeAll())
        }

        snapshot?.fail("the link to the member was closed")
        loans.endAll()
        switch last {
        case .waiting(let timer): timer.cancel()
        case .open(let open): open.connection.close()
        case .connecting, .stopped: break
        }
    }

    var isStopped: Bool {
        if case .stopped = phase { true } else { false }
    }

    // MARK: Messages

    /// Moves queued messages to the stream until the stream's buffer is full.
    fileprivate func drain() {
        shared.withLockedValue { $0.isDrainScheduled = false }
        guard case .open(let open) = phase else { return }

        let bytesMax = core.limits.batchBytesMax
        while open.stream.isLive, open.stream.isWritable {
            let (batch, echo) = shared.withLockedValue { ($0.queue.takeBatch(bytesMax: bytesMax), $0.echo) }
            if batch.isEmpty { break }
            let size = PeerProtocol.batchSize(batch, echo: echo)
            // Counted before sending, so that the receiver never counts more messages than the sender.
            note { status in
                status.messagesSent += UInt64(batch.count)
                status.bytesSent += UInt64(size)
            }
            open.stream.send(size: size) { PeerProtocol.writeBatch(batch, echo: echo, to: $0) }
        }

        // While the stream is writable, its buffered bytes are about to reach the socket and do not count as waiting.
        let waiting = open.stream.isWritable ? 0 : open.stream.bufferedBytes
        shared.withLockedValue { $0.streamBytes = waiting }
    }

    // MARK: Probes

    private func probe() {
        probeTimer.take()?.cancel()
        guard case .open(let open) = phase else { return }
        let sentAt = NIODeadline.now()
        let attempt = attempt
        sendProbe(over: open.connection) { self.probed($0, sentAt: sentAt, attempt: attempt) }
    }

    func sendProbe(over connection: PeerConnection, completion: @escaping (RPCResult) -> Void) {
        guard let bytes = core.delegate?.probeBytes(for: member) else { return connection.close() }
        let call = connection.channel.connection.call(
            PeerProtocol.probePath, size: bytes.count, metadata: metadata,
            fill: { target in bytes.withUnsafeBytes { target.copyMemory(from: $0) } }, completion: completion)
        // On a slow link a probe waits behind entries. The member sends pings while those arrive, so only silence times
        // out.
        call.limitSilence(to: core.limits.probeTimeout)
    }

    private func probed(_ result: RPCResult, sentAt: NIODeadline, attempt: Int) {
        guard attempt == self.attempt, case .open(var open) = phase else { return }
        guard result.status.isOK else {
            let isSilent = result.status.code == .deadlineExceeded
            let seconds = Double(core.limits.probeTimeout.nanoseconds) / 1e9
            let status = isSilent ? RPCStatus(.unavailable, "no response to a probe in \(seconds) s") : result.status
            return lost(status, attempt: attempt)
        }

        let now = NIODeadline.now()
        let isFirst = !open.hasResponded
        open.hasResponded = true
        phase = .open(open)
        note { status in
            status.note(roundTrip: now - sentAt)
            if isFirst {
                status.isConnected = true
                status.changedAt = now
                status.lastError = nil
            }
        }

        if isFirst {
            failedRounds = 0
            core.reasons.recovered("to \(name)")
            let url = open.connection.url?.description ?? "a connection that the peer has opened"
            core.logger.info("peer became active", metadata: ["peer-id": "\(name)", "url": "\(url)"])
            // Start scripts wait for this line of etcd.
            core.logger.info(
                "established TCP streaming connection with remote peer",
                metadata: ["local-member-id": "\(core.configuration.memberID)", "remote-peer-id": "\(name)"])
        }

        if open.connection.url == nil { loans.redial(for: self) { self.replaceBorrowed(by: $0) } }
        loans.lend(for: self, reachedAt: open.connection.url)

        core.delegate?.probed(by: member, bytes: Bytes(copying: result.message))
        probeTimer = eventLoop.scheduleTask(in: core.limits.probeInterval) { self.probe() }
    }

    // MARK: Lent connections

    /// Takes a connection that the member has lent because this one seems unable to dial it. May be called on any
    /// thread.
    func borrow(_ connection: PeerConnection) {
        eventLoop.execute { self.connect() }
        eventLoop.scheduleTask(in: ConnectionLoans.lastDialTime) {
            if self.isStopped { return connection.close() }
            self.loans.borrow(connection, on: self.eventLoop)
            self.connect()
        }
    }

    private func replaceBorrowed(by connection: PeerConnection) {
        guard case .open(let open) = phase, open.connection.url == nil else { return connection.close() }
        guard open.callsPending == 0 else {
            loans.hastenRedial()
            return connection.close()
        }

        attempt += 1
        phase = .connecting
        open.connection.close()
        // Messages on the old connection may be lost.
        core.delegate?.unreachable(member)
        opened(connection)
    }

    // MARK: Snapshots

    /// Sends the snapshot for the `.snapshot` message `request`. Fails at once if another snapshot is being sent.
    func sendSnapshot(_ request: Message) {
        eventLoop.preconditionInEventLoop()
        guard !isStopped, snapshot == nil else {
            note { $0.snapshotsSendFailed += 1 }
            core.delegate?.snapshotSent(to: member, succeeded: false)
            return
        }

        let sending = SnapshotSending(link: self, request: request, id: random.next() | 1) { succeeded in
            self.snapshot = nil
            self.note { status in
                status.snapshotBytesConsumed = nil
                if succeeded { status.snapshotsSent += 1 } else { status.snapshotsSendFailed += 1 }
            }
            self.core.delegate?.snapshotSent(to: self.member, succeeded: succeeded)
        }
        snapshot = sending
        note { $0.snapshotBytesConsumed = 0 }
        sending.start()
    }

    // MARK: Forwarded calls

    func call(
        _ call: PeerCall, timeout: TimeAmount,
        completion: @escaping @Sendable (Result<Bytes, PeerCallFailure>) -> Void
    ) {
        let refuse = { (status: RPCStatus) in completion(.failure(PeerCallFailure(status: status, wasSent: false))) }
        guard case .open(var open) = phase else {
            let reason = shared.withLockedValue { $0.status.lastError } ?? "not connected yet"
            return refuse(RPCStatus(.unavailable, "peer \(name) cannot be reached: \(reason)"))
        }
        guard open.callsPending < core.limits.callsMax else {
            return refuse(RPCStatus(.resourceExhausted, "too many calls to peer \(name)"))
        }

        open.callsPending += 1
        phase = .open(open)
        let attempt = attempt
        open.connection.channel.connection.call(
            PeerProtocol.callPath, size: call.encodedSize, metadata: metadata, deadline: .now() + timeout,
            fill: { PeerProtocol.write(call, to: $0) },
            completion: { result in
                if attempt == self.attempt, case .open(var open) = self.phase {
                    open.callsPending -= 1
                    self.phase = .open(open)
                }
                completion(
                    result.status.isOK
                        ? .success(Bytes(copying: result.message))
                        : .failure(PeerCallFailure(status: result.status, wasSent: true)))
            })
    }
}

/// Handles the message stream of a link's connection. Owner: the link's event loop.
private final class OutgoingStream: RPCClientStreamHandler {
    private let link: PeerLink
    private let attempt: Int

    init(link: PeerLink, attempt: Int) {
        self.link = link
        self.attempt = attempt
    }

    func received(message: UnsafeRawBufferPointer) {}
    func ended(status: RPCStatus) { link.streamEnded(status, attempt: attempt) }
    func writable() { link.drain() }
}
