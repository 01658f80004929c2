import Logging
import MartletDataTransfer
import MartletDiagnosis
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import NIOCore
import Synchronization

/// Lets a running member meet whoever is at a URL that it has recorded, and whoever calls it, and carries out what
/// `Meeting` decides. Any thread.
final class IdentityMonitor: Sendable {
    /// The least time between two rounds.
    private static let pauseMin = TimeAmount.seconds(1)
    /// The time between two rounds of visits in the first minute, and while a split is suspected.
    private static let busyInterval = TimeAmount.seconds(5)
    private static let busyTime = TimeAmount.seconds(60)
    /// With the time that a split needs to be confirmed, this stays below a minute.
    private static let quietInterval = TimeAmount.seconds(20)

    private struct Running {
        let rounds: Task<Void, Never>
        let network: PeerNetwork
        /// Passes on the members that another member of this cluster lists.
        let learn: @Sendable ([ClusterMember]) -> Void
    }

    private let context: MemberContext
    private let recovery: MemberParts.Recovery
    private let ancestors: [UInt64]
    private let isBeside: Bool
    private let questions: PeerQuestions
    private let checks: PacedChecks<StartQuestion>
    let duplicates: DuplicateMonitor
    /// The own recorded URLs that have led back to this process.
    private let ownURLs: Mutex<Set<String>>
    private let running = Mutex<Running?>(nil)

    init(_ context: MemberContext, _ opened: OpenedMember, group: any EventLoopGroup) {
        self.context = context
        recovery = opened.core.recovery
        ancestors = opened.ancestors
        isBeside = opened.isBeside
        ownURLs = Mutex(Set(context.configuration.listenPeerURLs.map(\.description)))
        questions = PeerQuestions(
            configuration: context.configuration, tls: context.flags.peerTLS, group: group, logger: context.logger)
        checks = PacedChecks(context.inboxes)
        duplicates = DuplicateMonitor(context, opened, questions: questions)
    }

    var standing: MemberIntroduction {
        let (machine, raft) = (context.stateMachine, context.status.raft)
        // Read before the members, so that they are at least as new.
        let leadsAlone: Bool = raft.servesReadsLocally.load(ordering: .acquiring)
        let index = LogIndex(context.status.applied.appliedIndex.load(ordering: .acquiring))
        let state: PublishedState = machine.published.withLock { $0 }
        var standing = MemberIntroduction(
            ofThisProcess: Membership(
                clusterID: machine.identity.clusterID, memberID: machine.identity.memberID,
                bootstrap: machine.bootstrap.load(ordering: .acquiring),
                members: state.members.isEmpty ? recovery.firstMembers : state.members))
        standing.index = index
        standing.removed = state.removed
        standing.leader = MemberID(raft.leader.load(ordering: .relaxed))
        standing.cluster.hasLeader = standing.leader != .none
        standing.cluster.hasData = !isEmpty
        standing.ancestors = ancestors
        standing.isBeside = isBeside
        standing.isAlone = leadsAlone && state.members.count == 1
        standing.origin = recovery.origin
        return standing
    }

    /// See `PeerDelegate.isEmpty`.
    var isEmpty: Bool {
        context.status.raft.lastIndex.load(ordering: .relaxed) <= Bootstrap.position.index.rawValue
            && context.stateMachine.store.currentRevision <= 1
    }

    /// Begins the rounds of visits. Call it before the network listens.
    func start(_ peers: PeerNetwork, learn: @escaping @Sendable ([ClusterMember]) -> Void) {
        let rounds = Task { [self] in
            let quietAt: NIODeadline = .now() + Self.busyTime
            var pause: TimeAmount = Self.pauseMin
            while (try? await Task.pause(for: .nanoseconds(pause.nanoseconds))) != nil, !Task.isCancelled {
                let began: NIODeadline = .now()
                await meetAll(peers)
                let isBusy: Bool = began < quietAt || context.metrics.start.suspectsSplit
                let next: NIODeadline = began + (isBusy ? Self.busyInterval : Self.quietInterval)
                pause = max(Self.pauseMin, next - .now())
            }
        }
        running.withLock { $0 = Running(rounds: rounds, network: peers, learn: learn) }
    }

    /// Returns when the rounds have ended. The network must have stopped, which ends their calls.
    func stop() async {
        let rounds: Task<Void, Never>? = running.withLock { $0.take() }?.rounds
        rounds?.cancel()
        await rounds?.value
    }

    /// See `PeerDelegate.mayLend(to:)`.
    func mayLend(to peer: MemberID) -> Bool {
        guard let network = running.withLock({ $0?.network }) else { return false }
        return duplicates.mayLend(to: peer, over: network, as: standing)
    }

    // MARK: Callers

    /// Notes a member of any cluster that opens its stream of messages.
    func called(by caller: PeerCaller) {
        let theirs = Membership(
            clusterID: caller.clusterID, memberID: caller.member, bootstrap: caller.bootstrap, members: [])
        if !standing.cluster.sharesHistory(with: theirs) { context.metrics.start.noteStranger(caller) }
        callBack(theirs, at: caller.urls.map(\.description), expected: caller.called)
    }

    /// Answers a member that describes itself. One without a certificate learns nothing, unless it is kin.
    ///
    /// - Parameter isLinked: true if it takes this member for its peer.
    func respond(_ body: Bytes, _ contact: Meeting.Contact, from address: String?, isLinked: Bool = false) -> Result<
        Bytes, RPCStatus
    > {
        guard let other = MemberIntroduction(decoding: body) else {
            return .failure(RPCStatus(.invalidArgument, "not a call of a member"))
        }
        let urls: [String] = other.cluster.own?.peerURLs ?? []
        let own: MemberIntroduction = standing
        var place: String = urls.first ?? "an unknown address"
        // A copy names the URL of its original.
        if let address, own.cluster.own?.peerURLs.contains(place) == true { place = address }
        if met(other, at: place, contact) == .strangers, contact == .anonymous {
            return .failure(RPCStatus(.permissionDenied, "the caller has no certificate"))
        }
        if contact != .anonymous { duplicates.checkCaller(other, at: own) }
        if isLinked { callBack(other.cluster, at: urls, expected: own.cluster.memberID) }
        return .success(own.encoded)
    }

    /// A caller's word stops nobody. So a member that may have to give way, or that may have missed the addition of its
    /// leader, dials the caller's URLs itself.
    private func callBack(_ caller: Membership, at urls: [String], expected: MemberID) {
        let own: MemberIntroduction = standing
        let isPeer: Bool =
            caller.clusterID == own.cluster.clusterID && own.cluster.others.contains { $0.id == caller.memberID }
        guard !isPeer, own.isAlone || !own.knowsLeader else { return }
        checks.run(.callers) { [self] in
            for url in urls where await dial(url, expected: expected) { return }
        }
    }

    /// Two processes with one member ID take each other's connections. The one that is not at the recorded address ends.
    func connectionBroke() {
        checks.run(.ownAddress) { [self] in
            for url in standing.cluster.own?.peerURLs ?? [] where await dial(url) { return }
        }
    }

    /// Handles the refusal of a restored member, which is all that release 0.5 tells of its ancestors. The link has
    /// found that member's key at its URL.
    func bootstrapRestored(_ id: MemberID) {
        let own: MemberIntroduction = standing
        guard let member = own.cluster.others.first(where: { $0.id == id }), let url = member.peerURLs.first else {
            return
        }
        var other = MemberIntroduction(Membership(clusterID: 0, memberID: id, members: []))
        other.ancestors = [own.history]
        met(other, at: url, .dialled(url, key: member.key, expected: .none))
    }

    // MARK: Visits

    /// Meets the peers, whoever is at this member's own URLs, and the members from before a restore or a force.
    private func meetAll(_ peers: PeerNetwork) async {
        let cluster: Membership = standing.cluster
        let linked: [MemberID] = peers.statuses().filter(\.isConnected).map(\.member)
        let recorded: [String] = cluster.members.flatMap(\.peerURLs)
        let former: [String] = FormerPeers.urls(in: context.configuration.directory.log, SystemFileSystem())
        let urls: [String] =
            cluster.members.filter { !linked.contains($0.id) }.flatMap(\.peerURLs)
            + former.filter { !recorded.contains($0) }
        let known: Set<String> = ownURLs.withLock { $0 }
        await withDiscardingTaskGroup { tasks in
            for member in cluster.members where linked.contains(member.id) {
                tasks.addTask { await self.meet(member, over: peers) }
            }
            for url in urls where !known.contains(url) {
                // The default URL is that of every member that expects no peers.
                guard (try? ServerURL(url))?.isDefaultPeerURL == false else { continue }
                tasks.addTask { await self.dial(url, isFormer: !recorded.contains(url)) }
            }
        }
    }

    private func meet(_ member: ClusterMember, over peers: PeerNetwork) async {
        let response: Bytes? = try? await peers.call(
            to: member.id, method: PeerCallKind.meet.number, body: standing.encoded, timeout: PeerQuestions.joinTimeout)
        guard let other = response.flatMap(MemberIntroduction.init(decoding:)) else { return }
        duplicates.checkResponse(other, to: standing)
        if met(other, at: member.peerURLs.first ?? "", .called) == .together { learnMembers(of: other) }
    }

    /// Returns whether a member has answered.
    @discardableResult
    private func dial(_ url: String, expected: MemberID = .none, isFormer: Bool = false) async -> Bool {
        let found = await questions.meet(at: url, as: standing, expected: expected, isAnonymous: isFormer)
        guard let (other, contact) = found else { return false }
        if other.process == MemberIntroduction.thisProcess { _ = ownURLs.withLock { $0.insert(url) } }
        if contact.isDialled { duplicates.checkResponse(other, to: standing) }
        if met(other, at: url, contact) == .together { learnMembers(of: other) }
        return true
    }

    // MARK: Verdicts

    /// Takes this member's standing only now, so that it is not older than the other's.
    @discardableResult
    private func met(_ other: MemberIntroduction, at place: String, _ contact: Meeting.Contact) -> Meeting {
        let own: MemberIntroduction = standing
        let meeting: Meeting = .between(own, and: other, contact)
        if meeting == .together, contact != .anonymous { duplicates.compare(own, with: other) }

        switch meeting {
        case .givesWay(.copy): duplicates.checkAddress(of: own)
        case .givesWay(.removed): context.requestRestart(.calledRemoved)
        case .givesWay(.superseded): context.requestRestart(.superseded)
        case .givesWay(.outgrown): context.requestRestart(.outgrown)
        case .givesWay(.displaced(let cluster)): context.requestRestart(.met(cluster))
        case .split(let kinship): report(other, kinship, at: place)
        case .together, .strangers, .apart:
            // Whoever calls may name any URL, so only a member of the family can end a suspicion.
            if meeting != .strangers || contact.isDialled { context.metrics.start.forgetRival(at: place) }
        }
        return meeting
    }

    /// A member that has missed the addition of its leader cannot answer it, and would never catch up. With join tokens,
    /// only a member whose key is recorded can vouch for the keys of others (`MemberUpkeep`).
    private func learnMembers(of peer: MemberIntroduction) {
        let own: MemberIntroduction = standing
        guard context.configuration.pki == nil, !own.knowsLeader, !own.cluster.others.isEmpty,
            peer.cluster.members.contains(where: { $0.id == own.cluster.memberID })
        else { return }
        running.withLock { $0 }?.learn(peer.cluster.members)
    }

    private func report(_ other: MemberIntroduction, _ kinship: Meeting.ClusterRelation, at place: String) {
        let name: String = other.cluster.own?.name.nonEmpty ?? "member \(other.cluster.memberID)"
        let rival = SplitClusterMember(name: name, place: place, kinship: kinship.rawValue)
        // Real peers name different leaders until the one that is behind has timed out.
        let patience = TimeAmount.milliseconds(3 * Int64(max(1000, context.configuration.electionMilliseconds)))
        guard context.metrics.start.noteRival(rival, confirmedAfter: patience) else { return }
        context.logger.error(
            "another cluster that descends from the same data serves too: `martletctl doctor` says what to do",
            metadata: ["name": "\(rival.name)", "at": "\(rival.place)", "it-is": "\(rival.kinship)"])
    }
}

extension MemberIntroduction {
    /// False also for a leader whose addition this member has missed.
    fileprivate var knowsLeader: Bool { cluster.members.contains { $0.id == leader } }
}

extension Meeting.Contact {
    fileprivate var isDialled: Bool { if case .dialled = self { true } else { false } }
}
