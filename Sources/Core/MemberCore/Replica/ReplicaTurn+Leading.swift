import MartletAuth
import MartletLeasing
import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// A leader's periodic work: the expiry and checkpoints of leases, and automatic compaction. All of it goes through the
/// log.
extension ReplicaTurn {
    mutating func lead(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        actions.matchIndexes = Dictionary(uniqueKeysWithValues: replica.progress.map { ($0.member, $0.progress.match) })
        actions.recoveringMembers = replica.recoveringMembers

        guard isLeasePrimary, !view.isCorrupt else { return }
        revokeExpired(now: now, view, into: &actions)
        published.isRevokingLeases = lessor.isRevoking
        proposeCheckpoints(now: now, into: &actions)

        // The disk and the flags of a store-only member must not shorten the servers' history.
        if !isStoreOnly { compact(now: now, view, into: &actions) }
    }

    /// Proposes to revoke expired leases. The lessor returns a few at a time, so that they do not displace clients'
    /// requests.
    mutating func revokeExpired(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        guard isLeasePrimary, !view.isCorrupt else { return }
        for id in lessor.expired(now: now) {
            propose(
                InternalRaftRequest.FieldNumber.leaseRevoke, LeaseRevokeRequest(id: id.rawValue).encoded(),
                caller: .cluster, into: &actions)
        }
    }

    private mutating func proposeCheckpoints(now: UInt64, into actions: inout ReplicaActions) {
        let due = lessor.checkpointsDue(now: now)
        guard !due.isEmpty else { return }
        let checkpoints = due.map {
            MartletWire.LeaseCheckpoint(id: $0.id.rawValue, remainingSeconds: $0.remainingSeconds)
        }
        propose(
            InternalRaftRequest.FieldNumber.leaseCheckpoint,
            LeaseCheckpointRequest(checkpoints: checkpoints).encoded(), into: &actions)
    }

    private mutating func compact(now: UInt64, _ view: ReplicaView, into actions: inout ReplicaActions) {
        let numbers = stateMachine.store.numbers()
        let hasRoom = options.quota.hasRoom(liveBytes: numbers.liveBytes, refusedGrowth: view.refusedGrowth)
        let alarms = stateMachine.published.withLock { $0.alarms }
        // An alarm NOSPACE that an operator raised causes no early compaction.
        let isQuotaFull = !hasRoom && alarms.contains { $0.kind == .noSpace }
        // The leader learns that another member's disk is full only through that member's alarm.
        let isDiskFull = view.isDiskFull || alarms.contains { $0.kind == .diskFull }

        var space = HistorySpace(
            numbers, quota: options.quota, diskCapacityBytes: isDiskFull ? 0 : view.diskCapacityBytes,
            isOutOfSpace: isDiskFull || isQuotaFull)
        if options.limitsHistory { space.isOverBudget = space.historyBytes > RenewalRoom.historyBytesMax(space) }

        let compactsForAPIServer = autoCompactor.isOff && space.isCrowding && stateMachine.store.hasAPIServer
        let due = compactsForAPIServer ? autoCompactor.giveWay(now: now, space) : autoCompactor.due(now: now, space)
        guard let compaction = due else { return }

        if compaction.reason != .scheduled { actions.notes.append(.compactsEarly(compaction, space)) }
        propose(
            InternalRaftRequest.FieldNumber.compaction, CompactionRequest(revision: compaction.revision).encoded(),
            into: &actions)
    }

    // MARK: Proposals

    /// Proposes the alarm that names this member.
    mutating func proposeCorruptAlarm(into actions: inout ReplicaActions) {
        let request = AlarmRequest(
            action: StateMachine.AlarmAction.activate, memberID: replica.id.rawValue,
            alarm: AlarmKind.corrupt.rawValue)
        propose(
            InternalRaftRequest.FieldNumber.alarm, request.encoded(), isLeaderOnly: false, into: &actions)
    }

    private mutating func propose(
        _ fieldNumber: UInt32, _ body: Bytes, caller: Caller = .anonymous, isLeaderOnly: Bool = true,
        into actions: inout ReplicaActions
    ) {
        let proposal = Proposal.request(
            id: makeRequestID(), fieldNumber: fieldNumber, body: body, caller: caller, isLeaderOnly: isLeaderOnly)
        actions.ownProposals.append(proposal)
        replica.handle(.propose(proposal))
    }
}
