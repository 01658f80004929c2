import Auth
import Console
import Diagnosis
import IOInterfaces
import Logging
import MVCC
import MemberCore
import NIOCore
import Peers
import Primitives
import RaftCore
import Snapshots
import StateMachine
import Synchronization
import Transport
import TransportSecurity
import Wire

/// Connects this member to its peers: handles their messages, snapshots, probes and forwarded requests. `PeerDelegate`
/// names the thread of each method.
final class PeerSide: PeerDelegate {
    private let configuration: ServerConfiguration
    private let stateMachine: StateMachine
    private let backend: any Backend
    private let raft: RaftStatus
    /// This process's nonce, which true leaders echo.
    private let nonce: UInt64
    private let inboxes: Inboxes
    private let founders: [ClusterMember]
    private let logger: Logger
    private let endLife: @Sendable (LifeEnd) -> Void
    private let consistency: ConsistencyCheck
    /// Runs delayed actions. Any event loop.
    private let timers: any EventLoop
    /// The event loop that answers forwarded requests; nil before clients are served.
    private let loop = Mutex<NIOLoopBound<ClientLoop>?>(nil)
    /// Answers other members' consoles; nil without a console.
    private let monitor = Mutex<Monitor?>(nil)
    /// A complete snapshot waits for the restart that installs it. Until then the member takes no other snapshot and
    /// answers no messages, because its state is out of date.
    private let hasSnapshot = Atomic<Bool>(false)

    /// - Parameters:
    ///   - options: the founders among them are the members that a joining member knows until it has its snapshot.
    ///   - committed: the last entry known to be committed when the member was opened.
    ///   - endLife: called when this life of the member is over.
    init(
        configuration: ServerConfiguration, stateMachine: StateMachine, backend: any Backend, raft: RaftStatus,
        inboxes: Inboxes, consistency: ConsistencyCheck, options: MemberOptions, committed: EntryID,
        timers: any EventLoop,
        logger: Logger, endLife: @escaping @Sendable (LifeEnd) -> Void
    ) {
        self.configuration = configuration
        self.stateMachine = stateMachine
        self.backend = backend
        self.raft = raft
        self.inboxes = inboxes
        self.consistency = consistency
        founders = options.founding.members
        nonce = options.replica.nonce
        raft.committed.withLock { $0 = committed }
        self.timers = timers
        self.logger = logger
        self.endLife = endLife
    }

    private var identity: StateMachine.Identity { stateMachine.identity }

    /// Makes the network, which does not listen yet.
    ///
    /// - Throws: `StartError`.
    func makeNetwork(tls: PeerTLS?, group: any EventLoopGroup, seed: UInt64) throws(StartError) -> PeerNetwork {
        do {
            var peers = PeerConfiguration(
                clusterID: identity.clusterID, memberID: identity.memberID,
                listenURLs: configuration.listenPeerURLs, tls: tls, seed: seed,
                encode: { MessageCodec.encode($0) }, decode: { try MessageCodec.decode($0) })
            peers.reusesPort = configuration.reusesPort
            peers.localAddress = configuration.memberLocalAddress
            let network = try PeerNetwork(configuration: peers, group: group, delegate: self, logger: logger)
            publishMembers(to: network)
            return network
        } catch { throw StartError("\(error)") }
    }

    /// Tells the network the members, and ends this life of the member when it was removed. Until a joining member has
    /// its snapshot, it knows the founders only.
    func publishMembers(to network: PeerNetwork) {
        let state = stateMachine.published.withLock { $0 }
        let members = state.members.isEmpty ? founders : state.members
        network.setMembers(members.map { ($0.id, $0.peerURLs) })
        if state.removed.contains(identity.memberID) { endLife(.removed) }
    }

    /// TLS between members as the flags want it, with its files checked.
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
        // A forged SRV record can name any host with a public certificate. Like etcd, demands one for the domain.
        if tls.trustedCAFile == nil { tls.serverName = configuration.discovery.domain.nonEmpty }
        tls.requiresClientCertificate = flags.clientCertificateAuth
        tls.allowedCommonNames = flags.allowedCommonNames
        tls.allowedHostnames = flags.allowedHostnames
        tls.revocationListFile = flags.revocationListFile.nonEmpty
        tls.skipsClientSANVerification = flags.skipsClientSANVerification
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

    /// Sets the event loop that answers forwarded requests. Called once, when clients are served.
    func adopt(loop client: NIOLoopBound<ClientLoop>) { loop.withLock { $0 = client } }

    func adopt(monitor new: Monitor?) { monitor.withLock { $0 = new } }

    // MARK: Messages

    func received(_ messages: [Message], from member: MemberID) {
        // The member restarts with a snapshot. An answer now would name the old end of its log, and the leader would
        // send the whole store again.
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

    func disconnected(_ member: MemberID) { inboxes.replica.push(.disconnected(member)) }

    func snapshotSent(to member: MemberID, succeeded: Bool) {
        guard !succeeded else { return inboxes.tellReplica(.snapshotSent(to: member, succeeded: true)) }
        // Each attempt can send the whole store, so the next one waits for an election timeout.
        timers.scheduleTask(in: .milliseconds(Int64(configuration.electionMilliseconds))) { [self] in
            inboxes.tellReplica(.snapshotSent(to: member, succeeded: false))
        }
    }

    // MARK: Membership

    func wasRemoved() { endLife(.removed) }

    func isRemoved(_ member: MemberID) -> Bool {
        stateMachine.published.withLock { $0.removed.contains(member) }
    }

    func membersBytes() -> Bytes {
        let members = stateMachine.published.withLock { $0.members }
        return MemberList.encode(members.isEmpty ? founders : members)
    }

    // MARK: Snapshots

    func openSnapshot(for request: Message) throws -> OutgoingSnapshot {
        let source = try ImageSnapshotSource(
            reader: try backend.makeReader(), clusterID: identity.clusterID, memberID: identity.memberID)
        var message = request
        message.snapshot?.index = source.header.appliedIndex
        message.snapshot?.term = source.header.appliedTerm
        return OutgoingSnapshot(message: message, source: source)
    }

    func needsSnapshot(_ message: Message, from member: MemberID) -> Bool {
        // The member restarts with a snapshot, and then answers the leader itself.
        if hasSnapshot.load(ordering: .acquiring) { return false }
        // The sender's cluster was founded again. Its snapshot must not replace this store, and the replica reports the
        // contradiction.
        let founding = stateMachine.founding.load(ordering: .acquiring)
        if founding != 0, message.founding != 0, founding != message.founding {
            inboxes.replica.push(.message(message))
            return false
        }
        // The replica asks the leader that the message names for a proof.
        if message.echo != nonce, raft.hasConfirmedLeader.load(ordering: .relaxed) {
            inboxes.replica.push(.message(message))
            return false
        }
        let commit = raft.committed.withLock { $0.index }
        guard let index = message.snapshot?.index, index <= commit else { return true }
        // The replica's answer tells the leader up to which entry the logs match.
        inboxes.replica.push(.message(message))
        return false
    }

    func beginSnapshot(_ message: Message, from member: MemberID) throws -> any SnapshotSink {
        guard let index = message.snapshot?.index else { throw SnapshotRefusal.notNews }
        return try ReceivedImage(
            offer: message, index: index, clusterID: identity.clusterID,
            storePath: StoreDirectory.storePath(configuration), raft: raft, logger: logger
        ) { [self] contradiction in
            if let contradiction {
                inboxes.replica.push(.message(contradiction))
                return
            }
            hasSnapshot.store(true, ordering: .releasing)
            endLife(.snapshotReceived(index: index))
        }
    }

    // MARK: Probes

    func probeBytes(for member: MemberID) -> Bytes { consistency.ownMarks() }

    func probed(by member: MemberID, bytes: Bytes) { consistency.compare(with: member, bytes) }

    // MARK: Forwarded requests

    /// False if clients must identify themselves, but callers of the peer port need not.
    private var showsWriters: Bool {
        let checksPeers =
            configuration.peerTLS.clientCertificateAuth && !configuration.peerTLS.isAutomatic
            && configuration.listenPeerURLs.allSatisfy(\.isSecure)
        let checksClients =
            !configuration.trustedCAFile.isEmpty || stateMachine.auth.isEnabled.load(ordering: .relaxed)
        return checksPeers || !checksClients
    }

    func answer(
        method: UInt32, body: Bytes, from member: MemberID,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void
    ) {
        if let subject = StoredHashCheck.Subject(rawValue: method) {
            return StoredHashCheck.answer(subject, body, stateMachine.store, inboxes) { reply(.success($0)) }
        }
        if method == ConsoleSource.method, let monitor = monitor.withLock({ $0 }) {
            return monitor.member().whenSuccess { [showsWriters] report in
                var report = report
                if !showsWriters { report.writers = [] }
                reply(.success(Bytes(report.json)))
            }
        }
        guard let request = LeaderRequest(rawValue: method) else {
            return reply(.failure(RPCStatus(.unimplemented, "peer call \(method) is not known")))
        }
        guard let loop = loop.withLock({ $0 }) else { return reply(.failure(RPCStatus(.notLeader))) }
        loop.eventLoop.execute {
            loop.value.leaderAnswers.answer(request, body) { reply($0.mapError { RPCStatus($0) }) }
        }
    }
}

extension String {
    var nonEmpty: String? { isEmpty ? nil : self }
}

/// The reason for refusing a snapshot.
enum SnapshotRefusal: Error, CustomStringConvertible {
    case notNews
    case otherCluster
    case otherHistory(LogIndex)

    var description: String {
        switch self {
        case .notNews: "this member has as much"
        case .otherHistory(let index):
            "the snapshot comes from another entry \(index.rawValue) than the one committed here"
        case .otherCluster: "the snapshot is of another cluster"
        }
    }
}

/// Writes a snapshot from another member into a file beside the store. Used by the thread that receives snapshots.
private final class ReceivedImage: SnapshotSink {
    private let incoming: IncomingSnapshot
    private let offer: Message
    private let index: LogIndex
    private let clusterID: UInt64
    private let raft: RaftStatus
    private let logger: Logger
    private let onReceived: (Message?) -> Void
    private var isJudged = false

    /// - Parameter onReceived: called when the image is complete and durable, with the proof that it must not be installed,
    ///   if there is one (`SnapshotInstall.contradiction`).
    init(
        offer: Message, index: LogIndex, clusterID: UInt64, storePath: String, raft: RaftStatus, logger: Logger,
        onReceived: @escaping (Message?) -> Void
    ) throws {
        self.offer = offer
        self.index = index
        self.clusterID = clusterID
        self.raft = raft
        self.logger = logger
        self.onReceived = onReceived
        try Self.judge(clusterID: clusterID, index, ownClusterID: clusterID, raft)
        incoming = try IncomingSnapshot(path: storePath + "/" + SnapshotInstall.incomingFileName)
    }

    private static func judge(
        clusterID: UInt64, _ index: LogIndex, ownClusterID: UInt64, _ raft: RaftStatus
    ) throws(SnapshotRefusal) {
        switch SnapshotInstall.judge(
            clusterID: clusterID, index: index, ownClusterID: ownClusterID,
            commit: raft.committed.withLock { $0.index })
        {
        case .install: break
        case .notNews: throw .notNews
        case .otherCluster: throw .otherCluster
        }
    }

    func append(_ bytes: Bytes) throws {
        try incoming.append(bytes)
        if !isJudged, let header = incoming.header {
            isJudged = true
            try Self.judge(clusterID: header.clusterID, header.appliedIndex, ownClusterID: clusterID, raft)
        }
    }

    func finish() throws {
        let committed = raft.committed.withLock { $0 }
        var contradiction: Message?
        let status = try incoming.finish { meta in
            contradiction = SnapshotInstall.contradiction(
                in: meta, through: index, offer: offer, committed: committed)
            SnapshotInstall.mark(&meta, index: index)
        }
        guard status.header.appliedIndex == index else { throw SnapshotRefusal.notNews }
        if let contradiction {
            incoming.discard()
            onReceived(contradiction)
            throw SnapshotRefusal.otherHistory(committed.index)
        }
        logger.info(
            "verified database snapshot",
            metadata: [
                "index": "\(index.rawValue)", "bytes": "\(status.streamBytes)", "revision": "\(status.revision)",
            ])
        onReceived(nil)
    }

    func abort() { incoming.abort() }
}
