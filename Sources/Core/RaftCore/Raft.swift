// RaftCore: the consensus algorithm, pure. Entry file.
//
// Purpose: `Raft` is one member's state machine of the Raft protocol: elections with pre-vote and check-quorum,
// replication, membership changes (simple and joint), leadership transfer and linearizable reads. It does no I/O, reads
// no clock, and draws randomness only from the generator passed in. Time is `tick()`; the network is `step(_:)` in and
// `Ready.messages` out; the disk is `Ready.appends` out and `appendDurable(through:)` in.
//
// Owner: one thread (the replica's). A `Raft` is neither copied nor shared.
//
// Invariants (checked by `checkInvariants()` and, where cheap, at each step):
//   compacted <= applied <= applying <= min(commit, appended), durable <= appended <= last, commit <= last;
//   term, commit and applied never go back; entries at or before commit never change; a leader only appends;
//   every entry after applied or durable is in memory.
//
// Sources: D. Ongaro and J. Ousterhout, "In Search of an Understandable Consensus Algorithm (Extended Version)", 2014
// ("the paper"); D. Ongaro, "Consensus: Bridging Theory and Practice", 2014 ("the thesis").
// docs/internals/raft.md lists the departures from the paper, and argues that they are safe.

package import MartletPrimitives

/// One member's Raft state machine. Every call is synchronous and touches only memory. Check `hasReady` after each
/// call. The entry points are in these files:
///
/// - `Raft+Ready`: `hasReady`, `ready()`, `appendDurable(through:)`, `applied(through:)`, `evict(through:)`,
///   `compactLog(through:)`
/// - `Raft+Ahead`: `storableIndex`
/// - `Raft+Step`: `tick()`, `step(_:)`
/// - `Raft+Proposal`: `propose(_:)`, `proposeConfigurationChange(_:kind:payload:)`
/// - `Raft+Membership`: `applyConfigurationChange(_:)`
/// - `Raft+ReadIndex`: `readIndex(context:)`
/// - `Raft+Election`: `campaign()`, `forgetLeader()`
/// - `Raft+Recovery`: `beginRecovery(number:wasEmpty:)`, `abandonRecovery()`
/// - `Raft+Transfer`: `transferLeadership(to:)`
/// - `Raft+Abdication`: `abdicate()`, `advanceElectionTimer(by:)`
/// - `Raft+Replication`: `reportUnreachable(_:)`, `reportSnapshot(to:succeeded:)`, `retryReplication()`
package struct Raft: ~Copyable {
    package private(set) var configuration: RaftConfiguration

    // Persistent on all members (written through `Ready.hardState`).
    package internal(set) var term: Term
    /// The member that this one voted for in `term`, or `.none`.
    package internal(set) var vote: MemberID
    var log: RaftLog
    /// Distinguishes clusters that were bootstrapped separately with the same members; 0 until the caller knows it.
    /// Messages of another bootstrap are refused.
    package var bootstrap: UInt64 = 0

    // Volatile on all members.
    package internal(set) var role: Role = .follower
    /// The leader of `term` as far as known, or `.none`.
    package internal(set) var leader: MemberID = .none
    var tracker: ProgressTracker
    var random: PRNG
    /// The step by which the next campaign raises the term: `RaftConfiguration.firstTermStep`, then 1.
    var termStep: UInt64
    var electionElapsedTicks = 0
    var heartbeatElapsedTicks = 0
    /// In `electionTicks ..< 2 * electionTicks`; drawn again at each change of role or term.
    var randomizedElectionTicks = 0
    /// The ticks that the other members' disks still get for their votes. See `waitForVotes()`.
    var votePatienceTicks = 0
    /// The members whose votes for this one are durable in `term`, while the election is open.
    var electors: [MemberID] = []
    /// The number of this member's recovery; 0 unless it has lost its log.
    var recovery: UInt64 = 0
    /// Makes the payload of the fence for a member that recovers.
    package var fencePayload: (MemberID) -> Bytes = { _ in Bytes() }
    /// True if this member has applied a pair record of the present two voters: an entry that a leader appends only
    /// while `isPair` is true. See `vouches`.
    package var isPairSettled = false
    /// True once this process has known a leader, and an entry that this leader has committed. See `provesNewestState`.
    var wasInStep = false
    /// True if this member recovers on a disk that was empty.
    var wasEmpty = false
    /// This member votes for no candidate whose log ends before this entry, and does not campaign if its own log does.
    package var candidateLastMin = EntryID.zero
    /// The voters that should lead only if no other can. That changes when they campaign, and not who can win.
    package var reserves: [MemberID] = []
    /// The ticks for which a reserve that has handed over does not campaign, unless it hears a leader. Its successor's
    /// disk may need several election timeouts for the vote.
    var handOverPatienceTicks: Int = 0
    /// Set by the owner while only durable entries may be applied, whatever `unsyncedBytesMax` allows.
    package var waitsForDisk = false
    /// The appends with new entries since this follower's last report, or since its disk was last idle.
    var unreportedAppends = 0

    // Volatile on leaders.
    /// The member to which leadership is being transferred, or `.none`.
    package internal(set) var transferTarget: MemberID = .none
    /// The ticks since the transfer or the abdication began.
    var transferElapsedTicks = 0
    /// This leader steps down when the transfer fails.
    var isAbdicating = false
    /// The last membership change in the log is at or before this index. No other one is proposed until it is applied.
    var pendingChangeIndex: LogIndex = .zero
    /// Payload bytes after `commit`.
    var uncommittedBytes = 0
    /// Set by the owner while too many committed entries are not applied. A leader then refuses proposals.
    package var isApplyBehind = false
    var reads = ReadQueue()
    /// Followers may lack entries or a commit index. `ready()` sends them, so that all proposals of one batch share one
    /// message.
    var owesAppends = false

    // Output that waits for `ready()`, and the state that earlier Readys reported.
    var outbox: [Message] = []
    var outboxAfterAppend: [Message] = []
    var readStates: [ReadState] = []
    var abortedReads: [UInt64] = []
    var lastReadyNumber: UInt64 = 0
    var emittedHardState: HardState
    var emittedSoftState: SoftState
    /// The hard state known to be on disk; lags behind `emittedHardState`.
    var durableHardState: HardState

    /// Restores a member from its state on disk.
    ///
    /// - Parameters:
    ///   - restored: hard state, membership and log. An empty value makes a member that waits for a leader.
    ///   - storage: reads of log entries that are durable but not in memory, and of the snapshot.
    ///   - random: decides election timeouts, nothing else.
    package init(
        configuration: RaftConfiguration, restored: RestoredState, storage: any LogStorage = EmptyLogStorage(),
        random: PRNG
    ) {
        configuration.validate()

        self.configuration = configuration
        self.random = random
        termStep = configuration.firstTermStep
        term = restored.hardState.term
        vote = restored.hardState.vote
        log = RaftLog(restored: restored, storage: storage)

        tracker = ProgressTracker(
            inflightMessagesMax: configuration.inflightMessagesMax, inflightBytesMax: configuration.inflightBytesMax)
        invariant(restored.configurationState.isConsistent, "restored membership is inconsistent")
        tracker.restore(restored.configurationState, lastIndex: log.lastIndex)

        emittedHardState = HardState(term: term, vote: vote, commit: log.commit)
        durableHardState = emittedHardState

        // A torn write may have kept an entry of a new term and lost the hard state behind it. This member has not
        // voted in that term: a vote is synced before it is sent. The next Ready writes the term.
        if log.last.term > term {
            term = log.last.term
            vote = .none
        }

        emittedSoftState = SoftState(leader: .none, role: .follower)
        resetElectionTimer()
    }

    package var id: MemberID { configuration.id }
    /// The last index known to be committed.
    package var commit: LogIndex { log.commit }
    /// The last index reported through `applied(through:)`.
    package var applied: LogIndex { log.applied }
    /// The first index that is not compacted.
    package var firstIndex: LogIndex { log.firstIndex }
    package var lastIndex: LogIndex { log.lastIndex }
    package var last: EntryID { log.last }
    /// The last index reported durable.
    package var durableIndex: LogIndex { log.durable }
    /// Entry bytes held in memory; `evict(through:)` frees them.
    package var memoryBytes: Int { log.memory.bytes }
    /// The membership as of the last applied change.
    package var configurationState: ConfigurationState { tracker.configuration.state }
    /// The progress of every member, in order of identity; meaningful on a leader.
    package var progress: [(member: MemberID, progress: Progress)] { tracker.listing }
    /// The last entry that a member is known to have; meaningful on a leader.
    package func match(of member: MemberID) -> LogIndex { tracker.progress[member]?.match ?? .zero }
    /// Returns whether both `other` and this member's bootstrap are known, and differ.
    package func isOtherBootstrap(_ other: UInt64) -> Bool { other != bootstrap && other != 0 && bootstrap != 0 }
    /// True on a voter of the current configuration (either half).
    package var isVoter: Bool { tracker.configuration.voters.contains(id) }
    /// Returns whether a voter or learner of the current configuration has this identity.
    package func isMember(_ id: MemberID) -> Bool { tracker.progress.position(of: id) != nil }
    package var isLearner: Bool { tracker.progress[id]?.isLearner ?? false }
}

/// The state on the disk of a member that restarts.
package struct RestoredState: Sendable {
    /// Its `commit` may lag behind `applied`. Raft uses the greater of the two.
    package var hardState: HardState
    /// The membership as of `applied`.
    package var configurationState: ConfigurationState
    /// The entry before the log's start: the last entry of a snapshot, or the last compacted entry; zero for a log that
    /// begins at index 1. Its term is known though the entry is gone.
    package var compacted: EntryID
    /// The last index the state machine has applied; at least `compacted.index`.
    package var applied: LogIndex
    /// The end of the log, to be held in memory: contiguous, and nothing after `applied` may be missing. Entries
    /// between `compacted` and the first of these are read from `LogStorage` when needed; it must know the term of the
    /// last of them now.
    package var entries: [Entry]
    /// The index of the last pair record in `entries`, or zero. See `Raft.isPairSettled`.
    package var lastPairRecord: LogIndex = .zero

    package init(
        hardState: HardState = HardState(), configurationState: ConfigurationState = ConfigurationState(),
        compacted: EntryID = .zero, applied: LogIndex = .zero, entries: [Entry] = []
    ) {
        self.hardState = hardState
        self.configurationState = configurationState
        self.compacted = compacted
        self.applied = applied
        self.entries = entries
    }
}
