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

/// Detects that this member is a stale copy, was removed or replaced, or belongs to a cluster that has split.
///
/// In periodic rounds, the monitor exchanges introductions with the processes at the recorded peer URLs. It does the
/// same with every process that calls. `Meeting` compares the two introductions, and the monitor restarts the member or
/// reports the split. Any thread may use it.
final class IdentityMonitor: Sendable {
    /// The least time between two rounds.
    private static let pauseMin = TimeAmount.seconds(1)
    /// The time between two rounds in the first minute, and while a split is suspected.
    private static let busyInterval = TimeAmount.seconds(5)
    private static let busyTime = TimeAmount.seconds(60)
    /// The time between two rounds otherwise. It is short enough for a split to be confirmed within a minute.
    private static let quietInterval = TimeAmount.seconds(20)

    private struct Running {
        let rounds: Task<Void, Never>
        let network: PeerNetwork
        /// Passes on the members that another member of this cluster lists.
        let learn: @Sendable ([ClusterMember]) -> Void
    }

    private let context: MemberContext
    private let recovery: MemberParts.Recovery
    /// The histories from which the store was restored, and those that a restore has replaced.
    private let ancestors: [UInt64]
    /// True if this member was restored while the old cluster may keep running.
    private let isBeside: Bool
    private let questions: PeerQuestions
    private let checks: PacedChecks<StartQuestion>
    let duplicates: DuplicateMonitor
    /// The peer URLs that are known to lead to this process. The rounds do not dial them.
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

    /// This member's current description of itself.
    var introduction: MemberIntroduction {
        let machine = context.stateMachine
        let raft = context.status.raft
        // These two values are read before the members, so that the list of members is at least as recent.
        let leadsAlone: Bool = raft.servesReadsLocally.load(ordering: .acquiring)
        let index = LogIndex(context.status.applied.appliedIndex.load(ordering: .acquiring))
        let state: PublishedState = machine.published.withLock { $0 }

        var introduction = MemberIntroduction(
            ofThisProcess: Membership(
                clusterID: machine.identity.clusterID, memberID: machine.identity.memberID,
                bootstrap: machine.bootstrap.load(ordering: .acquiring),
                members: state.members.isEmpty ? recovery.firstMembers : state.members))
        introduction.index = index
        introduction.removed = state.removed
        introduction.leader = MemberID(raft.leader.load(ordering: .relaxed))
        introduction.cluster.hasLeader = introduction.leader != .none
        introduction.cluster.hasData = !isEmpty
        introduction.ancestors = ancestors
        introduction.isBeside = isBeside
        introduction.isAlone = leadsAlone && state.members.count == 1
        introduction.origin = recovery.origin
        return introduction
    }

    /// True if this member has no data, and no log entries after the bootstrap.
    var isEmpty: Bool {
        context.status.raft.lastIndex.load(ordering: .relaxed) <= Bootstrap.position.index.rawValue
            && context.stateMachine.store.currentRevision <= 1
    }

    /// Starts the periodic rounds. Call it before the network listens.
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

    /// Returns whether this member may open a connection for the use of a peer that cannot dial it. See
    /// `DuplicateMonitor.mayLend` for why that can be unsafe.
    func mayLend(to peer: MemberID) -> Bool {
        guard let network = running.withLock({ $0?.network }) else { return false }
        return duplicates.mayLend(to: peer, over: network, as: introduction)
    }

    // MARK: Callers

    /// Notes a member of any cluster that opens its stream of messages.
    func called(by caller: PeerCaller) {
        let theirs = Membership(
            clusterID: caller.clusterID, memberID: caller.member, bootstrap: caller.bootstrap, members: [])
        if !introduction.cluster.sharesHistory(with: theirs) { context.metrics.start.noteStranger(caller) }
        callBack(theirs, at: caller.urls.map(\.description), expected: caller.called)
    }

    /// Responds to another member's introduction with this member's. A caller without a certificate is refused unless
    /// its cluster is related to this one.
    ///
    /// - Parameter isLinked: true if the caller regards this member as its peer.
    func respond(_ body: Bytes, _ contact: Meeting.Contact, from address: String?, isLinked: Bool = false) -> Result<
        Bytes, RPCStatus
    > {
        guard let other = MemberIntroduction(decoding: body) else {
            return .failure(RPCStatus(.invalidArgument, "not a call of a member"))
        }

        let urls: [String] = other.cluster.own?.peerURLs ?? []
        let own: MemberIntroduction = introduction
        var location: String = urls.first ?? "an unknown address"
        // A copy of this member names this member's own URL, so only its source address identifies it.
        if let address, own.cluster.own?.peerURLs.contains(location) == true { location = address }

        if handleIntroduction(other, at: location, contact) == .strangers, contact == .anonymous {
            return .failure(RPCStatus(.permissionDenied, "the caller has no certificate"))
        }

        if contact != .anonymous { duplicates.checkCaller(other, at: own) }
        if isLinked { callBack(other.cluster, at: urls, expected: own.cluster.memberID) }
        return .success(own.encoded)
    }

    /// Dials the URLs of an unknown caller, because a caller's own claim is not enough to stop a member. This is needed
    /// only if this member runs alone and may be stale, or if it may have missed the addition of its leader.
    private func callBack(_ caller: Membership, at urls: [String], expected: MemberID) {
        let own: MemberIntroduction = introduction
        let isPeer: Bool =
            caller.clusterID == own.cluster.clusterID && own.cluster.others.contains { $0.id == caller.memberID }
        guard !isPeer, own.isAlone || !own.knowsLeader else { return }

        checks.run(.callers) { [self] in
            for url in urls where await dial(url, expected: expected) { return }
        }
    }

    /// Checks which process responds at this member's recorded URLs. Two processes with one member ID break each
    /// other's connections, and the process that is not at the recorded address must stop.
    func connectionBroke() {
        checks.run(.ownAddress) { [self] in
            for url in introduction.cluster.own?.peerURLs ?? [] where await dial(url) { return }
        }
    }

    /// Handles a peer that refuses this member because the peer was restored. Release 0.5 reveals its ancestors only
    /// through this refusal. The link has already verified the peer's key at its URL.
    func peerWasRestored(_ id: MemberID) {
        let own: MemberIntroduction = introduction
        guard let member = own.cluster.others.first(where: { $0.id == id }), let url = member.peerURLs.first else {
            return
        }

        var other = MemberIntroduction(Membership(clusterID: 0, memberID: id, members: []))
        other.ancestors = [own.history]
        handleIntroduction(other, at: url, .dialled(url, key: member.key, expected: .none))
    }

    // MARK: Rounds

    /// Exchanges introductions with the peers, with any process at this member's own URLs, and with the members from
    /// before a restore or `--force-new-cluster`.
    private func meetAll(_ peers: PeerNetwork) async {
        let cluster: Membership = introduction.cluster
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
                // Every member that expects no peers has the default URL, so that URL identifies no member.
                guard (try? ServerURL(url))?.isDefaultPeerURL == false else { continue }
                tasks.addTask { await self.dial(url, isFormer: !recorded.contains(url)) }
            }
        }
    }

    private func meet(_ member: ClusterMember, over peers: PeerNetwork) async {
        let response: Bytes? = try? await peers.call(
            to: member.id, method: PeerCallKind.meet.number, body: introduction.encoded,
            timeout: PeerQuestions.joinTimeout)
        guard let other = response.flatMap(MemberIntroduction.init(decoding:)) else { return }

        duplicates.checkResponse(other, to: introduction)
        if handleIntroduction(other, at: member.peerURLs.first ?? "", .called) == .together { learnMembers(of: other) }
    }

    /// Exchanges introductions with the process at a URL. Returns whether a member has responded.
    ///
    /// - Parameters:
    ///   - expected: the member that the other process has tried to reach at this member's address, or `.none`.
    ///   - isFormer: true if the URL is that of a former peer. With join tokens, it is dialled without certificates,
    ///     because a failed handshake would keep an empty member there from bootstrapping a cluster.
    @discardableResult
    private func dial(_ url: String, expected: MemberID = .none, isFormer: Bool = false) async -> Bool {
        let found = await questions.meet(at: url, as: introduction, expected: expected, isAnonymous: isFormer)
        guard let (other, contact) = found else { return false }

        if other.process == MemberIntroduction.thisProcess { _ = ownURLs.withLock { $0.insert(url) } }
        if contact.isDialled { duplicates.checkResponse(other, to: introduction) }
        if handleIntroduction(other, at: url, contact) == .together { learnMembers(of: other) }
        return true
    }

    // MARK: Verdicts

    /// Acts on another member's introduction. This member's own is built only now, so that it is not the older one.
    @discardableResult
    private func handleIntroduction(_ other: MemberIntroduction, at location: String, _ contact: Meeting.Contact)
        -> Meeting
    {
        let own: MemberIntroduction = introduction
        let meeting: Meeting = .between(own, and: other, contact)
        if meeting == .together, contact != .anonymous { duplicates.compare(own, with: other) }

        switch meeting {
        case .givesWay(.copy): duplicates.checkAddress(of: own)
        case .givesWay(.removed): context.requestRestart(.calledRemoved)
        case .givesWay(.superseded): context.requestRestart(.superseded)
        case .givesWay(.outgrown): context.requestRestart(.outgrown)
        case .givesWay(.displaced(let cluster)): context.requestRestart(.met(cluster))
        case .split(let kinship): report(other, kinship, at: location)
        case .together, .strangers, .apart:
            // A caller can name any URL, so an unrelated caller cannot clear the suspicion of a split.
            if meeting != .strangers || contact.isDialled { context.metrics.start.forgetRival(at: location) }
        }
        return meeting
    }

    /// Adopts a peer's list of members. A member that has missed the addition of its leader cannot respond to it, and
    /// would never catch up. With join tokens, `MemberUpkeep` does this instead, because only a member with a recorded
    /// key can vouch for the keys of others.
    private func learnMembers(of peer: MemberIntroduction) {
        let own: MemberIntroduction = introduction
        guard context.configuration.pki == nil, !own.knowsLeader, !own.cluster.others.isEmpty,
            peer.cluster.members.contains(where: { $0.id == own.cluster.memberID })
        else { return }

        running.withLock { $0 }?.learn(peer.cluster.members)
    }

    private func report(_ other: MemberIntroduction, _ kinship: Meeting.ClusterRelation, at location: String) {
        let name: String = other.cluster.own?.name.nonEmpty ?? "member \(other.cluster.memberID)"
        let rival = SplitClusterMember(name: name, place: location, kinship: kinship.rawValue)

        // Members of one cluster can name different leaders until the election timer of the stale member expires.
        let patience = TimeAmount.milliseconds(3 * Int64(max(1000, context.configuration.electionMilliseconds)))
        guard context.metrics.start.noteRival(rival, confirmedAfter: patience) else { return }

        context.logger.error(
            "another cluster that descends from the same data serves too: `martletctl doctor` says what to do",
            metadata: ["name": "\(rival.name)", "at": "\(rival.place)", "it-is": "\(rival.kinship)"])
    }
}

extension MemberIntroduction {
    /// Whether the leader is among the known members. It is not if this member has missed the leader's addition.
    fileprivate var knowsLeader: Bool { cluster.members.contains { $0.id == leader } }
}

extension Meeting.Contact {
    fileprivate var isDialled: Bool { if case .dialled = self { true } else { false } }
}
