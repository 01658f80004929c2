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

/// What a process knows about its own identity. It outlives the restarts of the member.
final class ProcessIdentity: Sendable {
    let turn = Mutex(IdentityTurn())
    /// True once the cluster has recorded the peer URLs of this process' flags. If it records others later, an operator
    /// has run `member update` in preparation for a move.
    let hasHeldAddress = Atomic<Bool>(false)
}

/// Runs `IdentityTurn` for one run of the member: passes it the events of the peer network, and executes its actions.
/// It decides nothing. Any thread may use it.
final class IdentityMonitor: Sendable {
    private struct Running {
        let rounds: Task<Void, Never>
        let network: PeerNetwork
        /// Executes `IdentityAction.updateAddresses`.
        let updateAddresses: @Sendable ([ClusterMember]) -> Void
    }

    private let context: MemberContext
    private let recovery: MemberParts.Recovery
    /// The histories from which the store was restored, and those that a restore has replaced.
    private let ancestors: [UInt64]
    /// True if this member was restored while the old cluster may keep running.
    private let isBeside: Bool
    private let questions: PeerQuestions
    /// Nil after `stop`, so that a late response does not reach the next run's turn.
    private let running = Mutex<Running?>(nil)

    init(_ context: MemberContext, _ opened: OpenedMember, group: any EventLoopGroup) {
        let configuration: ServerConfiguration = context.configuration
        self.context = context
        recovery = opened.core.recovery
        ancestors = opened.ancestors
        isBeside = opened.isBeside
        questions = PeerQuestions(
            configuration: configuration, tls: context.flags.peerTLS, group: group, logger: context.logger)

        var options: IdentityTurn.Options = opened.identity
        options.hasJoinTokens = configuration.pki != nil
        options.electionNanoseconds = UInt64(configuration.electionMilliseconds) * 1_000_000
        options.listenURLs = configuration.listenPeerURLs.map(\.description)
        options.isLocal = { configuration.isLocalPeerURL($0) }
        options.identifiesMember = { (try? ServerURL($0))?.isDefaultPeerURL == false }
        context.identity.turn.withLock { $0.begin(options, now: Self.now) }
    }

    private static var now: UInt64 { NIODeadline.now().uptimeNanoseconds }

    /// This member's current description of itself.
    var introduction: MemberIntroduction { context.identity.turn.withLock { $0.introduction(applied) } }

    private var applied: MemberIntroduction {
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
    func start(_ peers: PeerNetwork, updateAddresses: @escaping @Sendable ([ClusterMember]) -> Void) {
        let rounds = Task { await runRounds(peers) }
        running.withLock { $0 = Running(rounds: rounds, network: peers, updateAddresses: updateAddresses) }
    }

    /// Returns when the rounds have ended. The network must have stopped, which ends their calls.
    func stop() async {
        let rounds: Task<Void, Never>? = running.withLock { $0.take() }?.rounds
        rounds?.cancel()
        await rounds?.value
    }

    // MARK: Events

    /// Runs the turn, and starts its actions without waiting for the network.
    @discardableResult
    func handle(_ event: IdentityEvent) -> [IdentityAction] {
        let actions: [IdentityAction] = step(event)
        if !actions.isEmpty { Task { await execute(actions) } }
        return actions
    }

    /// Returns whether this member may open a connection for the use of a peer that cannot dial it.
    func mayLend(to peer: MemberID) -> Bool {
        let isRepairing: Bool = context.status.raft.peerRepairs.withLock { $0[peer] != nil }
        for case .lend in handle(.borrower(peer, isRepairing: isRepairing)) { return true }
        return false
    }

    /// Notes a member of any cluster that opens its stream of messages.
    func called(by caller: PeerCaller) {
        let theirs = Membership(
            clusterID: caller.clusterID, memberID: caller.member, bootstrap: caller.bootstrap, members: [])
        if !applied.cluster.sharesHistory(with: theirs) { context.metrics.start.noteStranger(caller) }
        handle(.caller(theirs, urls: caller.urls.map(\.description), expected: caller.called))
    }

    /// Responds to another member's introduction with this member's.
    ///
    /// - Parameter isLinked: true if the caller regards this member as its peer.
    func respond(
        _ body: Bytes, _ contact: Meeting.Contact, from address: String?, isLinked: Bool = false
    ) -> Result<Bytes, RPCStatus> {
        guard let other = MemberIntroduction(decoding: body) else {
            return .failure(RPCStatus(.invalidArgument, "not a call of a member"))
        }
        for case .refuseCaller in handle(.introduction(other, contact, sourceAddress: address)) {
            return .failure(RPCStatus(.permissionDenied, "the caller has no certificate"))
        }

        let own: MemberIntroduction = introduction
        if isLinked {
            handle(.caller(other.cluster, urls: other.cluster.own?.peerURLs ?? [], expected: own.cluster.memberID))
        }
        return .success(own.encoded)
    }

    /// Returns the error for a caller that is shut out, or nil. See `PeerDelegate.refusal(of:recordedAt:)`.
    func refusal(of member: MemberID, recordedAt url: String) -> RPCStatus? {
        let turn: IdentityTurn = context.identity.turn.withLock { $0 }
        var recorded: [String] { introduction.cluster.peerURLs(of: member) }
        guard turn.refuses(member, callingFrom: url, recordedAt: recorded, now: Self.now) else { return nil }

        return RPCStatus(
            .failedPrecondition,
            "member \(member) has moved to \(recorded.joined(separator: ",")) and runs there: stop its old machine")
    }

    private func runRounds(_ peers: PeerNetwork) async {
        while true {
            let now: UInt64 = Self.now
            let next: UInt64 = context.identity.turn.withLock { $0.nextRound(now: now) }
            try? await Task.pause(for: .nanoseconds(Int64(next - now)))
            if Task.isCancelled { return }

            let round = IdentityEvent.round(
                linked: peers.statuses().filter(\.isConnected).map(\.member),
                former: FormerPeers.urls(in: context.configuration.directory.log, SystemFileSystem()),
                lastIndex: LogIndex(context.status.raft.lastIndex.load(ordering: .relaxed)))
            await execute(step(round))
        }
    }

    private func step(_ event: IdentityEvent) -> [IdentityAction] {
        context.identity.turn.withLock { turn in
            guard running.withLock({ $0 != nil }) else { return [] }

            let actions: [IdentityAction] = turn.step(event, applied: applied, now: Self.now)
            context.metrics.start.show(turn.confirmedRivals)
            return actions
        }
    }

    // MARK: Actions

    /// Executes the actions concurrently. Returns when the turn has their results.
    private func execute(_ actions: [IdentityAction]) async {
        guard !context.inboxes.isStopping.load(ordering: .acquiring) else { return }

        await withDiscardingTaskGroup { tasks in
            for action in actions {
                tasks.addTask {
                    if let result = await self.execute(action) { self.handle(result) }
                }
            }
        }
    }

    /// Returns the result of an action that uses the network.
    private func execute(_ action: IdentityAction) async -> IdentityEvent? {
        switch action {
        case .dial(let dial):
            let response = await questions.meet(
                at: dial.url, as: introduction, expected: dial.expected, isAnonymous: dial.isFormer)
            if response != nil { context.logger.debug("met another process", metadata: ["url": "\(dial.url)"]) }
            return .dialled(dial, response)
        case .call(let call): return .called(call, await response(of: call.peer))
        case .survey(let survey): return .surveyed(await questions.complete(survey, timeout: PeerQuestions.joinTimeout))
        case .updateAddresses(let listed): running.withLock { $0 }?.updateAddresses(listed)
        case .restart(let predatesMove, let recordedURLs):
            context.logger.warning(
                "this member's recorded peer URL does not lead to this process: restarting to check it",
                metadata: ["recorded": .list(recordedURLs)])
            context.requestRestart(.addressInDoubt(predatesMove: predatesMove))
        case .giveWay(.removed): context.requestRestart(.calledRemoved)
        case .giveWay(.superseded): context.requestRestart(.superseded)
        case .giveWay(.outgrown): context.requestRestart(.outgrown)
        case .giveWay(.displaced(let cluster)): context.requestRestart(.met(cluster))
        case .giveWay(.copy): invariantFailed("a member gives way to a copy without a survey")
        case .reportOldMachine(let machine, let holderURL): report(machine, holderURL: holderURL)
        case .reportRival(let rival):
            context.logger.error(
                "another cluster that descends from the same data serves too: `martletctl doctor` says what to do",
                metadata: ["name": "\(rival.name)", "at": "\(rival.location)", "it-is": "\(rival.relation.rawValue)"])
        // The event's sender has acted on these.
        case .lend, .refuseCaller: break
        }
        return nil
    }

    private func response(of peer: MemberID) async -> IdentityCall.Response {
        guard let network = running.withLock({ $0?.network }) else { return .failed }

        do throws(RPCStatus) {
            let body: Bytes = try await network.call(
                to: peer, method: PeerCallKind.meet.number, body: introduction.encoded,
                timeout: PeerQuestions.joinTimeout)
            return MemberIntroduction(decoding: body).map { .introduction($0) } ?? .failed
        } catch {
            if error.code == .unimplemented { return .unsupported }
            return .failed
        }
    }

    private func report(_ machine: OldMachine, holderURL: String) {
        let duplicate = DuplicateMember(id: "\(machine.member)", formerURL: machine.formerURL, recordedURL: holderURL)
        guard context.metrics.start.noteDuplicate(duplicate) else { return }

        context.logger.warning(
            "a member that has moved was also started on its old machine, which is shut out",
            metadata: ["member-id": "\(duplicate.id)", "old": "\(duplicate.formerURL)", "recorded": "\(holderURL)"])
    }
}
