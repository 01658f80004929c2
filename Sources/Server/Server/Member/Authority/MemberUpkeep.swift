import Glibc
import Logging
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletTransportSecurity
import NIOCore
import Synchronization

/// The periodic tasks of a running member. In a cluster with its own CA:
/// - A learner asks for its promotion.
/// - A voter fetches the CA's key, and removes the member that it replaces.
/// - Every member records the address at which its process has started, once, and saves its peers' URLs.
/// - A store-only member follows the servers' settings.
///
/// With etcd's flags, a member only warns if its address has changed. Owner: a task of its own.
struct MemberUpkeep: Sendable {
    private static let timeout = TimeAmount.seconds(5)
    /// Longer than the other member waits for a connection.
    private static let dialTimeout = TimeAmount.seconds(10)
    /// The time that the other members get to connect, before their absence is worth a warning.
    private static let patience = TimeAmount.seconds(5)
    /// The time between two attempts to record an address, after the first seconds. Each attempt costs every member
    /// several TLS handshakes.
    private static let moveInterval = TimeAmount.seconds(10)

    private let configuration: ServerConfiguration
    private let stateMachine: StateMachine
    private let raft: RaftStatus
    private let identity: ProcessIdentity
    private let side: PeerSide
    private let peers: PeerNetwork
    private let logger: Logger
    private let requestRestart: @Sendable (RestartReason) -> Void
    private let startedAt = NIODeadline.now()

    private var hasAuthorityKey = false
    private var savedPeerURLs = ""
    private var replaced: MemberID?
    private var nextMove = NIODeadline.distantPast
    private var nextSettingsCheck: NIODeadline = .distantPast
    private var warnings: Set<String> = []

    init(_ context: MemberContext, side: PeerSide, peers: PeerNetwork) {
        configuration = context.configuration
        stateMachine = context.stateMachine
        raft = context.status.raft
        identity = context.identity
        logger = context.logger
        requestRestart = context.requestRestart
        self.side = side
        self.peers = peers
    }

    /// Runs until the task is cancelled.
    func start() -> Task<Void, Never> {
        Task {
            var upkeep = self
            upkeep.checkMovedMembers()
            if let pki = configuration.pki { await upkeep.run(pki) } else { await upkeep.warnOfAddress() }
        }
    }

    private var table: MemberTable { stateMachine.published.withLock { $0.table } }
    private var leader: MemberID { MemberID(raft.leader.load(ordering: .relaxed)) }
    private var isSettled: Bool { .now() > startedAt + Self.patience }

    private mutating func run(_ pki: MemberPKI) async {
        savedPeerURLs = pki.peers
        replaced = pki.replaced

        if let member = configuration.joinToken?.member, member == stateMachine.identity.memberID,
            member != pki.joinedAs
        {
            // If this write fails, the next start repeats it.
            try? pki.write(Array("\(member)".utf8), to: pki.joinedFile)
        }

        while !Task.isCancelled {
            let table = table
            if table[leader] == nil { await learnOfLaterMembers() }

            var isMoving = false
            if let own = table[stateMachine.identity.memberID] {
                let others = table.members.filter { $0.id != own.id }
                let urls = others.flatMap(\.peerURLs).joined(separator: ",")
                if urls != savedPeerURLs, (try? pki.write(peers: urls)) != nil { savedPeerURLs = urls }

                isMoving = hasOtherAddress(own, table)
                if isMoving { await move(own, table) }

                if own.isLearner, own.isStarted { await askForPromotion(own, table) }
                if !own.isLearner {
                    await removePredecessor(pki, table)
                    await keepKey(pki, from: others)
                    if table.storeOnly.contains(own.id) { await followServers(pki, table) }
                }
            }

            let awaitsKey = !hasAuthorityKey && table.members.count != 1
            let isBusy = awaitsKey || (isMoving && !isSettled)
            try? await Task.pause(for: .milliseconds(isBusy ? 250 : 2000))
        }
    }

    private func ask(
        _ member: MemberID, _ kind: PeerCallKind, _ body: Bytes = Bytes(), timeout: TimeAmount = timeout
    ) async -> Bytes? {
        if Task.isCancelled { return nil }
        return try? await peers.call(to: member, method: kind.number, body: body, timeout: timeout)
    }

    /// Returns whether the leader, which may be this member, has made the change.
    private func change(_ request: LeaderRequest, _ body: Bytes) async -> Bool {
        let own = stateMachine.identity.memberID
        let kind = PeerCallKind.leader(request)
        guard leader == own else { return await ask(leader, kind, body) != nil }

        let (results, continuation) = AsyncStream<Bool>.makeStream()
        side.respond(method: kind.number, body: body, from: own) { continuation.yield((try? $0.get()) != nil) }
        return await results.first { _ in true } ?? false
    }

    private mutating func warnOnce(_ message: String, _ metadata: Logger.Metadata, about subject: String) {
        if warnings.insert(subject).inserted { logger.warning("\(message)", metadata: metadata) }
    }

    // MARK: Members

    /// Adopts the member lists of the connected peers. Otherwise a member would never catch up if it has missed the
    /// addition of its leader, or if it has moved and has missed its leader's new address.
    private func learnOfLaterMembers() async {
        var listed: [ClusterMember] = []
        for peer in peers.statuses() where peer.isConnected {
            listed += await ask(peer.member, .members).flatMap(MemberList.decode) ?? []
        }
        if !listed.isEmpty { side.publishMembers(to: peers, listed: listed) }
    }

    /// Asks for the promotion once every running voter has dialled this member. Lent connections are not enough,
    /// because two voters that both cannot be dialled cannot reach each other.
    private mutating func askForPromotion(_ own: ClusterMember, _ table: MemberTable) async {
        let running = peers.statuses().filter { $0.activeSince != nil && table.voters.contains($0.member) }
        if let other = running.first(where: { !peers.isDialled(by: $0.member) })?.member {
            guard isSettled else { return }
            return warnOnce(
                "this member stays a learner until the others can dial it: check --initial-advertise-peer-urls, "
                    + "--listen-peer-urls and the firewall",
                ["peer-urls": .list(own.peerURLs), "not-dialled-by": "\(other)"], about: "promotion")
        }

        guard !running.isEmpty, await change(.memberPromote, own.id.request()) else { return }
        logger.info("this member has caught up, and votes from now on")
    }

    private mutating func removePredecessor(_ pki: MemberPKI, _ table: MemberTable) async {
        guard let old = replaced else { return }
        if table[old] != nil {
            guard await change(.memberRemove, old.request()) else { return }
            logger.info("removed the member that this one replaces", metadata: ["member-id": "\(old)"])
        }

        unlink(pki.replacedFile)
        replaced = nil
    }

    /// Restarts the member with the servers' settings if all of them respond, agree, and differ from this member.
    private mutating func followServers(_ pki: MemberPKI, _ table: MemberTable) async {
        guard .now() >= nextSettingsCheck else { return }
        nextSettingsCheck = .now() + Self.patience

        var responses: Set<Bytes?> = []
        for server in table.servers { responses.insert(await ask(server, .settings)) }
        guard responses.count == 1, let response = responses.first ?? nil else { return }

        let settings = FollowedSettings(text: String(decoding: response.array, as: UTF8.self))
        guard let followed = settings.applied(to: configuration),
            FollowedSettings(followed) != FollowedSettings(configuration)
        else { return }

        do { try settings.save(in: pki) } catch {
            return warnOnce("cannot save the servers' settings", ["error": "\(error)"], about: "settings")
        }
        requestRestart(.settingsChanged)
    }

    // MARK: The CA's key

    private mutating func keepKey(_ pki: MemberPKI, from others: [ClusterMember]) async {
        if hasAuthorityKey, pki.faults.current == nil, MemberPKI.exists(pki.authorityKey) { return }

        hasAuthorityKey = (try? pki.authority(of: .peer)) != nil
        if !hasAuthorityKey { hasAuthorityKey = await fetchKey(pki, from: others) }

        if !hasAuthorityKey, isSettled, others.isEmpty, !MemberPKI.exists(pki.authorityKey) {
            let reason = "\(pki.authorityKey) is missing"
            if pki.faults.set(reason) {
                logger.error("cannot renew the certificates", metadata: ["error": "\(reason)"])
            }
        }
    }

    private func fetchKey(_ pki: MemberPKI, from others: [ClusterMember]) async -> Bool {
        for member in others where !member.isLearner {
            guard let key = await ask(member.id, .authorityKey) else { continue }
            do { try pki.write(key.array, to: pki.authorityKey) } catch {
                logger.error("cannot store the CA's key", metadata: ["error": "\(error)"])
                try? await Task.pause(for: .seconds(60))
                return false
            }

            logger.info("received the CA's key", metadata: ["from": "\(member.id)"])
            return true
        }
        return false
    }

    // MARK: Addresses

    /// Returns whether the flags name other peer URLs than the cluster records. A member that is alone is exempt,
    /// because it records its address before it serves (`Publisher`).
    private func hasOtherAddress(_ own: ClusterMember, _ table: MemberTable) -> Bool {
        table.members.count > 1 && configuration.hasGivenPeerURLs
            && own.peerURLs.sorted() != configuration.givenPeerURLs
    }

    private mutating func move(_ own: ClusterMember, _ table: MemberTable) async {
        guard !identity.hasHeldAddress.load(ordering: .relaxed) else {
            return warnOfAddress(own, reason: "they were changed while it ran; its next start records its flags' URLs")
        }
        guard .now() >= nextMove else { return }
        // One of two voters cannot vouch for the other's recovery while a membership change is pending.
        guard !raft.isRecovering.load(ordering: .acquiring) else { return }

        let change = AddressChange(recorded: own.peerURLs, given: configuration.givenPeerURLs)
        let urls: [String] = change.urlsToRecord(by: own.id, table)
        if urls == own.peerURLs { return }

        var responses: [(member: ClusterMember, failures: [String])] = []
        for other in table.members where other.id != own.id {
            let response = await ask(other.id, .dialBack, change.request, timeout: Self.dialTimeout)
            if let failures = response.flatMap(TextFields.decode) { responses.append((other, failures)) }
        }

        switch change.verdict(responses, own: own.id, table) {
        case .record:
            guard await self.change(.memberUpdate, own.id.request(peerURLs: urls)) else { return }
            if urls == change.given { nextMove = .now() + Self.moveInterval }
            logger.info(
                "recorded this member's new peer URLs",
                metadata: ["from": .list(own.peerURLs), "to": .list(urls)])
        case .keep(let reason):
            guard isSettled else { return }
            if !responses.isEmpty { nextMove = .now() + Self.moveInterval }
            warnOfAddress(own, reason: reason)
        }
    }

    /// Warns if the member seems to have moved. With etcd's flags only the recorded URLs matter, so a flag that differs
    /// is harmless as long as the other members can dial those URLs.
    private mutating func warnOfAddress() async {
        while !Task.isCancelled {
            let table = table
            guard let own = table[stateMachine.identity.memberID], hasOtherAddress(own, table),
                !table.members.contains(where: { peers.isDialled(by: $0.id) }) || configuration.movedMembers != nil
            else { return }

            if isSettled || !peers.borrowers().isEmpty {
                return warnOfAddress(own, reason: "no member has connected to the recorded URLs")
            }
            try? await Task.pause(for: .milliseconds(250))
        }
    }

    private mutating func warnOfAddress(_ own: ClusterMember, reason: String) {
        let given = configuration.givenPeerURLs.joined(separator: ",")
        let text =
            "the cluster records other peer URLs for this member than its flags. If it has moved, run `martletctl "
            + "member update \(own.id) --peer-urls=\(given)`. Without a quorum, start one member with --moved-members"
        warnOnce(text, ["recorded": .list(own.peerURLs), "reason": "\(reason)"], about: reason)
    }

    private func checkMovedMembers() {
        let known = table.members.map(\.name)
        for name in configuration.movedMembers?.names ?? [] where !known.isEmpty && !known.contains(name) {
            logger.warning("--moved-members names no member", metadata: ["name": "\(name)", "members": .list(known)])
        }
    }
}
