package import MartletPrimitives
package import MartletRaftCore

/// The state of other threads that `ReplicaTurn` needs, read once per turn.
package struct ReplicaView: Sendable {
    /// The process stops as soon as this member does not lead any more.
    package var isStopping = false
    /// An alarm CORRUPT names this member.
    package var isCorrupt = false
    /// The disk of the log or of the store is full.
    package var isDiskFull = false
    /// The store's live bytes at which the disk counts as full. See `StoreTurn.capacityBytes`.
    package var diskCapacityBytes = Int.max
    /// The time at which the log's thread began its current operation, in nanoseconds; 0 while it is idle.
    package var logBusySince: UInt64 = 0
    /// Bytes by which the last write that exceeded the quota would have grown the store.
    package var refusedGrowth = 0

    package init() {}
}

/// The state of Raft for all other threads, published after each turn.
package struct RaftView: Equatable, Sendable {
    package var term = Term.zero
    package var commitIndex = LogIndex.zero
    /// The term of the entry at `commitIndex`.
    package var commitTerm = Term.zero
    /// True if the leader echoes this process's nonce. A snapshot without the echo is then forged.
    package var hasConfirmedLeader = false
    package var lastIndex = LogIndex.zero
    /// `.none` while no leader is known.
    package var leader = MemberID.none
    /// The time at which the leader became unknown, in nanoseconds; 0 while a leader is known.
    package var leaderlessSince: UInt64 = 0
    package var isLeader = false
    /// This member leads alone and has applied everything from before its term: linearizable reads need no read index.
    package var servesReadsLocally = false
    /// True while leases are revoked in batches. The next batch follows when the last is applied, without waiting
    /// for a tick.
    package var isRevokingLeases = false
    /// The replica must hear of each applied entry at once: it revokes leases, or it leads and has yet to apply the
    /// entries from before its term.
    package var awaitsApplied = false
    /// The member's data contradicts the leader's. Clients are refused as under an alarm CORRUPT.
    package var refusesClients = false
    /// See `Replica.isRecovering` and `Replica.isEmpty`.
    package var isRecovering = false
    package var isEmpty = false
    /// True if the leader's entries reach no majority, although a majority responds; see `CommitMonitor`.
    package var isCommitStalled = false
    /// The same for the entries on the leader's own disk. The fault then lies with the others or the links.
    package var isReplicationStalled = false
    /// The time for which the state machine has hung at one entry; 0 unless `ApplyMonitor` counts that as a hang.
    package var applyStallNanoseconds: UInt64 = 0
    /// The number of committed entries that this member has received, and its disk has not synced.
    package var unsyncedEntries = 0
    /// See `Replica.isAcceptingLoss` and `Replica.longerMember`.
    package var isAcceptingLoss = false
    package var longerMember = MemberID.none

    package init() {}
}

/// An event for the operator's log. The server formats the message.
package enum ReplicaNote: Sendable {
    /// The leader or this member's role has changed.
    case roleChanged(SoftState, term: Term)
    /// The leader's heartbeats to this many members were late by more than one interval.
    case lateHeartbeats(members: Int, nanoseconds: UInt64)
    /// Leadership goes to another member because the process stops.
    case handsOverToStop(to: MemberID)
    /// Leadership goes to another member because this member's state is wrong.
    case handsOverCorrupt(to: MemberID)
    /// Leadership goes to a server, because this member is store-only.
    case handsOverToServer(to: MemberID)
    /// Leadership goes to a member with a faster disk, because the log's disk has stalled for `nanoseconds`.
    case abdicatesStalled(nanoseconds: UInt64)
    /// Leadership goes to a member that applies entries, because this one has applied none for `nanoseconds`.
    case abdicatesUnapplied(to: MemberID, nanoseconds: UInt64)
    /// The entries after this one reach no majority, although heartbeats do.
    case commitStalled(after: LogIndex)
    /// Another member sent an implausible or contradictory message.
    case refusedMessage(RaftError)
    /// The leader's log and this member's cannot both be right. `ReplicaActions.end` soon stops this member.
    case contradicted(RaftError)
    /// History is compacted ahead of schedule to free space.
    case compactsEarly(AutoCompactor.Compaction, HistorySpace)
}

/// The results of one turn of the replica. The owner executes them in the order of the properties, so that state is
/// published before any response that depends on it. The value is reused from turn to turn.
package struct ReplicaActions: Sendable {
    /// To be published for the other threads.
    package var published = RaftView()
    /// Set on a leader at each tick: the log index up to which each member's log is known to match this one's. Empty
    /// when this member ceases to lead.
    package var matchIndexes: [MemberID: LogIndex]?
    /// `Replica.recoveringMembers`, to be published whenever `matchIndexes` is set.
    package var recoveringMembers: [MemberID] = []
    /// Messages to send to other members at once. For a `.snapshot` message the owner sends an image of the backend at
    /// that index or a later one, with the image's own metadata. After success or failure, it reports
    /// `ReplicaEvent.snapshotSent`.
    package var messages: [Message] = []
    /// Entries for the state machine, in log order, each once.
    package var committed: [Entry] = []
    /// Work for the owner of the log, in order.
    package var logItems: [LogItem] = []
    /// Reads that may be served once their index is applied.
    package var reads: [ReadState] = []
    /// Reads that are refused because they waited too long for a leader, or because the queue is full.
    package var refusedReads: [UInt64] = []
    /// Proposals that are not in the log, with the reason.
    package var dropped: [(id: UInt64, error: ProposalError)] = []
    package var notes: [ReplicaNote] = []
    /// If this is set, the member must stop now for this reason.
    package var end: RaftError?

    /// Proposals that the member made itself. They are already submitted, and are listed for the simulator to track.
    package var ownProposals: [Proposal] = []

    package init() {}

    /// Forgets the results of the last turn and keeps the memory.
    package mutating func removeAll() {
        matchIndexes = nil
        recoveringMembers = []
        messages.removeAll(keepingCapacity: true)
        // The apply thread still holds the old array, so its memory cannot be reused.
        committed = []
        logItems.removeAll(keepingCapacity: true)
        reads.removeAll(keepingCapacity: true)
        refusedReads.removeAll(keepingCapacity: true)
        dropped.removeAll(keepingCapacity: true)
        notes.removeAll(keepingCapacity: true)
        end = nil
        ownProposals.removeAll(keepingCapacity: true)
    }
}
