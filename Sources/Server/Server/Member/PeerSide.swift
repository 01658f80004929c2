import Logging
import MartletAuth
import MartletBackupCore
import MartletConsole
import MartletDiagnosis
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletRaftCore
import MartletSnapshots
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import MartletWire
import NIOCore
import Synchronization

/// Connects this member to its peers: handles their messages, snapshots, probes and forwarded requests. `PeerDelegate`
/// names the thread of each method.
final class PeerSide: PeerDelegate {
    private let configuration: ServerConfiguration
    private let stateMachine: StateMachine
    private let backend: any Backend
    private let status: MemberStatus
    private let raft: RaftStatus
    private let backups: BackupMetrics
    /// This process's nonce. A leader proves that it is genuine by echoing the nonce.
    private let nonce: UInt64
    private let inboxes: Inboxes
    private let logger: Logger
    private let requestRestart: @Sendable (RestartReason) -> Void
    private let consistency: ConsistencyCheck
    private let repair: RepairMonitor
    let identityMonitor: IdentityMonitor
    /// Runs delayed actions. Any event loop.
    private let timers: any EventLoop
    /// The event loop that handles forwarded requests; nil before clients are served.
    private let loop = Mutex<NIOLoopBound<ClientLoop>?>(nil)
    /// Supplies this member's report to the consoles of other members; nil without a console.
    private let monitor = Mutex<Monitor?>(nil)
    /// Members whose addition this one has not applied yet, as another member has listed them.
    private let laterMembers = Mutex<[ClusterMember]>([])
    /// True while a complete snapshot waits for the restart that installs it. Until then the member accepts no other
    /// snapshot and responds to no message, because its state is out of date.
    private let hasSnapshot = Atomic<Bool>(false)

    init(_ context: MemberContext, _ opened: OpenedMember, repair: RepairMonitor, timers: any EventLoop) {
        configuration = context.configuration
        stateMachine = context.stateMachine
        inboxes = context.inboxes
        status = context.status
        raft = context.status.raft
        logger = context.logger
        requestRestart = context.requestRestart
        backend = opened.backend
        backups = context.metrics.backups
        consistency = ConsistencyCheck(context, repair: repair)
        nonce = opened.options.replica.nonce
        self.repair = repair
        identityMonitor = IdentityMonitor(context, opened, group: timers)
        self.timers = timers

        let committed = opened.core.replica.committed
        raft.committed.withLock { $0 = committed }
    }

    private var identity: StateMachine.Identity { stateMachine.identity }

    /// Makes the network, which does not listen yet.
    ///
    /// - Throws: `StartError`.
    func makeNetwork(tls: PeerTLS?, group: any EventLoopGroup, seed: UInt64) throws(StartError) -> PeerNetwork {
        let network = try Self.makeNetwork(
            configuration, identity, tls: tls, group: group, seed: seed, delegate: self, logger)
        publishMembers(to: network)
        identityMonitor.start(network) { [self] in publishMembers(to: network, listed: $0) }
        return network
    }

    static func makeNetwork(
        _ configuration: ServerConfiguration, _ identity: StateMachine.Identity, tls: PeerTLS?,
        group: any EventLoopGroup, seed: UInt64, delegate: any PeerDelegate, _ logger: Logger
    ) throws(StartError) -> PeerNetwork {
        do {
            var peers = PeerConfiguration(
                clusterID: identity.clusterID, memberID: identity.memberID,
                listenURLs: configuration.listenPeerURLs, tls: tls, seed: seed,
                encode: { MessageCodec.encode($0) }, decode: { try MessageCodec.decode($0) })
            peers.reusesPort = configuration.reusesPort
            peers.localAddress = configuration.memberLocalAddress

            let network = try PeerNetwork(configuration: peers, group: group, delegate: delegate, logger: logger)
            network.setKeys(of: MemberList.decode(delegate.membersBytes()) ?? [])
            return network
        } catch { throw StartError("\(error)") }
    }

    /// Passes the current members to the network, and stops this member if it was removed. Until a joining member has
    /// its snapshot, it knows only the initial members.
    ///
    /// - Parameter listed: the members according to another member, which may have applied more changes.
    func publishMembers(to network: PeerNetwork, listed: [ClusterMember] = []) {
        laterMembers.withLock { later in
            let own: MemberIntroduction = identityMonitor.introduction
            var members = own.cluster.members
            let known = members.count
            for member in listed + later where !own.removed.contains(member.id) {
                if !members.contains(where: { $0.id == member.id }) { members.append(member) }
            }
            later = Array(members[known...])

            network.setKeys(of: members)
            network.setMembers(configuration.peerURLs(of: members, own: identity.memberID, listed: listed))
        }

        if isRemoved(identity.memberID) { requestRestart(.removed) }
    }

    /// Builds the peer TLS settings from the flags, and checks their files.
    ///
    /// - Throws: `StartError`.
    static func security(_ configuration: ServerConfiguration, logger: Logger) throws(StartError) -> PeerTLS {
        let flags = configuration.peerTLS
        var tls: PeerTLS
        do {
            if flags.certificateFile.isEmpty, flags.isAutomatic {
                tls = try .automatic(
                    dataDirectory: configuration.effectiveDataDirectory, listenURLs: configuration.listenPeerURLs,
                    validityYears: configuration.selfSignedValidityYears)
            } else {
                tls = PeerTLS()
                tls.certificateFile = flags.certificateFile.nonEmpty
                tls.keyFile = flags.keyFile.nonEmpty
            }
        } catch { throw StartError("\(error)") }

        // A member without a certificate can connect to an https peer that demands none.
        tls.clientCertificateFile = flags.clientCertificateFile.nonEmpty
        tls.clientKeyFile = flags.clientKeyFile.nonEmpty
        tls.trustedCAFile = flags.trustedCAFile.nonEmpty
        // A forged SRV record can name any host with a public certificate. As in etcd, the certificate must therefore
        // be valid for the discovery domain.
        if tls.trustedCAFile == nil { tls.serverName = configuration.discovery.domain.nonEmpty }

        tls.requiresClientCertificate = flags.clientCertificateAuth
        tls.allowedCommonNames = flags.allowedCommonNames
        tls.allowedHostnames = flags.allowedHostnames
        tls.revocationListFile = flags.revocationListFile.nonEmpty
        tls.skipsClientSANVerification = flags.skipsClientSANVerification
        tls.admitsByKey = configuration.pki != nil

        tls.cipherSuites = configuration.cipherSuites
        tls.minimumVersion = TLSVersion(rawValue: configuration.tlsMinimumVersion) ?? .tls12
        tls.maximumVersion = TLSVersion(rawValue: configuration.tlsMaximumVersion)

        guard tls != PeerTLS() else { return tls }
        do throws(PeerError) { try PeerNetwork.check(tls, logger: logger) } catch { throw StartError("\(error)") }
        return tls
    }

    /// Listens to peers.
    ///
    /// - Throws: `StartError`.
    static func start(_ network: PeerNetwork) async throws(StartError) -> [SocketAddress] {
        do throws(PeerError) { return try await network.start() } catch { throw StartError("\(error)") }
    }

    /// Sets the event loop that handles forwarded requests. It is called once, when clients are served.
    func adopt(loop client: NIOLoopBound<ClientLoop>) { loop.withLock { $0 = client } }

    func adopt(monitor new: Monitor?) { monitor.withLock { $0 = new } }

    // MARK: Messages

    func received(_ messages: [Message], from member: MemberID) {
        // The member is about to restart with a snapshot. A response now would name the old end of its log, and the
        // leader would send the whole store again.
        guard !hasSnapshot.load(ordering: .acquiring) else { return }

        for message in messages {
            // A message must name its sender. The exception is a leadership transfer, which names the next leader.
            guard message.from == member || message.type == .transferLeader else { continue }
            // A message that does not fit into the inbox is lost, as on the network. Raft sends it again.
            inboxes.replica.push(.message(message), wakesOwner: false)
        }
        inboxes.replica.runTurnOrWake()
    }

    func unreachable(_ member: MemberID) { inboxes.replica.push(.unreachable(member)) }

    func connected(_ member: MemberID) { inboxes.replica.push(.connected(member)) }

    func disconnected(_ member: MemberID) {
        inboxes.replica.push(.disconnected(member))
        identityMonitor.handle(.disconnected(member))
    }

    func snapshotSent(to member: MemberID, succeeded: Bool) {
        guard !succeeded else { return inboxes.tellReplica(.snapshotSent(to: member, succeeded: true)) }

        // Each attempt can send the whole store, so the next one waits for an election timeout.
        timers.scheduleTask(in: .milliseconds(Int64(configuration.electionMilliseconds))) { [inboxes] in
            inboxes.tellReplica(.snapshotSent(to: member, succeeded: false))
        }
    }

    // MARK: Membership

    var bootstrap: UInt64 { stateMachine.bootstrap.load(ordering: .acquiring) }

    var isEmpty: Bool { identityMonitor.isEmpty }

    var hasLeader: Bool { raft.leader.load(ordering: .relaxed) != 0 }

    func wasRestored(fromCluster clusterID: UInt64, bootstrap: UInt64) -> Bool {
        identityMonitor.introduction.ends(Ancestor.history(clusterID: clusterID, bootstrap: bootstrap))
    }

    func peerWasRestored(_ member: MemberID) { identityMonitor.handle(.peerRestored(member)) }

    func meet(_ body: Bytes, from address: String?, isAnonymous: Bool) -> Result<Bytes, RPCStatus> {
        identityMonitor.respond(body, isAnonymous ? .anonymous : .called, from: address)
    }

    func called(by caller: PeerCaller) { identityMonitor.called(by: caller) }

    func refusal(of member: MemberID, recordedAt url: String) -> RPCStatus? {
        identityMonitor.refusal(of: member, recordedAt: url)
    }

    func mayLend(to member: MemberID) -> Bool { identityMonitor.mayLend(to: member) }

    func wasRemoved() { requestRestart(.calledRemoved) }

    func isRemoved(_ member: MemberID) -> Bool {
        stateMachine.published.withLock { $0.removed.contains(member) }
    }

    func hasMember(withKey digest: [UInt8]) -> Bool {
        stateMachine.published.withLock { $0.members.contains { $0.key == digest } }
    }

    func membersBytes() -> Bytes { MemberList.encode(identityMonitor.introduction.cluster.members) }

    // MARK: Snapshots

    func openSnapshot(for request: Message) throws -> OutgoingSnapshot {
        let source = try ImageSnapshotSource(
            reader: try backend.makeReader(), clusterID: identity.clusterID, memberID: identity.memberID)
        let message = request.offering(index: source.header.appliedIndex, term: source.header.appliedTerm)
        return OutgoingSnapshot(message: message, source: source)
    }

    func needsSnapshot(_ message: Message, from member: MemberID) -> Bool {
        // The member is about to restart with a snapshot, and responds to the leader afterwards.
        if hasSnapshot.load(ordering: .acquiring) { return false }
        if receiver(of: message).needsImage { return true }

        inboxes.replica.push(.message(message))
        return false
    }

    func beginSnapshot(_ message: Message, from member: MemberID) throws -> any SnapshotSink {
        try IncomingStore(configuration.layout, for: OfferedStore(offer: message, side: self))
    }

    private func receiver(of offer: Message) -> SnapshotReceiver {
        SnapshotReceiver(
            of: offer, at: stateMachine, nonce: nonce, committed: raft.committed.withLock { $0 },
            hasConfirmedLeader: raft.hasConfirmedLeader.load(ordering: .relaxed),
            isEmpty: raft.isEmpty.load(ordering: .relaxed))
    }

    // MARK: Probes

    func probeBytes(for member: MemberID) -> Bytes {
        ProbeReport.running(consistency.ownHashes, stalls: status.ownStalls()).encoded
    }

    func probed(by member: MemberID, bytes: Bytes) {
        switch ProbeReport(decoding: bytes) {
        case .running(let hashes, let stalls):
            raft.peerStalls.withLock { $0[member] = stalls }
            raft.peerRepairs.withLock { $0[member] = nil }
            consistency.compare(with: member, hashes)
            inboxes.replica.push(.peerApplied(member, through: hashes.appliedIndex), wakesOwner: false)
        case .repairing(let receivedBytes): raft.peerRepairs.withLock { $0[member] = receivedBytes }
        case nil: break
        }
        repair.inspect()
    }

    // MARK: Forwarded requests

    func respond(
        method: UInt32, body: Bytes, from member: MemberID,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void
    ) {
        let kind = PeerCallKind(number: method)
        if case .storedHash(let subject) = kind {
            return StoredHashCheck.respond(subject, body, stateMachine, inboxes) { reply(.success($0)) }
        }
        if kind == .repair { return reply(repair.offerStore(to: member, body)) }
        if kind == .backupAnnouncement { return reply(.success(backups.announcement(configuration.backup))) }
        if kind == .members { return reply(.success(membersBytes())) }
        if kind == .settings { return reply(.success(Bytes(Array(FollowedSettings(configuration).text.utf8)))) }
        if kind == .meet { return reply(identityMonitor.respond(body, .called, from: nil, isLinked: true)) }

        if kind == .dialBack, let pki = configuration.pki {
            let caller = stateMachine.published.withLock { $0.table[member] }
            return AddressChange.respond(body, from: caller, pki, reply: reply)
        }
        if kind == .authorityKey, let pki = configuration.pki {
            let caller = stateMachine.published.withLock { $0.table[member] }
            return FileThread.submit({ () throws(RPCStatus) in try pki.authorityKey(for: caller).get() }, then: reply)
        }

        if kind == .report, let monitor = monitor.withLock({ $0 }) {
            let showsWriters = configuration.showsWritersToPeers(
                isAuthEnabled: stateMachine.auth.isEnabled.load(ordering: .relaxed))
            return monitor.member().whenSuccess { report in
                var report = report
                if !showsWriters { report.hideClients() }
                reply(.success(Bytes(report.json)))
            }
        }

        guard case .leader(let request) = kind else {
            return reply(.failure(RPCStatus(.unimplemented, "peer call \(method) is not known")))
        }
        guard let loop = loop.withLock({ $0 }) else { return reply(.failure(RPCStatus(.notLeader))) }
        loop.eventLoop.execute {
            loop.value.leaderResponses.respond(request, body) { reply($0.mapError { RPCStatus($0) }) }
        }
    }

    func respondToJoin(_ body: Bytes, reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void) {
        guard let loop = loop.withLock({ $0 }) else { return reply(.failure(RPCStatus(.noLeader))) }
        loop.eventLoop.execute { loop.value.joins?.respond(body, then: reply) }
    }
}

extension PeerNetwork {
    fileprivate func setKeys(of members: [ClusterMember]) {
        setKeys(Dictionary(members.map { ($0.id, $0.key) }) { first, _ in first })
    }
}

extension String {
    var nonEmpty: String? { isEmpty ? nil : self }
}

extension ServerConfiguration {
    /// Returns whether the report for a peer may name this member's clients. It must not if clients have to
    /// authenticate, but callers of the peer port do not.
    func showsWritersToPeers(isAuthEnabled: Bool) -> Bool {
        let checksPeers = peerTLS.clientCertificateAuth && !peerTLS.isAutomatic && listenPeerURLs.allSatisfy(\.isSecure)
        let admitsAnonymousClients = trustedCAFile.isEmpty && !isAuthEnabled
        return checksPeers || admitsAnonymousClients
    }
}

extension PeerSide {
    /// A snapshot that a leader offers to the running member.
    private struct OfferedStore: StoreRecipient {
        let offer: Message
        let side: PeerSide

        func check(_ header: SnapshotHeader, receivedBytes: Int) throws {
            let refusal = side.receiver(of: offer).refusal(
                clusterID: header.clusterID, appliedIndex: header.appliedIndex)
            if let refusal { throw refusal }
        }

        func accept(_ header: SnapshotHeader, meta: inout [MetaChange]) throws {
            guard let refusal = side.receiver(of: offer).accept(&meta) else { return }
            if case .otherHistory(_, let proof) = refusal { side.inboxes.replica.push(.message(proof)) }
            throw refusal
        }

        func received(_ status: SnapshotStatus) {
            let index = status.header.appliedIndex
            side.logger.info(
                "verified database snapshot",
                metadata: [
                    "index": "\(index.rawValue)", "bytes": "\(status.streamBytes)", "revision": "\(status.revision)",
                ])

            side.hasSnapshot.store(true, ordering: .releasing)
            side.requestRestart(.snapshotReceived(index: index))
        }

        func abandoned() {}
    }
}
