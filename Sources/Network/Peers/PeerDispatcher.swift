import MartletPrimitives
import MartletRaftCore
import MartletTransport
import MartletTransportSecurity
import NIOCore

/// Handles the calls of other members on one event loop. Owner: that loop.
final class PeerDispatcher: RPCDispatcher {
    private let core: PeerCore
    private let receiving: SnapshotReceiving
    private let methods: RPCMethodTable

    init(core: PeerCore, receiving: SnapshotReceiving, methods: RPCMethodTable) {
        self.core = core
        self.receiving = receiving
        self.methods = methods
    }

    var methodCount: Int { methods.count }
    func resolve(path: UnsafeRawBufferPointer) -> RPCMethod? { methods.find(path) }
    func hasService(_ service: String) -> Bool { methods.hasService(service) }

    func callStarted(_ call: RPCCall) -> (any RPCStreamHandler)? {
        guard let method = PeerProtocol.Method(rawValue: call.method.index) else { return nil }
        let member: MemberID
        do throws(RPCStatus) { member = try check(call) } catch {
            call.fail(error)
            return nil
        }

        switch method {
        case .messages: return MessageStream.begin(call, from: member, core: core)
        case .snapshot: return SnapshotStream(call: call, member: member, core: core, receiving: receiving)
        case .probe: return ProbeResponse(call: call, member: member, core: core)
        case .call: return CallResponse(call: call, member: member, core: core)
        case .lend: return Borrowing.begin(call, from: member, core: core)
        case .members, .join, .meet: return nil
        }
    }

    /// Responds to `Members`, `Join` and `Meet`, whose callers name no member.
    func unary(_ call: RPCCall, message: UnsafeRawBufferPointer) {
        guard let delegate = core.delegate else { return call.fail(PeerProtocol.stopping) }

        if call.method.index == PeerProtocol.Method.join.rawValue {
            guard core.keys != nil else { return call.fail(RPCStatus(.unimplemented, "the cluster takes no tokens")) }
            return delegate.respondToJoin(Bytes(copying: message)) { result in
                call.eventLoop.execute { call.respond(result) }
            }
        }

        let certificate = call.connection?.peerIdentity as? PeerCertificate
        if call.method.index == PeerProtocol.Method.meet.rawValue {
            let address: String? = call.connection?.remoteAddress?.unmapped.ipAddress
            let isAnonymous: Bool = core.keys != nil && certificate == nil
            return call.respond(delegate.meet(Bytes(copying: message), from: address, isAnonymous: isAnonymous))
        }

        if core.keys != nil, certificate.map({ delegate.hasMember(withKey: $0.keyDigest) }) != true {
            return call.fail(RPCStatus(.permissionDenied, "the caller's key is not that of a member"))
        }

        var response = FetchedMembers(
            clusterID: core.configuration.clusterID, memberID: core.configuration.memberID,
            members: delegate.membersBytes())
        response.bootstrap = delegate.bootstrap
        response.process = FetchedMembers.thisProcess
        response.isEmpty = delegate.isEmpty
        response.hasLeader = delegate.hasLeader
        call.reply(size: response.encodedSize) { PeerProtocol.write(response, to: $0) }
    }

    // MARK: Checks

    private static let misaddressed = "the call is for member"

    /// Returns the ID of the calling member after checking that the caller belongs to this cluster and addresses this
    /// member. Logs and throws the reason of a refusal.
    private func check(_ call: RPCCall) throws(RPCStatus) -> MemberID {
        let address = call.connection?.remoteAddress
        let from = PeerProtocol.number(call.metadata(PeerProtocol.Header.from))
        do throws(RPCStatus) {
            guard let delegate = core.delegate else { throw PeerProtocol.stopping }
            if core.keys != nil, call.connection?.peerIdentity == nil, LentListener.borrower(call.connection) == nil {
                throw RPCStatus(.permissionDenied, "the caller has no certificate")
            }

            if call.method.index == PeerProtocol.Method.messages.rawValue, let caller = PeerCaller(call) {
                delegate.called(by: caller)
            }
            if let refusal = delegate.refusal { throw refusal }

            let member = try checkHeaders(call, from: from)
            if delegate.isRemoved(member) { throw core.removal(of: call) }
            try checkCertificate(call, member)
            if let url = call.metadata(PeerProtocol.Header.urls)?.prefix(while: { $0 != "," }),
                let refusal = delegate.refusal(of: member, recordedAt: String(url))
            {
                throw refusal
            }

            core.noteAccepted(member, address: address)
            return member
        } catch {
            if error != PeerProtocol.stopping {
                // Start scripts take etcd's words "ID mismatch" to mean that their own member has the wrong ID. The
                // words are therefore only logged here, and not sent to the caller.
                let isMisaddressed = error.message.hasPrefix(Self.misaddressed)
                let reason = (isMisaddressed ? "ignored streaming request; ID mismatch: " : "") + error.message
                core.logRefusal(from.map { "\($0)" } ?? "unknown", address: address, reason)
            }
            throw error
        }
    }

    /// Refuses a caller whose certificate belongs to another member. A certificate belongs to a member if it is valid
    /// for the host of one of that member's peer URLs. One that belongs to no member is accepted, because it may be a
    /// certificate for clients only.
    private func checkCertificate(_ call: RPCCall, _ member: MemberID) throws(RPCStatus) {
        // A lent connection has no certificate. The borrower's key was checked when this member dialled it.
        guard let certificate = call.connection?.peerIdentity as? PeerCertificate else { return }
        if let keys = core.keys { return try keys.check(certificate, of: member) }

        func isOwner(_ link: PeerLink) -> Bool { link.hosts.contains(where: certificate.isValid) }

        if let link = core.link(member), isOwner(link) { return }
        guard let owner = core.links.values.first(where: { $0.member != member && isOwner($0) }) else { return }
        throw RPCStatus(
            .permissionDenied,
            "the certificate is that of member \(owner.name), and the caller says that it is \(member)"
        )
    }

    private func checkHeaders(_ call: RPCCall, from: UInt64?) throws(RPCStatus) -> MemberID {
        let ours = core.configuration
        let version = call.metadata(PeerProtocol.Header.version)
        guard let version, version.utf8.count <= 16 else {
            throw RPCStatus(.invalidArgument, "not a call of a member")
        }
        guard version == PeerProtocol.version else {
            throw RPCStatus(
                .failedPrecondition,
                "peer protocol version \(version) is not known; this member speaks \(PeerProtocol.version)")
        }

        guard let cluster = PeerProtocol.number(call.metadata(PeerProtocol.Header.cluster)), let from, from != 0,
            let to = PeerProtocol.number(call.metadata(PeerProtocol.Header.to))
        else { throw RPCStatus(.invalidArgument, "not a call of a member") }
        guard cluster == ours.clusterID else {
            let bootstrap: UInt64 = PeerProtocol.number(call.metadata(PeerProtocol.Header.bootstrap)) ?? 0
            if core.keys != nil, core.delegate?.wasRestored(fromCluster: cluster, bootstrap: bootstrap) == true {
                throw PeerProtocol.restored
            }
            throw RPCStatus(
                .failedPrecondition,
                "cluster ID mismatch: the caller's is \(cluster.hex()), "
                    + "this member's is \(ours.clusterID.hex()); a member that joins is started with "
                    + "--initial-cluster-state existing and an empty data directory")
        }

        guard to == ours.memberID.rawValue else {
            throw RPCStatus(
                .failedPrecondition,
                "\(Self.misaddressed) \(to), but this is \(ours.memberID)")
        }
        if let borrower = LentListener.borrower(call.connection), borrower != from {
            throw RPCStatus(.failedPrecondition, "the connection was lent to member \(borrower)")
        }
        guard from != to else {
            throw RPCStatus(.failedPrecondition, "the caller says that it is this member, \(to)")
        }
        return MemberID(from)
    }
}

/// The stream on which another member sends its raft messages. Owner: the connection's event loop.
final class MessageStream: RPCStreamHandler, @unchecked Sendable {
    // `@unchecked`: the constants are used by any thread. Everything else is used on the event loop, to which `end`
    // switches.

    let member: MemberID
    /// True if the member has dialled this connection; false for a lent one.
    let isDialled: Bool
    let beganAt = NIODeadline.now()
    private let call: RPCCall
    private let core: PeerCore
    /// The link to the member, kept to save a lookup for each batch. Nil if the member was unknown when the stream
    /// began.
    private let link: PeerLink?
    private var relay = HeartbeatRelay()

    private init(call: RPCCall, member: MemberID, core: PeerCore) {
        self.call = call
        self.member = member
        self.core = core
        isDialled = LentListener.borrower(call.connection) == nil
        link = core.link(member)
    }

    /// Makes the call the member's message stream, and ends the one it replaces. Returns nil when the network is
    /// stopping.
    static func begin(_ call: RPCCall, from member: MemberID, core: PeerCore) -> MessageStream? {
        let stream = MessageStream(call: call, member: member, core: core)
        let (isAccepted, replaced) = core.adopt(stream)
        guard isAccepted else {
            call.fail(PeerProtocol.stopping)
            return nil
        }

        replaced?.end(PeerProtocol.replaced)
        stream.link?.connectNow()
        return stream
    }

    func received(message: UnsafeRawBufferPointer) {
        var messages: [Message] = []
        let echo = PeerProtocol.echo(of: message)
        do {
            try PeerProtocol.forEachMessage(of: message) { bytes in
                var message = try core.configuration.decode(bytes)
                message.to = core.configuration.memberID
                message.echo = echo
                // A snapshot message is valid only together with its image, on a stream of its own.
                if message.type == .snapshot { throw PeerProtocol.Malformed() }
                messages.append(message)
            }
        } catch {
            core.logRefusal(
                "\(member)", address: call.connection?.remoteAddress, "malformed messages: \(error)")
            core.forget(self)
            return call.fail(RPCStatus(.invalidArgument, "malformed messages"))
        }

        (link ?? core.link(member))?.note { status in
            status.messagesReceived += UInt64(messages.count)
            status.bytesReceived += UInt64(message.count)
        }
        relay.received(messages)
        core.delegate?.received(messages, from: member)
    }

    func receivedPart() {
        if let heartbeat = relay.receivedPart(now: .now()) { core.delegate?.received([heartbeat], from: member) }
    }

    func halfClosed() {
        core.forget(self)
        call.reply(size: 0) { _ in }
    }

    func cancelled() { core.forget(self) }

    func shuttingDown() {
        core.forget(self)
        call.fail(PeerProtocol.stopping)
    }

    /// Ends the stream if its member has been removed from the cluster. May be called on any thread.
    func checkRemoved() {
        call.eventLoop.execute {
            guard self.call.isLive, self.core.delegate?.isRemoved(self.member) == true else { return }
            self.core.forget(self)
            self.call.fail(self.core.removal(of: self.call))
        }
    }

    /// Ends the stream with `status`. May be called on any thread.
    func end(_ status: RPCStatus) {
        call.eventLoop.execute { self.call.fail(status) }
    }
}

/// Responds to one probe. Owner: the connection's event loop.
private final class ProbeResponse: RPCStreamHandler {
    private let call: RPCCall
    private let member: MemberID
    private let core: PeerCore

    init(call: RPCCall, member: MemberID, core: PeerCore) {
        self.call = call
        self.member = member
        self.core = core
    }

    func received(message: UnsafeRawBufferPointer) {
        guard let delegate = core.delegate else { return call.fail(PeerProtocol.stopping) }
        let response = delegate.probeBytes(for: member)
        call.reply(size: response.count) { target in response.withUnsafeBytes { target.copyMemory(from: $0) } }

        core.link(member)?.note { $0.probedAt = .now() }
        delegate.probed(by: member, bytes: Bytes(copying: message))
    }

    func halfClosed() { call.fail(RPCStatus(.invalidArgument, "a probe without a message")) }
    func cancelled() {}
}

/// Responds to one forwarded call. Owner: the connection's event loop.
private final class CallResponse: RPCStreamHandler {
    private let call: RPCCall
    private let member: MemberID
    private let core: PeerCore
    private var hasRequest = false

    init(call: RPCCall, member: MemberID, core: PeerCore) {
        self.call = call
        self.member = member
        self.core = core
    }

    func received(message: UnsafeRawBufferPointer) {
        guard let delegate = core.delegate else { return call.fail(PeerProtocol.stopping) }
        guard !hasRequest, let request = try? PeerCall(decoding: message) else {
            return call.fail(RPCStatus(.invalidArgument, "a malformed call"))
        }

        hasRequest = true
        let call = call
        delegate.respond(method: request.method, body: request.body, from: member) { result in
            call.eventLoop.execute { call.respond(result) }
        }
    }

    func halfClosed() {
        if !hasRequest { call.fail(RPCStatus(.invalidArgument, "a call without a message")) }
    }

    func cancelled() {}
}

extension RPCCall {
    fileprivate func respond(_ result: Result<Bytes, RPCStatus>) {
        switch result {
        case .success(let body):
            reply(size: body.count) { target in body.withUnsafeBytes { target.copyMemory(from: $0) } }
        case .failure(let status): fail(status.isOK ? RPCStatus(.internal, "a call failed with OK") : status)
        }
    }
}
