// The replica thread's decisions: hands events to the replica, generates ticks, gives leadership up when this member
// should not lead, does a leader's periodic work, and collects the actions that follow.
//
// Callers: `ReplicaThread` in production and `MemberDriver` in the simulator. Each takes its inbox, calls `step`, and
// executes the actions.
//
// Invariants: the lessor counts down only on a leader that has applied everything from before its term. A corrupt
// member proposes neither the expiry of a lease nor a compaction.

import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
package import MartletStateMachine
import Synchronization

/// See the head of this file. Owner: the replica thread.
package struct ReplicaTurn {
    package struct Options: Sendable {
        /// The time between two heartbeats.
        package var tickNanoseconds: UInt64 = 100_000_000
        package var electionNanoseconds: UInt64 = 1_000_000_000
        package var quota = SpaceQuota(bytes: -1)
        /// True for a volatile store, whose history takes memory.
        package var limitsHistory = false
        package var autoCompaction = AutoCompactor.Policy.off
        /// The first ID for requests that the member makes itself.
        package var firstRequestID: UInt64 = 1

        package init() {}
    }

    /// The delay before a contradicted member exits, so that its last messages can be sent.
    private static let exitDelayNanoseconds: UInt64 = 300_000_000
    /// The longest time by which a resting member delays its tick.
    private static let restNanoseconds: UInt64 = 1_900_000_000

    let replica: Replica
    let stateMachine: StateMachine
    let options: Options
    /// When the next heartbeat interval ends.
    package private(set) var nextTick: UInt64
    var published = RaftView()
    var autoCompactor: AutoCompactor
    var ackTimes = AcknowledgementTimes()
    var applyMonitor = ApplyMonitor()
    /// The earliest time at which a store-only leader tries to hand over again, and the pause before it.
    var nextHandOver: (time: UInt64, pauseElections: UInt64) = (0, 0)
    /// The first monitor watches all entries of a leader, and the second only those on its own disk.
    private var commitMonitor = CommitMonitor()
    private var replicationMonitor = CommitMonitor()
    /// True while this member's lessor counts down the leases.
    private(set) var isLeasePrimary = false
    /// The reason and the time for this member's exit; nil unless it must exit.
    private var pendingExit: (reason: RaftError, end: UInt64)?
    private var nextRequestID: UInt64
    /// True while `Replica.started` or `Raft.isPairSettled` can change without a change of the membership.
    private var awaitsStarts = true
    /// The content of a `LogRecord.pair`, if the cluster has two voters.
    private var pair: Bytes?
    /// The last pair record that this member has appended. A leader repeats it in each term and on each new connection,
    /// because the other voter may have been upgraded from a release that ignored the record.
    private var appendedPair: (pair: Bytes, term: Term)?

    var lessor: Lessor { stateMachine.lessor }

    package init(replica: Replica, stateMachine: StateMachine, options: Options, now: UInt64) {
        self.replica = replica
        self.stateMachine = stateMachine
        self.options = options
        autoCompactor = AutoCompactor(options.autoCompaction)
        nextRequestID = options.firstRequestID
        nextTick = now + options.tickNanoseconds
        published.leaderlessSince = now
        replica.history.choice.storeBytes = { stateMachine.store.numbers().liveBytes }
        noteStarts()
    }

    /// Another member, voter or learner, is in the configuration.
    package var hasPeers: Bool { replica.hasPeers }

    /// The latest time for the next turn. A leader without peers sends no heartbeats, so it rests while no entry, lease
    /// or compaction needs a tick.
    package var wakeTime: UInt64 {
        let isIdleAndAlone = published.servesReadsLocally && !hasPeers && replica.applied == replica.lastIndex
        guard isIdleAndAlone, pendingExit == nil else { return nextTick }

        return max(nextTick, min(nextTick + Self.restNanoseconds, lessor.idleUntil, autoCompactor.idleUntil))
    }

    // MARK: The turn

    /// Lets the only voter campaign at once; others wait for their election timeout. Called once, before the first
    /// turn.
    package func start() { replica.start() }

    /// Processes the whole inbox. Called again after `wakeTime` at the latest, without events if there are none.
    ///
    /// - Parameter now: monotonic nanoseconds.
    package mutating func step(
        _ events: [ReplicaEvent], now: UInt64, view: ReplicaView, into actions: inout ReplicaActions
    ) {
        actions.removeAll()
        decideWaitForDisk(now: now, view)

        // Deferred revocations are proposed before the next write, so that the write cannot use an expired lease.
        if published.isRevokingLeases, events.contains(where: \.isProposal) {
            lessor.endDeferrals()
            revokeExpired(now: now, view, into: &actions)
        }

        var hasApplied = false
        for event in events {
            if case .applied = event { hasApplied = true }
            if case .changeApplied = event { awaitsStarts = true }
            if case .peerApplied(let member, let index) = event { applyMonitor.hear(member, applied: index) }
            if case .connected = event { appendedPair = nil }
            if commitMonitor.isListening, case .received(let message) = event {
                commitMonitor.hear(message.from, now: now)
                replicationMonitor.hear(message.from, now: now)
            }
            replica.handle(event)
        }

        if hasApplied, awaitsStarts { noteStarts() }
        if hasApplied, published.isRevokingLeases { revokeExpired(now: now, view, into: &actions) }
        if now >= nextTick { tick(now: now, view, into: &actions) }

        replica.collect(into: &actions)
        if let reason = replica.contradiction { scheduleExit(reason, now: now, into: &actions) }
        followLeadership(now: now)
        publishDurability()
        publish(now: now, into: &actions)
    }

    private mutating func tick(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        if now - nextTick > options.tickNanoseconds, replica.isLeader, replica.hasPeers {
            actions.notes.append(.lateHeartbeats(members: replica.progress.count - 1, nanoseconds: now - nextTick))
        }

        watchApply()
        if replica.isLeader { leaveLeadership(now: now, view, into: &actions) }
        replica.handle(.tick)
        lessor.sweep()
        if replica.isLeader { lead(now: now, view, into: &actions) }
        watchCommits(now: now, into: &actions)

        if let pair, appendedPair?.pair != pair || appendedPair?.term != replica.term {
            if replica.recordPair(pair) { appendedPair = (pair, replica.term) }
        }

        // Ticks lost in a stall are not made up for: no other member could have been heard in that time.
        nextTick = now + options.tickNanoseconds
    }

    private mutating func watchCommits(now: UInt64, into actions: inout ReplicaActions) {
        let commit = replica.commit
        let tick = options.tickNanoseconds
        commitMonitor.tick(commit: commit, last: replica.lastIndex, isLeader: replica.isLeader, nanoseconds: tick)
        replicationMonitor.tick(
            commit: commit, last: replica.raft.durableIndex, isLeader: replica.isLeader, nanoseconds: tick)

        let isReplicationStalled = findsStall(replicationMonitor, now: now)
        if isReplicationStalled, !published.isReplicationStalled { actions.notes.append(.commitStalled(after: commit)) }
        published.isReplicationStalled = isReplicationStalled
        published.isCommitStalled = replica.hasPeers && findsStall(commitMonitor, now: now)
    }

    private func findsStall(_ monitor: CommitMonitor, now: UInt64) -> Bool {
        monitor.isListening && monitor.isStalled(at: replica.id, voters: replica.configuration.voters, now: now)
    }

    /// Tells the replica which members have started, which are store-only, and whether a pair of voters is settled.
    private mutating func noteStarts() {
        let state = stateMachine.published.withLock { $0 }
        pair = state.table.pair(clusterID: stateMachine.identity.clusterID)
        replica.started = state.members.filter { !$0.clientURLs.isEmpty }.map(\.id)
        replica.raft.reserves = state.table.storeOnly
        replica.raft.isPairSettled = pair != nil && pair == state.recordedPair

        awaitsStarts = replica.started.count < state.members.count || (pair != nil && pair != state.recordedPair)
    }

    /// Promotes or demotes the lessor. Only a leader that has applied all entries of earlier terms counts down leases.
    private mutating func followLeadership(now: UInt64) {
        let leads = replica.isReadyLeader
        guard leads != isLeasePrimary else { return }

        isLeasePrimary = leads
        published.isRevokingLeases = false
        guard leads else { return lessor.demote() }
        lessor.promote(now: now, extend: options.electionNanoseconds)
    }

    private mutating func publish(now: UInt64, into actions: inout ReplicaActions) {
        published.term = replica.term
        published.commitIndex = replica.committed.index
        published.commitTerm = replica.committed.term
        published.hasConfirmedLeader = replica.hasConfirmedLeader
        published.lastIndex = replica.lastIndex
        published.isRecovering = replica.isRecovering
        published.isEmpty = replica.isEmpty
        published.isAcceptingLoss = replica.isAcceptingLoss
        published.longerMember = replica.longerMember

        if replica.leader != .none {
            published.leaderlessSince = 0
        } else if published.leader != .none {
            published.leaderlessSince = now
        }
        published.leader = replica.leader

        if published.isLeader, !replica.isLeader { actions.matchIndexes = [:] }
        published.isLeader = replica.isLeader

        // Local reads are unsafe beside a learner, which may apply and serve an entry before this leader does.
        published.servesReadsLocally = replica.isSoleVoterLeader && !replica.hasPeers && replica.isReadyLeader
        let isLeaderCatchingUp = replica.isLeader && !replica.isReadyLeader
        published.awaitsApplied = published.isRevokingLeases || isLeaderCatchingUp
        actions.published = published
    }

    // MARK: Exit

    /// Stops this member, because the leader's log and its own cannot both be right. The first call sets a deadline,
    /// which leaves time to tell the other members. A call after the deadline sets `actions.end`.
    private mutating func scheduleExit(_ reason: RaftError, now: UInt64, into actions: inout ReplicaActions) {
        if let pendingExit {
            if now >= pendingExit.end { actions.end = pendingExit.reason }
            return
        }

        // A member that has only lost its log will recover. It raises no alarm, so it needs no delay.
        pendingExit = (reason, now + (reason.isLossOfLog ? 0 : Self.exitDelayNanoseconds))
        published.refusesClients = true
        actions.notes.append(.contradicted(reason))
        if case .contradictsCommitted = reason { proposeCorruptAlarm(into: &actions) }
    }

    // MARK: Requests of the member itself

    mutating func makeRequestID() -> UInt64 {
        defer { nextRequestID &+= 1 }
        return nextRequestID
    }
}

extension ReplicaEvent {
    /// True for a write of this member's clients, or of another member's.
    fileprivate var isProposal: Bool {
        switch self {
        case .propose: true
        case .received(let message): if case .proposals = message.content { true } else { false }
        default: false
        }
    }
}
