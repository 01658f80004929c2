// The coordinator between clients, peers, the log and the state machine: it owns the Raft core and turns events into
// actions, without doing any I/O itself.
//
// Owner: the replica thread in production, the simulator's loop in tests. Synchronous and deterministic: the same
// events give the same actions.
//
// Invariants:
// - The caller executes the actions of successive `collect` calls in order.
// - Entries reach `committed` once each, in log order, and only when a quorum has synced them.
// - While there is no leader, proposals and reads wait within limits instead of being refused.
// - A proposal that a leader or the network has lost is submitted again, and none is applied twice.
// - At most one `LogRead` is outstanding.

package import MartletPrimitives
package import MartletRaftCore
import MartletStateMachine

/// One member's coordinator: see the head of this file for owner and invariants.
package final class Replica {
    let options: ReplicaOptions
    var raft: Raft
    let history: LogHistory
    /// Ticks since the process started.
    var tick: UInt64 = 0

    /// Proposals of this round, handed to Raft together so that they share one append.
    var proposals: [Proposal] = []
    var held = HeldProposals()
    var submitted = SubmittedProposals()
    /// Membership changes in this leader's log that are not committed.
    var submittedChanges: [(id: UInt64, index: LogIndex, term: Term)] = []
    /// The greatest term of the committed entries that were searched for submitted proposals.
    var committedTerm = Term.zero
    var taken = TakenProposals()
    /// Messages of the replica itself, for the next `collect`.
    var outbox: [Message] = []
    var reads: WaitingReads
    var dropped: [(id: UInt64, error: ProposalError)] = []
    var refusedReads: [UInt64] = []
    /// Errors of received messages, to be logged. Only the first ones are kept.
    var faults: [RaftError] = []
    var nonces: PeerNonces
    /// The last member that was asked for an echo, and when.
    var echoRequest: (member: MemberID, tick: UInt64)?

    /// A hard state with a new commit index only. It is written with the next append.
    var waitingHardState: HardState?
    /// The last entry that was given to the state machine.
    var handedOut: LogIndex
    /// The last entry that the state machine has reported applied.
    var applied: LogIndex
    var backlog = ApplyBacklog() {
        didSet { raft.isApplyBehind = backlog.bytes > options.unappliedBytesMax }
    }
    /// The last entry that the store has persisted.
    var persisted: LogIndex
    /// The last entry that the log's owner was allowed to drop.
    var cut: LogIndex
    /// The first entry on disk.
    var logStart: LogIndex
    /// A new leader has all committed state once it has applied this index.
    var readyIndex: LogIndex?
    /// True if this member is the only voter. Updated whenever the configuration changes.
    package private(set) var isSoleVoter = false
    /// True if another member, voter or learner, is in the configuration and waits for this member's messages.
    package private(set) var hasPeers = false
    /// Set when this member should lead as soon as it is the only voter.
    var campaignsWhenSole = false
    /// The members that have served clients, according to this member's state.
    var started: [MemberID] = []
    /// The members that this one knows before its first snapshot.
    var firstMembers: [MemberID] = []
    /// True if this process has begun a recovery or was told to accept a loss. `loss(provenBy:)` then reports nothing.
    var knowsOfLoss = false
    var acceptance: LossAcceptance?
    /// The fence of each member's last recovery, or the floor of its last move, in the store or in the log.
    var fences: [MemberID: EntryID] = [:]

    /// - Parameters:
    ///   - restored: everything after `restored.applied` is in `entries`.
    ///   - terms: the first entry of each run of equal terms, from `restored.compacted` to `restored.applied` at least;
    ///     ascending.
    ///   - random: decides election timeouts.
    package init(
        configuration: RaftConfiguration, restored: RestoredState, terms: [EntryID], options: ReplicaOptions,
        random: PRNG
    ) {
        self.options = options
        let choice = SnapshotChoice(missedBytesMin: options.missedBytesMin, electionTicks: configuration.electionTicks)
        let history = LogHistory(terms: terms, readBytesMax: options.logReadBytesMax, choice: choice)
        self.history = history

        var restored = restored
        for entry in restored.entries {
            if case .pair? = LogRecord(entry) { restored.lastPairRecord = entry.index }
        }

        var configuration = configuration
        configuration.unsyncedBytesMax = options.unsyncedBytesMax
        raft = Raft(configuration: configuration, restored: restored, storage: history, random: random)
        // Only `ReplicaTurn` ends this wait, because it also keeps the store behind the log.
        raft.waitsForDisk = true

        nonces = PeerNonces(own: options.nonce, electionTicks: configuration.electionTicks)
        reads = WaitingReads(firstNumber: options.firstContext)

        applied = raft.applied
        handedOut = applied
        persisted = applied
        cut = applied
        logStart = raft.firstIndex

        raft.fencePayload = { LogRecord.fence($0).payload }
        configurationChanged()
        offerSnapshot()
    }

    // MARK: State

    package var id: MemberID { raft.id }
    package var term: Term { raft.term }
    /// The last index known to be committed.
    package var commit: LogIndex { raft.commit }
    /// The last entry known to be committed. Its term is known: it is in memory, or was applied last.
    package var committed: EntryID { EntryID(term: raft.logTerm(at: raft.commit) ?? .zero, index: raft.commit) }
    package var lastIndex: LogIndex { raft.lastIndex }
    package var isLeader: Bool { raft.role == .leader }
    package var role: Role { raft.role }
    /// The known leader, or `.none`.
    package var leader: MemberID { raft.leader }
    /// The member to which a leader is handing leadership over, or `.none`.
    package var transferTarget: MemberID { raft.transferTarget }
    /// The configuration as of the last applied change.
    package var configuration: ConfigurationState { raft.configurationState }
    /// A leader's knowledge of every member, itself included, in order of identity; meaningful on a leader only.
    package var progress: [(member: MemberID, progress: Progress)] { raft.progress }

    /// True when this member is the only voter and leads. Without learners (`hasPeers`), its published state is the
    /// newest, and linearizable reads need no read index. A learner could have applied more.
    package var isSoleVoterLeader: Bool { isSoleVoter && raft.role == .leader }

    /// True on a leader that has applied everything from before its term. Only then does it count down leases and do
    /// other periodic work. Before that, the renewal of a lease may not be applied yet.
    package var isReadyLeader: Bool { raft.role == .leader && readyIndex.map { applied >= $0 } == true }

    /// Set when the leader has proved that its log and this member's cannot both be right. This member must stop, and
    /// must not be started again with its data.
    package internal(set) var contradiction: RaftError?

    /// True while this member neither votes nor counts, because it has lost its log.
    package var isRecovering: Bool { raft.isRecovering }

    /// The members whose responses this leader does not count, because they are recovering. Valid only on a leader.
    package var recoveringMembers: [MemberID] { progress.filter { !$0.progress.counts(commit: commit) }.map(\.member) }

    /// True if this member has at most the bootstrap state, and has no evidence that it ever had more.
    var isEmpty: Bool {
        raft.lastIndex <= Bootstrap.position.index && !started.contains(id) && !knowsOfLoss
    }

    /// A leader has echoed this process's nonce within the last election timeout.
    package var hasConfirmedLeader: Bool { nonces.hasLeader(tick: tick) }

    /// Lets the simulator's checkers look at Raft itself: log, vote, progress.
    package func inspect<R, E: Error>(_ body: (borrowing Raft) throws(E) -> R) throws(E) -> R { try body(raft) }

    // MARK: Starting

    /// Starts the member. The only voter campaigns at once, also when it becomes the only voter by entries of the log
    /// that are still to be applied. Others wait for their election timeout.
    package func start() {
        campaignsWhenSole = true
    }

    /// Shortens the wait for the first election by `ticks`.
    package func advanceElectionTimer(ticks: Int) { raft.advanceElectionTimer(by: ticks) }

    /// Starts an election at once; a sole voter wins it without waiting for a timeout.
    package func campaign() { raft.campaign() }

    // MARK: Helpers

    /// Adds the fields that Raft does not set: the nonces, and the facts from which the receiver detects a lost disk.
    func stamp(_ message: inout Message) {
        nonces.stamp(&message)
        message.knowsReceiver = started.contains(message.to)
        if !fences.isEmpty { stampFence(&message) }
    }

    func configurationChanged() {
        let state = raft.configurationState
        isSoleVoter = state.voters == [raft.id] && !state.isJoint
        hasPeers =
            state.voters.contains { $0 != raft.id } || state.votersOutgoing.contains { $0 != raft.id }
            || state.learners.contains { $0 != raft.id }
    }

    var moment: SnapshotChoice.Moment { SnapshotChoice.Moment(tick: tick, commit: raft.commit) }

    /// Lets a leader notice that a member has returned.
    func noteResponse(_ message: Message) {
        let isResponse = message.type == .appendResponse || message.type == .heartbeatResponse
        guard isResponse, isLeader, message.term == raft.term, raft.isMember(message.from) else { return }

        let match: LogIndex = raft.match(of: message.from)
        let snapshot: LogIndex = history.offered?.index ?? .zero
        history.choice.hear(message.from, at: moment, match: match, snapshot: snapshot)
    }

    /// Tells Raft which snapshot it can offer. The image that is sent later may be newer.
    func offerSnapshot() {
        let index = min(persisted, raft.applied)
        guard index > .zero, let term = raft.logTerm(at: index) else { return }
        history.offered = SnapshotMetadata(configurationState: raft.configurationState, index: index, term: term)
    }
}
