import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// Runs `ApplyTurn`, as `ApplyThread` does in production.
extension MemberDriver {
    /// Applies up to `itemsMax` items of the inbox.
    func applyTurn(_ itemsMax: Int) throws(StoreError) {
        let items = withBug(applyInbox.prefix(itemsMax))
        applyInbox.removeFirst(items.count)

        try applier.step(items.map { altered($0) }, now: now, view: applyInputs, into: &applyActions)
        published = applyActions.published ?? published
        replicaInbox += withBug(applied: applyActions.replicaEvents)
        if options.rests, !applyActions.wakesReplica { silentEvents += applyActions.replicaEvents.count }

        try passOn(items)
        output.readable += applyActions.readable
        maintainStore()
    }

    private var applyInputs: ApplyInputs {
        var view = ApplyInputs()
        view.isAwaited = raft.awaitsApplied
        view.isFollower = !raft.isLeader
        view.isDiskFull = isDiskFull
        view.refusedGrowth = refusedGrowth
        return view
    }

    /// Outputs each entry with its response. Reads the rows that a response lacks, as a client's event loop does in
    /// production.
    private func passOn(_ items: [ApplyItem]) throws(StoreError) {
        let entries = items.flatMap(\.entries)
        invariant(entries.count == applyActions.answers.count, "an entry without a response")

        for (entry, response) in zip(entries, applyActions.answers) {
            let outcome = try response.outcome.complete { () throws(StoreError) in try core.store.makeReader() }
            let result = Applied(requestID: response.requestID, outcome: outcome)
            output.applied.append(AppliedEntry(entry: entry, result: result))
        }
    }

    private func maintainStore() {
        let upkeep = withBug(applier.maintainStore(now: now, view: applyInputs))
        liveBytes = upkeep.countedBytes
        hasMoreToSweep = upkeep.hasMore

        for alarm in upkeep.alarms { propose(alarm) }
        if upkeep.wantsCommit { persister.hasten() }
        if upkeep.mustHashCompactions { mustHashCompactions = true }
    }

    // MARK: Faults

    /// Replaces the payload of the first entry for which `alter` returns a replacement.
    private func altered(_ item: ApplyItem) -> ApplyItem {
        guard let alter, case .entries(var entries) = item else { return item }
        for (position, entry) in entries.enumerated() {
            guard let payload = alter(entry) else { continue }
            entries[position].payload = payload
            output.alteredAt = entry.index
            self.alter = nil
            break
        }
        return .entries(entries)
    }
}

/// State that the event loops need.
extension MemberDriver {
    /// True if this member refuses its clients, because of an alarm CORRUPT or a contradiction.
    var isCorrupt: Bool { (published.isCorrupt && bug != .serveCorrupt) || raft.refusesClients }

    var isDiskFull: Bool { isLogFull || persister.isFull }

    /// True if the alarm NOSPACE can be cleared.
    var hasRoom: Bool {
        options.quota.hasRoom(liveBytes: core.store.numbers().liveBytes, refusedGrowth: refusedGrowth)
    }

    /// The bytes that a request adds to the store.
    static func growth(_ payload: Bytes) -> Int {
        payload.withUnsafeBytes { bytes in
            guard let request = try? InternalRaftRequestView(decoding: bytes) else { return 0 }
            switch request.body {
            case .put(let bytes): return (try? PutRequestView(decoding: bytes)).map { SpaceQuota.cost($0) } ?? 0
            case .txn(let bytes): return (try? TxnRequestView(decoding: bytes)).map { SpaceQuota.cost($0) } ?? 0
            case .leaseGrant: return SpaceQuota.leaseCostBytes
            default: return 0
            }
        }
    }

    /// The hashes of this member's state, for its probes of others.
    var ownMarks: Bytes {
        ProbeReport.running(MemberHashes(core.stateMachine.hashes.marks, of: core.stateMachine)).encoded
    }

    /// Compares this member's state with the hashes that another member has sent.
    func hear(_ marks: Bytes, from member: MemberID) {
        let findings = comparison.hear(marks, from: member, at: core.stateMachine, isLeader: isLeader, now: now)
        output.accused += findings.accused
        for alarm in findings.alarms { propose(alarm) }
    }

    /// Tells the replica how far the sender of a probe has applied, as `PeerSide` does.
    func hearProgress(_ report: Bytes, from member: MemberID) {
        guard case .running(let hashes, _) = ProbeReport(decoding: report) else { return }
        replicaInbox.append(.peerApplied(member, through: hashes.appliedIndex))
        silentEvents += 1
    }

    /// Compares the hashes of compactions, as `StoredHashCheck` does on a leader.
    ///
    /// - Parameter store: returns the store of a member; nil if the member is unreachable.
    func compareCompactions(store: (MemberID) -> Store?) {
        let state = core.stateMachine.published.withLock { $0 }
        var marks: [MemberID: [StateHashMark]] = [:]
        for member in state.members { marks[member.id] = store(member.id).map(CompactionComparison.marks) ?? [] }

        for suspect in compactionComparison.suspects(among: marks, state: state) {
            output.accused.append(suspect)
            propose(AlarmProposal(.raise, Alarm(member: suspect.member, kind: .corrupt)))
        }
    }

    private func propose(_ alarm: AlarmProposal) {
        nextInternalID += 1
        let payload = InternalRaftRequest.encode(
            id: nextInternalID, fieldNumber: InternalRaftRequest.FieldNumber.alarm, body: alarm.body)
        let proposal = Proposal(id: nextInternalID, payload: payload)

        output.internalProposals.append(proposal)
        replicaInbox.append(.propose(proposal))
    }
}

extension ApplyItem {
    fileprivate var entries: [Entry] { if case .entries(let entries) = self { entries } else { [] } }
}
