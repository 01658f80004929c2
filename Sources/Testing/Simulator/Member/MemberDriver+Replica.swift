import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletWriteAheadLog

/// Runs `ReplicaTurn`, as `ReplicaThread` does in production.
extension MemberDriver {
    /// Hands up to `itemsMax` events to the replica. Without peers this turn writes the log too (`LogOwner`).
    func replicaTurn(_ itemsMax: Int) throws(WALError) {
        if !hasBegun {
            hasBegun = true
            coordinator.start()
        }

        let events = replicaInbox.prefix(itemsMax).map { withheld($0) }
        replicaInbox.removeFirst(events.count)
        silentEvents = 0
        isWoken = false

        step(events)
        while writesLogItself, try respondsToItself() { step(logActions.events) }
        if bug == .commitByCount { try applyWhatQuorumHas() }
    }

    private func step(_ events: [ReplicaEvent]) {
        let wasPrimary = isPrimary
        coordinator.step(events, now: now, view: withBug(replicaView), into: &replicaActions)
        let actions = withBug(replicaActions, after: events, wasPrimary: wasPrimary)

        raft = actions.published
        if coordinator.hasPeers { writesLogItself = false }
        if !writesLogItself { logInbox += actions.logItems }

        output.messages += actions.messages
        if !actions.committed.isEmpty { applyInbox.append(.entries(actions.committed)) }
        for read in actions.reads { applyInbox.append(.read(context: read.context, index: read.index)) }

        output.dropped += actions.dropped
        output.refused += actions.refusedReads
        output.internalProposals += actions.ownProposals
        requestsOfReplica += UInt64(actions.ownProposals.count)

        for note in actions.notes { take(note) }
        end = actions.end ?? end
    }

    private var replicaView: ReplicaView {
        var view = ReplicaView()
        view.isStopping = isStopping
        view.isCorrupt = isCorrupt
        view.isDiskFull = isDiskFull
        view.diskCapacityBytes = persister.capacityBytes
        view.logBusySince = logBusySince ?? 0
        view.refusedGrowth = refusedGrowth
        return view
    }

    private func take(_ note: ReplicaNote) {
        switch note {
        case .refusedMessage(let fault): if fault.isContradiction { output.faults.append(fault) }
        case .contradicted(let reason): contradiction = reason
        default: break
        }
    }
}
