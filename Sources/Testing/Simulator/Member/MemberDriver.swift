import MartletLeasing
package import MartletMVCC
package import MartletMemberCore
package import MartletPrimitives
package import MartletRaftCore
package import MartletStateMachine
package import MartletWriteAheadLog

/// The owners inside a member, each of which takes turns.
package enum MemberTurn: Int, CaseIterable, Sendable {
    case replica, tick, log, idleLog, apply, idleApply, store, maintenance, watch
}

/// An error that stops a member. In production it ends the process.
package enum MemberStop: Error {
    case log(WALError)
    case store(StoreError)
}

/// One process of a member: its parts, the inboxes between them, and the same turns as in production (`ReplicaThread`,
/// `LogOwner`, `ApplyThread`, `BackendThread`), without threads, sockets or a clock. The caller decides which owner
/// has the next turn and how much of its inbox the owner takes.
///
/// Owner: the simulation's thread.
package final class MemberDriver {
    /// One heartbeat interval, in nanoseconds.
    package static let tickNanoseconds: UInt64 = 100_000_000

    /// An applied entry and its result, for the checkers.
    package struct AppliedEntry {
        package let entry: Entry
        package let result: Applied
    }

    /// The member's output since the caller last took it.
    package struct Output {
        package var messages: [Message] = []
        package var applied: [AppliedEntry] = []
        package var dropped: [(id: UInt64, error: ProposalError)] = []
        /// The contexts of the reads that can be served.
        package var readable: [UInt64] = []
        /// The contexts of the reads that were refused.
        package var refused: [UInt64] = []
        /// Requests that the member itself has proposed.
        package var internalProposals: [Proposal] = []
        /// Entries that the disk has synced, in order.
        package var synced: [[Entry]] = []
        /// The first index of each batch that the disk began to write, whether the write succeeded or not.
        package var attempted: [LogIndex] = []
        /// The last entry of the store's last commit; nil without a commit.
        package var storedIndex: LogIndex?
        package var logReads = 0
        /// Errors that prove the loss of durable entries.
        package var faults: [RaftError] = []
        /// The entry that `alter` changed; nil if it changed none.
        package var alteredAt: LogIndex?
        /// Members whose state differs, according to this member as the leader.
        package var accused: [StateSuspect] = []

        package init() {}
    }

    /// The settings of the process, and the durations of disk operations.
    package struct Options {
        var quota = SpaceQuota(bytes: -1)
        var autoCompaction = AutoCompactor.Policy.off
        var room = StoreRoom()
        /// The longest time that a small amount of data waits for a commit, nanoseconds.
        var commitDelay: UInt64 = 0
        /// The longest duration of a commit, nanoseconds.
        var commitNanosecondsMax = 0
        /// The time between two checks of all stored records, nanoseconds.
        var scrubPeriod = ScrubPacing.passPeriod
        /// True to skip the turns of an idle owner, and to let the replica sleep on unless `ApplyActions` or
        /// `LeaseResponses` ask to wake it, as production does. Scripted tests want every turn at once.
        var rests = false
        /// The replica's inbox refuses requests from this number of events on.
        var replicaEventsMax = Int.max

        package init() {}
    }

    package let core: MemberParts
    let options: Options
    let bug: PlantedBug?
    var bugState = BugState()
    /// The member's own monotonic clock, in nanoseconds.
    package var now: UInt64
    /// True if the replica's turn writes the log, as on a member without peers.
    var writesLogItself: Bool
    /// The time when the log began its unfinished write; nil when it is idle.
    var logBusySince: UInt64?
    /// False until the replica's first turn has started it.
    var hasBegun: Bool
    /// True if the replica was asked for a turn without an event.
    var isWoken = false
    package var output = Output()

    var replicaInbox: [ReplicaEvent] = []
    /// The number of events in `replicaInbox` that did not wake the replica.
    var silentEvents = 0
    var logInbox: [LogItem] = []
    var applyInbox: [ApplyItem] = []
    /// Batches that the log has not yet reported as durable.
    var unsynced: [AppendBatch] = []
    var nextInternalID: UInt64
    private var random: PRNG

    // These types make production's decisions about Raft and the log, and hold the state that its threads publish.
    var coordinator: ReplicaTurn
    var replicaActions = ReplicaActions()
    var appender: LogTurn
    var logActions = LogActions()
    package internal(set) var raft = RaftView()
    /// Number of requests that the replica itself has proposed.
    var requestsOfReplica: UInt64 = 0
    /// Set if the leader's log and this member's log contradict each other. In production the process ends.
    package internal(set) var contradiction: RaftError?
    /// The error with which the process ends in production.
    package internal(set) var end: RaftError?
    /// True if the process stops as soon as this member does not lead.
    package var isStopping = false
    /// True while the log's disk hangs. The log then has no turns of its own.
    package var isLogStalled = false
    /// True while the apply thread waits for a read of the store.
    package var isApplyStalled = false

    /// Makes this member differ: returns another payload for the state machine, or nil to leave the entry unchanged. It
    /// is called for each entry until it returns a payload.
    var alter: ((Entry) -> Bytes?)?

    // These types make production's decisions about applying and storing, and hold the state that its threads share.
    var applier: ApplyTurn
    var permissions: LoopPermissions
    var applyActions = ApplyActions()
    var published: AppliedView
    var persister: StoreTurn
    var scrubbing: ScrubPacing
    var comparison = StateComparison()
    var compactionComparison = CompactionComparison()
    /// Bytes that count against the quota, as last published.
    var liveBytes = 0
    /// Bytes by which the last write that exceeded the quota would have grown the store.
    var refusedGrowth = 0
    var mustHashCompactions = false
    var hasMoreToSweep = false
    /// Free bytes on the store's disk.
    var storeFreeBytes = UInt64.max
    /// True while a call waits for the return of disk space.
    package var wantsSpace = false
    var isReturningSpace = false

    /// - Parameters:
    ///   - now: the reading of the member's clock, nanoseconds.
    ///   - firstInternalID: the first identity for requests that this process itself proposes.
    ///   - begins: true to start the replica with its first turn; a sole voter then leads at once.
    package init(
        core: MemberParts, now: UInt64, firstInternalID: UInt64, options: Options = Options(),
        bug: PlantedBug? = nil, random: PRNG, begins: Bool = true
    ) {
        hasBegun = !begins
        self.core = core
        self.now = now
        self.bug = bug
        self.random = random
        nextInternalID = firstInternalID
        writesLogItself = !core.replica.hasPeers

        var replicaOptions = ReplicaTurn.Options()
        replicaOptions.tickNanoseconds = Self.tickNanoseconds
        replicaOptions.electionNanoseconds = 10 * Self.tickNanoseconds
        replicaOptions.quota = options.quota
        replicaOptions.autoCompaction = options.autoCompaction
        replicaOptions.firstRequestID = firstInternalID | 1 << 47
        coordinator = ReplicaTurn(
            replica: core.replica, stateMachine: core.stateMachine, options: replicaOptions, now: now)

        permissions = LoopPermissions(core.stateMachine.auth)
        appender = LogTurn(writer: core.logWriter)
        self.options = options

        // Small steps allow a crash between any two of them.
        applier = ApplyTurn(stateMachine: core.stateMachine, quota: options.quota, sweepKeys: 4)
        published = AppliedView(core.stateMachine)
        persister = StoreTurn(
            store: core.store, writer: core.backendWriter, room: options.room, commitDelay: options.commitDelay,
            lazyDelay: 2 * options.commitDelay)
        scrubbing = ScrubPacing(now: now, isVerified: core.store.opening.isVerified, passPeriod: options.scrubPeriod)
    }

    // MARK: State

    /// The time of the next turn `.tick`. A resting replica skips such turns.
    package var nextTick: UInt64 {
        isReplicaResting && coordinator.nextTick <= now ? now + Self.tickNanoseconds : coordinator.nextTick
    }
    private var isReplicaResting: Bool {
        options.rests && coordinator.wakeTime > max(now, coordinator.nextTick) && !isLogFull
    }
    package var isLeader: Bool { raft.isLeader }
    /// True if this member's lessor counts the time of leases.
    var isPrimary: Bool { core.lessor.isPrimary }
    /// True if the log's disk has no room for writes that grow the store.
    var isLogFull: Bool { appender.isDiskFull }
    /// True if the log waits for room on its full disk.
    package var isLogWaiting: Bool { appender.isBehind }

    // MARK: Calls from the simulation

    package func propose(_ proposal: Proposal) { replicaInbox.append(.propose(proposal)) }

    package func deliver(_ event: ReplicaEvent) { replicaInbox.append(event) }

    /// True if linearizable reads need no read index.
    var servesReadsAlone: Bool { raft.servesReadsLocally }

    package func read(context: UInt64) {
        if servesReadsAlone {
            output.readable.append(context)
        } else {
            replicaInbox.append(.read(context: context))
        }
    }

    /// True if an owner has something to do.
    package func hasWork(_ turn: MemberTurn) -> Bool {
        switch turn {
        case .replica: replicaInbox.count > silentEvents || !hasBegun || isWoken
        case .tick: now >= nextTick
        case .log:
            !writesLogItself && !isLogStalled && (!logInbox.isEmpty || isLogWaiting)
        case .idleLog: logInbox.isEmpty && !isLogWaiting && !core.logWriter.isNextSegmentReserved
        case .apply: !applyInbox.isEmpty && !isApplyStalled
        // The apply thread also has turns without items.
        case .idleApply: true
        case .store: hasStoreWork
        case .maintenance: mustHashCompactions || scrubbing.isDue(now: now)
        case .watch: false
        }
    }

    /// Gives an owner a turn with up to `itemsMax` items from its inbox.
    package func take(_ turn: MemberTurn, itemsMax: Int) throws(MemberStop) {
        switch turn {
        case .tick where isReplicaResting: break
        case .log where isLogStalled, .idleLog where isLogStalled: break
        case .apply where isApplyStalled, .idleApply where isApplyStalled: break
        case .replica, .tick:
            do throws(WALError) { try replicaTurn(itemsMax) } catch { throw .log(error) }
        case .log:
            do throws(WALError) { try logTurn(itemsMax) } catch { throw .log(error) }
        case .idleLog:
            do throws(WALError) { try logTurn(0) } catch { throw .log(error) }
        case .apply:
            do throws(StoreError) { try applyTurn(itemsMax) } catch { throw .store(error) }
        case .idleApply:
            do throws(StoreError) { try applyTurn(0) } catch { throw .store(error) }
        case .store:
            do throws(StoreError) { try storeTurn() } catch { throw .store(error) }
        case .maintenance:
            do throws(StoreError) { try maintenanceTurn() } catch { throw .store(error) }
        case .watch: break
        }
    }

    /// The first identity for requests that the next process itself proposes.
    var internalIDsUsedThrough: UInt64 { nextInternalID + requestsOfReplica }

    /// The duration of the next commit.
    func commitNanoseconds() -> UInt64 {
        options.commitNanosecondsMax == 0 ? 0 : UInt64(random.next(in: 0..<options.commitNanosecondsMax))
    }
}
