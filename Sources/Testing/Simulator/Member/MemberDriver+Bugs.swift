import MartletAuth
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// The memory that planted bugs need within one process.
struct BugState {
    /// Batches that are reported as durable, and written with a later turn.
    var unwritten: [LogItem] = []
    /// The proposals that the replica has received, by ID.
    var proposals: [UInt64: Proposal] = [:]
    /// The users and roles without their newest change.
    var authorizer: Authorizer?
    /// The last time at which the member was not a candidate.
    var candidateSince: UInt64 = 0
    /// The last index in the synced part of the log's file.
    var syncedIndex = LogIndex.zero
}

/// Plants bugs from outside, by changing what goes into production's turns and what comes out of them. Without a bug,
/// each function passes its argument on unchanged.
extension MemberDriver {
    // MARK: Replica

    func withBug(_ view: ReplicaView) -> ReplicaView {
        var view = view
        if bug == .keepLeadership {
            view.isStopping = false
            view.logBusySince = 0
        }
        return view
    }

    func withBug(_ actions: ReplicaActions, after events: [ReplicaEvent], wasPrimary: Bool) -> ReplicaActions {
        guard let bug else { return actions }

        var actions = actions
        let batches = actions.logItems.compactMap(\.batch)
        let electionTimeout = 10 * Self.tickNanoseconds

        switch bug {
        case .applyUncommitted: actions.committed += batches.flatMap(\.entries)
        case .voteBeforeSync:
            actions.messages += batches.flatMap(\.messagesAfterAppend).filter { $0.type == .voteResponse }
        case .readWithoutQuorum: actions.published.servesReadsLocally = actions.published.isLeader
        case .staleRead: actions.published.servesReadsLocally = !actions.published.isLeader
        case .shortLease where isPrimary && !wasPrimary:
            core.lessor.demote()
            core.lessor.promote(now: now - 4 * electionTimeout, extend: 0)
        case .keepRefused:
            for case .propose(let proposal) in events { bugState.proposals[proposal.id] = proposal }
            for (id, error) in actions.dropped where error == .noLeader {
                if let proposal = bugState.proposals[id] { propose(proposal) }
            }
        case .yieldToEqual:
            let isLate = logBusySince.map { now > $0 + electionTimeout } ?? false
            if isLate, actions.published.isLeader, events.isEmpty { deliver(.abdicate) }
        case .hastyElections:
            if core.replica.role != .candidate { bugState.candidateSince = now }
            if now > bugState.candidateSince + electionTimeout { core.replica.campaign() }
        case .storeAhead: core.store.limitPersistence(through: core.replica.commit)
        case .storeOverwritten:
            let fileEnd = max(bugState.syncedIndex, core.replica.inspect { $0.durableIndex })
            core.store.limitPersistence(through: min(core.replica.commit, fileEnd))
        case .countReceived, .dropReports: actions.messages = actions.messages.map { withBug(report: $0) }
        case .changeAhead:
            let next = core.store.appliedIndex.advanced(by: 1)
            let unsynced = logInbox.compactMap(\.batch).flatMap(\.entries).last { $0.index == next }
            if let unsynced, unsynced.kind.changesConfiguration, next <= core.replica.commit {
                actions.committed.append(unsynced)
            }
        default: break
        }
        return actions
    }

    private func withBug(report message: Message) -> Message {
        guard message.type == .heartbeatResponse, message.receivedEntry != .zero else { return message }

        var message = message
        if bug == .countReceived { message.type = .appendResponse } else { message.receivedEntry = .zero }
        return message
    }

    /// Limits the applied index that the replica learns to its commit index. Two planted bugs apply uncommitted
    /// entries, for which the replica would stop the process.
    func withheld(_ event: ReplicaEvent) -> ReplicaEvent {
        guard bug == .applyUncommitted || bug == .commitByCount, case .applied(let index) = event else { return event }
        return .applied(through: min(index, core.replica.commit))
    }

    /// The planted bug `commit-by-count`: a leader applies every entry that a quorum has, whatever its term.
    func applyWhatQuorumHas() throws(WALError) {
        let replica = core.replica
        guard replica.isLeader else { return }

        let voters = replica.configuration.voters
        let matches = replica.progress.filter { voters.contains($0.member) }.map(\.progress.match).sorted()
        let index = matches[(matches.count - 1) / 2]
        let applied = core.store.appliedIndex
        guard index > applied else { return }

        let read = LogRead(from: applied.advanced(by: 1), to: index.advanced(by: 1), bytesMax: 1 << 20)
        if case .logEntries(let entries) = try core.logWriter.prepare(read).run() {
            applyInbox.append(.entries(entries))
        }
    }

    // MARK: Log

    /// Writes the items to the log. The bug `skip-fsync` reports them as durable one turn before it writes them, and
    /// `forget-vote` never writes batches that have only a term and a vote.
    func writeWithBug(_ items: [LogItem]) throws(WALError) {
        let batches = items.compactMap(\.batch)
        let dropsVote = bug == .forgetVote && batches.allSatisfy { $0.entries.isEmpty && $0.hardState != nil }
        let postponesWrite = bug == .skipSync || (dropsVote && !appender.isBehind)
        guard postponesWrite else {
            return try appender.write(items, into: &logActions)
        }

        try appender.write(bugState.unwritten + items.filter { $0.batch == nil }, into: &logActions)
        bugState.unwritten = dropsVote ? [] : batches.map { .append($0) }
        logActions.events = batches.suffix(1).map { .appendDurable(through: $0.number) }
        logActions.messages = batches.flatMap(\.messagesAfterAppend)
    }

    // MARK: Apply

    func withBug(_ items: ArraySlice<ApplyItem>) -> [ApplyItem] {
        var last = core.store.appliedIndex
        return items.map { item in
            switch (item, bug) {
            case (.read(let context, _), .readBeforeApply): return .read(context: context, index: .zero)
            case (.entries(let entries), .applyUncommitted), (.entries(let entries), .commitByCount):
                // These bugs deliver entries twice.
                let new = entries.filter { $0.index > last }
                last = new.last?.index ?? last
                return .entries(new)
            default: return item
            }
        }
    }

    /// - Parameter events: the last one reports the applied index.
    func withBug(applied events: [ReplicaEvent]) -> [ReplicaEvent] {
        bug == .lateChange ? Array(events.suffix(1)) + events.dropLast() : events
    }

    func withBug(_ upkeep: ApplyUpkeep) -> ApplyUpkeep {
        var upkeep = upkeep
        if bug == .forgetHashes { upkeep.mustHashCompactions = false }
        if bug == .keepNoSpace { upkeep.alarms.removeAll { $0.action == .clear && $0.alarm.kind == .noSpace } }
        return upkeep
    }

    // MARK: Event loop

    /// Checks the permission for a read.
    func checkReadWithBug(
        _ caller: Caller, key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer
    ) throws(RequestError) {
        guard bug == .stalePermissions else {
            _ = try permissions.checkRead(caller, key: key, end: end)
            return
        }

        let table = permissions.table()
        var authorizer = bugState.authorizer ?? Authorizer(table)
        if table.revision != authorizer.table.revision + 1 { authorizer.adopt(table) }
        bugState.authorizer = authorizer

        do throws(AuthError) { try authorizer.checkRead(caller, key: key, end: end) } catch { throw .auth(error) }
    }
}

extension LogItem {
    var batch: AppendBatch? { if case .append(let batch) = self { batch } else { nil } }
}
