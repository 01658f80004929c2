import Logging
import MartletIOInterfaces
import MartletLMDBStore
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Runs `ReplicaTurn`: hands clients' and peers' events to the replica, and its actions to their owners. Never waits
/// for a client; waits for the log's disk only while there are no peers (see `LogOwner`). With peers a turn does no
/// I/O, so the senders of events may run it as guests (`Mailbox`).
final class ReplicaThread {
    /// The number of entries that a guest applies. More are left to the apply thread, which then works during the next
    /// sync.
    private static let guestEntriesMax = 8

    private let member: MemberID
    private let log: LogOwner
    private let inboxes: Inboxes
    private let peers: PeerNetwork
    private let previous: PreviousPrefetch
    private let status: MemberStatus
    private let metrics: ServerMetrics
    private let identity: ProcessIdentity
    private let remedies: Remedies
    private let logger: Logger
    private let failStop: FailStop
    private let requestRestart: @Sendable (RestartReason) -> Void
    private let clock = SystemClock()
    private var leadership: LeadershipLog
    private var turn: ReplicaTurn
    private var actions = ReplicaActions()

    init(_ context: MemberContext, core: MemberParts, log: LogOwner, peers: PeerNetwork) {
        let configuration = context.configuration
        requestRestart = context.requestRestart
        context.status.raft.isRecovering.store(core.replica.isRecovering, ordering: .relaxed)
        context.status.raft.isAcceptingLoss.store(core.replica.isAcceptingLoss, ordering: .relaxed)
        context.status.raft.lastIndex.store(core.replica.lastIndex.rawValue, ordering: .relaxed)

        member = core.identity.memberID
        leadership = LeadershipLog(member: member)
        self.log = log
        inboxes = context.inboxes
        self.peers = peers
        previous = PreviousPrefetch(store: core.store, pool: context.readers.ahead)
        status = context.status
        metrics = context.metrics
        identity = context.identity
        remedies = configuration.remedies
        logger = context.logger
        failStop = context.failStop

        var options = ReplicaTurn.Options()
        options.tickNanoseconds = UInt64(configuration.heartbeatMilliseconds) * 1_000_000
        options.electionNanoseconds = UInt64(configuration.electionMilliseconds) * 1_000_000
        options.quota = SpaceQuota(bytes: configuration.quotaBytes)
        options.limitsHistory = configuration.volatile.limitsHistory
        options.autoCompaction = context.flags.autoCompaction.policy
        // These request IDs differ from those of all event loops and of `AlarmProposals`.
        options.firstRequestID = RequestID.make(
            member: member, loop: RequestID.noLoop - 1,
            number: RequestID.firstNumber(wallClockMilliseconds: WallClock.nanoseconds() / 1_000_000))
        turn = ReplicaTurn(
            replica: core.replica, stateMachine: core.stateMachine, options: options, now: clock.now())
    }

    /// Returns when the inbox is closed.
    func run() {
        FileAccessCheck.forbidOnThisThread()
        log.adopt()
        turn.start()
        inboxes.replica.serve(takeTurn)
        log.leave()
    }

    /// Handles a batch of events. Returns the latest time for the next turn.
    private func takeTurn(_ events: [ReplicaEvent]) -> UInt64 {
        step(events)
        while let logEvents = log.take(actions.logItems, hasPeers: turn.hasPeers) { step(logEvents) }
        guard let patience = log.patienceNanoseconds else { return turn.wakeTime }
        return min(turn.wakeTime, clock.now() + patience)
    }

    private func step(_ events: [ReplicaEvent]) {
        turn.step(events, now: clock.now(), view: view, into: &actions)

        if status.raft.publish(actions.published) {
            metrics.leaderChanges.add()
            identity.turn.withLock { $0.noteLeader() }
        }
        if actions.published.refusesClients, status.applied.refuseClients() { inboxes.tellLoopsOfMember() }
        if let indexes = actions.matchIndexes {
            status.raft.recoveringPeers.withLock { $0 = actions.recoveringMembers }
            status.raft.matchIndexes.withLock { $0 = indexes }
            status.raft.catchUp.withLock { $0.note(indexes, commit: actions.published.commitIndex, now: clock.now()) }
        }

        if !actions.messages.isEmpty { peers.send(actions.messages) }
        for case .append(let batch) in actions.logItems { previous.prefetch(for: batch.entries) }
        if !actions.committed.isEmpty || !actions.reads.isEmpty { handToStateMachine() }
        if !actions.dropped.isEmpty || !actions.refusedReads.isEmpty { refuse() }

        for note in actions.notes { take(note) }
        guard let reason = actions.end else { return }
        guard reason.isLossOfLog else { failStop(reason.stopReason(remedies)) }
        requestRestart(.lostLog(reason: "\(reason)"))
    }

    /// Applying an entry can take long, and would delay heartbeats or an event loop. So with peers a guest applies only
    /// entries that are brief, and no guest applies one that may wait for the disk. Releasing a read never takes long.
    private func handToStateMachine() {
        let apply = inboxes.apply
        let appliesAsGuest =
            actions.committed.count <= Self.guestEntriesMax
            && actions.committed.allSatisfy { log.hasThread ? $0.isBrief : !$0.readsRecords }

        if !actions.committed.isEmpty {
            inboxes.hand(.entries(actions.committed), to: apply, wakesOwner: !appliesAsGuest)
        }

        for read in actions.reads {
            // Reads pile up while the apply thread waits for the disk.
            let isQueued = apply.push(.read(context: read.context, index: read.index), wakesOwner: !appliesAsGuest)
            if !isQueued { refuse(read.context, .timeout) }
        }
        if appliesAsGuest { apply.runTurnOrWake() }
    }

    private var view: ReplicaView {
        var view = ReplicaView()
        view.isStopping = inboxes.isStopping.load(ordering: .relaxed)
        view.isCorrupt = status.applied.isCorrupt.load(ordering: .relaxed)
        view.isDiskFull = status.disks.isFull
        view.diskCapacityBytes = status.disks.storeCapacityBytes.load(ordering: .relaxed)
        view.logBusySince = status.disks.logBusySince.load(ordering: .relaxed)
        view.refusedGrowth = status.writes.refusedGrowth.load(ordering: .relaxed)
        return view
    }

    // MARK: Clients

    private func refuse() {
        metrics.proposalsFailed.add(actions.dropped.count)
        for (id, error) in actions.dropped { refuse(id, RequestError(error)) }
        metrics.readIndexesFailed.add(actions.refusedReads.count)
        for id in actions.refusedReads { refuse(id, .timeout) }
    }

    private func refuse(_ id: UInt64, _ reason: RequestError) {
        guard let loop = RequestID.loop(of: id, member: member) else { return }
        if loop < inboxes.loops.count { inboxes.loops[loop].deliver { $0.refusals.append((id, reason)) } }
    }

    // MARK: Operators

    private func take(_ note: ReplicaNote) {
        logger.log(note)
        switch note {
        case .roleChanged(let state, let term):
            leadership.note(state, term: term, to: logger)
            inboxes.tellLoopsOfMember()
        case .lateHeartbeats(let members, _): metrics.heartbeatSendFailures.add(members)
        case .contradicted(let reason) where !reason.isLossOfLog: logger.critical("\(reason.stopReason(remedies))")
        default: break
        }
    }
}
