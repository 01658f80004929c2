import MartletMVCC
package import MartletPrimitives
package import MartletRaftCore
package import MartletStateMachine
import Synchronization

/// State of other threads that `ApplyTurn` needs, read once per turn.
package struct ApplyInputs: Sendable {
    /// True if the replica must hear of each applied entry at once; see `RaftView.awaitsApplied`.
    package var isAwaited = false
    /// This member does not lead. It may be far behind the others without knowing it.
    package var isFollower = false
    /// The disk of the log or of the store is full.
    package var isDiskFull = false
    /// Bytes by which the last write that exceeded the quota would have grown the store.
    package var refusedGrowth = 0

    package init() {}
}

/// The state that the apply thread publishes to all threads. All properties belong to the same applied index.
package struct AppliedView: Equatable, Sendable {
    package var appliedIndex: LogIndex
    /// An alarm for some member's quota is active: no member accepts writes that grow the store.
    package var hasNoSpaceAlarm: Bool
    /// This member's own alarm for its quota is active.
    package var hasQuotaAlarm: Bool
    /// This member's own alarm for its disk is active.
    package var hasDiskAlarm: Bool
    /// An alarm CORRUPT names this member: it refuses its clients.
    package var isCorrupt: Bool
    /// This member has no vote yet.
    package var isLearner: Bool
    /// This member raises no alarm about space.
    package var isStoreOnly: Bool

    package init(_ stateMachine: StateMachine) {
        let state = stateMachine.published.withLock { $0 }
        let member = stateMachine.identity.memberID

        appliedIndex = stateMachine.store.appliedIndex
        hasNoSpaceAlarm = state.alarms.contains { $0.kind == .noSpace }
        hasQuotaAlarm = state.alarms.contains(Alarm(member: member, kind: .noSpace))
        hasDiskAlarm = state.alarms.contains(Alarm(member: member, kind: .diskFull))
        isCorrupt = state.isCorrupt(member)
        isLearner = state.members.first { $0.id == member }?.isLearner == true
        isStoreOnly = state.table.storeOnly.contains(member)
    }
}

/// The results of `ApplyTurn.step`. The owner executes them in the order of the properties, so that a client gets its
/// response only after the state that it depends on is published. The value is reused from turn to turn.
package struct ApplyActions {
    /// To be published first; nil when nothing was applied.
    package var published: AppliedView?
    /// Events for the replica, in order.
    package var replicaEvents: [ReplicaEvent] = []
    /// False when the events can wait until the replica wakes for another reason.
    package var wakesReplica = false
    /// Membership changes that took effect. The owner updates the peer connections to match.
    package var membershipChanges: [ConfigurationChange] = []
    /// One result for each entry, in order.
    package var answers: [Applied] = []
    /// Contexts of linearizable reads whose index is applied.
    package var readable: [UInt64] = []

    package init() {}

    /// Forgets the results of the last turn and keeps the memory.
    package mutating func removeAll() {
        published = nil
        replicaEvents.removeAll(keepingCapacity: true)
        wakesReplica = false
        if !membershipChanges.isEmpty { membershipChanges = [] }
        answers.removeAll(keepingCapacity: true)
        readable.removeAll(keepingCapacity: true)
    }
}

/// The results of `ApplyTurn.maintainStore`.
package struct ApplyUpkeep {
    /// The longest time between two turns. The backend thread also wakes the apply thread after each commit.
    private static let tickNanoseconds: UInt64 = 1_000_000_000

    /// The bytes that count against the quota, including the history of keys. The owner publishes this number.
    package var liveBytes = 0
    /// The part of `liveBytes` that decides whether a write is admitted, to be published. See `SpaceAlarms`.
    package var countedBytes = 0
    /// Alarms to raise or to clear through the log.
    package var alarms: [AlarmProposal] = []
    /// The backend thread must be woken, because a commit is due or a sweep has finished.
    package var wakesStore = false
    /// The next commit must not be put off: it lets a compaction free space.
    package var wantsCommit = false
    /// `StoreReader.hashCompactions` must run on another thread, which then sends `ApplyItem.compactionsHashed`.
    package var mustHashCompactions = false
    /// Everything that compactions up to this revision removed is gone from memory.
    package var sweptRevision: Int64?
    /// The number of versions that a step of a sweep has removed; nil without a step.
    package var sweptVersions: Int?
    /// The time until the next step of a paused sweep.
    package var sweepPauseNanoseconds: UInt64?
    /// There is more to sweep: the next turn may follow at once.
    package var hasMore = false

    /// The time that the owner may sleep without an item, unless `hasMore` is set.
    package var patienceNanoseconds: UInt64 {
        min(sweepPauseNanoseconds ?? .max, Self.tickNanoseconds)
    }
}
