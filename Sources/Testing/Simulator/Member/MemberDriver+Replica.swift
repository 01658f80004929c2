import MVCC
import MemberCore
import Primitives
import RaftCore
import WriteAheadLog

/// Runs `ReplicaTurn`, as `ReplicaThread` does in production.
extension MemberDriver {
    /// Hands up to `itemsMax` events to the replica. Without peers this turn writes the log too (`LogAccess`).
    func replicaTurn(_ itemsMax: Int) throws(WALError) {
        if !hasBegun {
            hasBegun = true
            coordinator.start()
        }
        let events = replicaInbox.prefix(itemsMax).map { withheld($0) }
        replicaInbox.removeFirst(events.count)
        silentEvents = 0
        step(events)
        while writesLogItself, try answersItself() { step(logActions.events) }
        if bug == .commitByCount { try applyWhatQuorumHas() }
    }

    private func step(_ events: [ReplicaEvent]) {
        coordinator.step(events, now: now, view: replicaView, into: &replicaActions)
        let actions = replicaActions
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
        view.logBusySince = logBusySince ?? 0
        view.refusedGrowth = refusedGrowth
        view.hasLeaderBoundStreams = hasLeaderBoundStreams
        return view
    }

    private func take(_ note: ReplicaNote) {
        switch note {
        case .refusedMessage(let fault): if fault.isContradiction { output.faults.append(fault) }
        case .contradicted(let reason): contradiction = reason
        default: break
        }
    }

    // MARK: Faults

    /// Limits the applied index that the replica learns to its commit index. Two planted bugs apply uncommitted
    /// entries, for which the replica would stop the process.
    private func withheld(_ event: ReplicaEvent) -> ReplicaEvent {
        guard bug == .applyUncommitted || bug == .commitByCount, case .applied(let index) = event else { return event }
        return .applied(through: min(index, core.replica.commit))
    }

    /// The planted bug `commit-by-count`: a leader applies every entry that a quorum has, whatever its term.
    private func applyWhatQuorumHas() throws(WALError) {
        let replica = core.replica
        guard replica.isLeader else { return }
        let voters = replica.configuration.voters
        let matches = replica.progress.filter { voters.contains($0.member) }.map(\.progress.match).sorted()
        let index = matches[(matches.count - 1) / 2]
        let applied = core.store.appliedIndex
        guard index > applied else { return }
        let read = LogRead(from: applied.advanced(by: 1), to: index.advanced(by: 1), bytesMax: 1 << 20)
        if case .logEntries(let entries) = try core.logWriter.read(read) { applyInbox.append(.entries(entries)) }
    }
}
