import Logging
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Runs `ApplyTurn`: applies committed entries, publishes the new state, and passes results on to the replica and the
/// loops. The replica may run a turn as a guest (`Mailbox`).
final class ApplyThread {
    private let stateMachine: StateMachine
    private let quota: SpaceQuota
    private let inboxes: Inboxes
    private let status: MemberStatus
    private let alarms: AlarmProposals
    private let logger: Logger
    private let failStop: FailStop
    private let onMembershipChange: () -> Void
    private let clock = SystemClock()
    private var report: ApplyReport
    private var turn: ApplyTurn
    private var actions = ApplyActions()
    /// Results for each loop, by loop index.
    private var outcomes: [[Applied]]
    private var reads: [[UInt64]]
    /// The newest revision that the loops were told of.
    private var announcedRevision: Int64
    private var thread = OwnerThread()
    private var nextUpkeep: UInt64 = 0

    /// - Parameter onMembershipChange: called when the published members have changed.
    init(_ context: MemberContext, onMembershipChange: @escaping () -> Void) {
        let configuration = context.configuration
        stateMachine = context.stateMachine
        quota = SpaceQuota(bytes: configuration.quotaBytes)
        inboxes = context.inboxes
        status = context.status
        alarms = context.alarms
        logger = context.logger
        failStop = context.failStop
        self.onMembershipChange = onMembershipChange

        turn = ApplyTurn(
            stateMachine: stateMachine, quota: quota, sweepKeys: configuration.compactionStepKeys,
            sweepPauseNanoseconds: UInt64(configuration.compactionPauseSeconds * 1e9))
        report = ApplyReport(
            members: stateMachine.published.withLock { $0.members }, slowSeconds: configuration.slowApplySeconds,
            metrics: context.metrics, logger: logger)

        outcomes = Array(repeating: [], count: inboxes.loops.count)
        reads = Array(repeating: [], count: inboxes.loops.count)
        announcedRevision = stateMachine.store.currentRevision
    }

    /// Returns when the inbox is closed and everything in it is applied.
    func run() {
        if status.applied.isCorrupt.load(ordering: .relaxed) { logCorruption() }

        thread.adopt()
        inboxes.apply.admitGuests()
        inboxes.apply.serve(takeTurn)
    }

    /// Applies a batch. Returns the latest time for the next turn.
    private func takeTurn(_ items: [ApplyItem]) -> UInt64 {
        store.claimWriteSide()
        let now = clock.now()
        do throws(StoreError) {
            try turn.step(items, now: now, view: view, into: &actions)
        } catch {
            failStop("applying after entry \(store.appliedIndex.rawValue)", error)
        }

        tellOwners()
        deliver()
        inboxes.changes.record(items, appliedTo: store)

        var end = now
        if !actions.answers.isEmpty {
            end = clock.now()
            report.applied(items, count: actions.answers.count, nanoseconds: end - now)
        }

        if actions.wakesReplica { inboxes.replica.runTurnOrWake() }
        // A guest that has only released reads skips the upkeep, because nothing has changed. Other guests can afford
        // it: a step of a sweep is short, and uses no disk.
        if thread.isCurrent || actions.published != nil { nextUpkeep = maintainStore(now: end) }
        return nextUpkeep
    }

    private var store: Store { stateMachine.store }

    private var view: ApplyInputs {
        var view = ApplyInputs()
        view.isAwaited = status.raft.awaitsApplied.load(ordering: .relaxed)
        view.isFollower = status.raft.leader.load(ordering: .relaxed) != stateMachine.identity.memberID.rawValue
        view.isDiskFull = status.disks.isFull
        view.refusedGrowth = status.writes.refusedGrowth.load(ordering: .relaxed)
        return view
    }

    private func tellOwners() {
        if let published = actions.published { publish(published) }
        for event in actions.replicaEvents { inboxes.tellReplica(event, wakesOwner: false) }

        guard !actions.membershipChanges.isEmpty else { return }
        report.membersChanged(to: stateMachine.published.withLock { $0.members })
        onMembershipChange()
    }

    private func publish(_ view: AppliedView) {
        guard status.applied.publish(view) else { return }
        logCorruption()
        inboxes.tellLoopsOfMember()
    }

    private func logCorruption() {
        let member: Logger.Metadata = ["member": "\(stateMachine.identity.memberID)"]
        if status.applied.isCorrupt.load(ordering: .relaxed) {
            logger.critical("alarm CORRUPT names this member: it refuses its clients", metadata: member)
        } else {
            logger.warning("alarm CORRUPT does not name this member any more: it serves", metadata: member)
        }
    }

    /// Delivers results, reads and the new revision to the event loops. Each loop gets one delivery.
    private func deliver() {
        let member = stateMachine.identity.memberID
        for result in actions.answers {
            if let loop = RequestID.loop(of: result.requestID, member: member), loop < outcomes.count {
                outcomes[loop].append(result)
            }
        }

        for read in actions.readable {
            if let loop = RequestID.loop(of: read, member: member), loop < reads.count { reads[loop].append(read) }
        }

        let previousRevision = exchange(&announcedRevision, with: store.currentRevision)
        let hasNewRevision = previousRevision != announcedRevision
        for (index, inbox) in inboxes.loops.enumerated() {
            guard !outcomes[index].isEmpty || !reads[index].isEmpty || hasNewRevision else { continue }
            inbox.deliver(revision: hasNewRevision ? announcedRevision : 0) { content in
                content.outcomes.append(contentsOf: outcomes[index])
                content.reads.append(contentsOf: reads[index])
            }

            outcomes[index].removeAll(keepingCapacity: true)
            reads[index].removeAll(keepingCapacity: true)
        }
    }

    /// Runs the upkeep of the store. Returns the time of its next step.
    private func maintainStore(now: UInt64) -> UInt64 {
        let upkeep = turn.maintainStore(now: now, view: view)
        status.applied.liveBytes.store(upkeep.liveBytes, ordering: .relaxed)
        status.applied.countedBytes.store(upkeep.countedBytes, ordering: .relaxed)

        for alarm in upkeep.alarms { propose(alarm, liveBytes: upkeep.liveBytes) }
        if upkeep.wantsCommit { inboxes.wantsCommit.store(true, ordering: .releasing) }
        if upkeep.wantsCommit || upkeep.wakesStore || (FileAccessCheck.isStrict && actions.published != nil) {
            inboxes.backendSignal.raise()
        }

        if upkeep.mustHashCompactions { hashCompactions() }
        if let versions = upkeep.sweptVersions {
            report.swept(versions: versions, from: now, to: clock.now(), finished: upkeep.sweptRevision)
        }
        if let revision = upkeep.sweptRevision {
            for inbox in inboxes.loops { inbox.deliver { $0.sweptRevision = revision } }
        }

        return upkeep.hasMore ? 0 : now + upkeep.patienceNanoseconds
    }

    private func propose(_ proposal: AlarmProposal, liveBytes: Int) {
        let reason: Logger.Metadata =
            proposal.alarm.kind == .diskFull
            ? ["reason": "disk"]
            : ["reason": "quota", "live-bytes": "\(liveBytes)", "quota-bytes": "\(quota.bytes)"]
        switch proposal.action {
        case .raise: logger.warning("raising alarm NOSPACE", metadata: reason)
        case .clear: logger.info("clearing alarm NOSPACE: there is free space again", metadata: reason)
        }
        alarms.propose(proposal)
    }

    private func hashCompactions() {
        let apply = inboxes.apply
        let job = MaintenanceJob { reader throws(StoreError) in
            try reader.hashCompactions()
            apply.push(.compactionsHashed, bypassesLimit: true)
        }
        // If the inbox is full, the next turn tries again.
        if !inboxes.maintenance.push(job) { turn.hashingRefused() }
    }
}
