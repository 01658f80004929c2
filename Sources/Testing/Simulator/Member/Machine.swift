import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// A machine: a disk that survives its processes, a clock, and a process while it is up.
///
/// Owner: the simulation's thread.
final class Machine {
    enum Status {
        /// Not a member yet.
        case absent
        case down
        case running
        /// The process is suspended, as by SIGSTOP.
        case paused
        /// The machine's member was removed from the cluster. The process does not start again.
        case removed
    }

    static let dataDirectory = "data"
    static let logDirectory = dataDirectory + "/wal"

    let index: Int
    let id: MemberID
    /// The machine's address. Before the last phase, it follows the newest committed entry.
    var peerURLs: [String]
    /// Further URLs that its flags name as its own.
    var advertisedURLs: [String] = []
    /// Further URLs at which it dials its peers, as with `--moved-members`.
    var guessedURLs: [String] = []
    /// For each peer, the index of the machine that lends the process a connection.
    var lenders: [MemberID: Int] = [:]
    var identity = IdentityTurn()
    /// The time of `IdentityTurn`'s next round, on this machine's clock.
    var nextRound: UInt64 = 0
    /// Unlike `hasLostLog`, this stays true after the recovery.
    var hasBegunRecovery = false
    var fileSystem: MemoryFileSystem
    var backend = MemoryBackend()
    var options: MemberOptions
    var flags: MemberFlags
    /// The last known members, which production keeps in the file `repair.note`.
    var note: Membership?
    /// Why the member starts again in the same process.
    var previousRun = StartFacts.PreviousRun.none
    /// The keys that production keeps in `member/pki`; nil unless the cluster has join tokens.
    var keys: MachineKeys?
    var clock: MachineClock
    var random: PRNG

    var status = Status.absent
    /// The number of the current process, from 1. Events carry it, so that those of an earlier process are ignored.
    var incarnation = 0
    /// True once a process has got through its start.
    var hasStarted = false
    var driver: MemberDriver?
    var simulatedWatches: SimulatedWatches?
    var eventLoop: SimulatedRequests?
    var witness = RaftWitness()
    /// True for each owner whose next turn is in the event queue.
    var scheduled = Array(repeating: false, count: MemberTurn.allCases.count)
    /// Events that arrived while the process was suspended.
    var heldEvents: [ReplicaEvent] = []
    /// Number of turns that applied entries. Only some of them are followed by a digest of the meta entries.
    var appliedTurns = 0
    /// True if a fault explains a failed start of this machine.
    var hasInjectedFault = false
    /// The flipped bit in the log; nil if there is none since the last start.
    var logDamage: LogDamage?
    /// True if a bit of a value in the store has flipped.
    var hasCorruptValue = false
    /// Records that the planted bug `trust-records` serves with a flipped bit.
    let flippedRecords = FlippedRecords()
    /// True if damaged data prevents every start. The operator replaces the member.
    var isBroken = false
    /// True if the machine must get another member's store before it starts.
    var needsRepair = false
    /// True from the loss of the log until the recovery is recorded on the disk.
    var hasLostLog = false
    /// The applied index at which the member first served clients.
    var servedIndex: LogIndex?
    /// The first wrongly applied entry; nil if the state is right.
    var wrongSince: LogIndex?
    /// The number of the snapshot transfer to this machine.
    var incomingTransfer: Int?
    /// True while a fault keeps the disk full.
    var isDiskFull = false
    /// The time of a sync while the disk is slow; nil while it is not.
    var slowSyncNanoseconds: UInt64?
    /// The items of the log's inbox that the scheduled turn of a slow disk covers. Later ones need another sync.
    var slowItems: Int?
    /// The time until which reads of the store hang.
    var readsHangUntil: UInt64 = 0
    /// True if watchers read the store in later turns.
    var readsLater = false
    /// The ID after which the next process numbers the requests that it proposes itself.
    var internalIDs: UInt64
    /// True after the member has applied its own removal.
    var isRemoved = false
    /// True if the machine stays down until the simulation brings it back. During a mishap, a member also gets this
    /// mark if it refuses to start, or stops by itself for another reason than a lost log.
    var isLeftOut = false
    /// The time since when no message can reach the machine; nil if messages can.
    var unreachableSince: UInt64?

    init(index: Int, options: MemberOptions, flags: MemberFlags, clock: MachineClock, random: PRNG) {
        self.index = index
        id = flags.memberID
        peerURLs = Simulation.member(index).peerURLs
        self.options = options
        self.flags = flags
        self.clock = clock
        self.random = random
        internalIDs = UInt64(index + 1) << 48
        fileSystem = MemoryFileSystem(seed: self.random.next())
    }

    var isUp: Bool { status == .running || status == .paused }
    var acceptsClients: Bool { isUp && eventLoop?.startup == nil }

    var lostLog: LostLog { LostLog(in: Self.logDirectory, fileSystem) }
    var markers: StartMarkers { StartMarkers(in: Self.logDirectory, fileSystem) }

    func replaceStore(by store: MemoryBackend) {
        backend = store
        hasCorruptValue = false
        needsRepair = false
        wrongSince = nil
        flippedRecords.bytes = [:]
    }

    /// Ends the process. With `losesPower` the disk loses its unsynced data.
    func die(losesPower: Bool) {
        if let driver { internalIDs = driver.internalIDsUsedThrough }

        driver = nil
        simulatedWatches = nil
        eventLoop = nil
        heldEvents = []
        lenders = [:]
        incomingTransfer = nil
        status = .down

        backend.crash()
        fileSystem.clearFaults()
        if losesPower { fileSystem.crash() }
        witness.noteRestart()
    }

    /// The size of all files, bytes; nil if the disk does not report its free space.
    var usedBytes: Int? { (try? fileSystem.freeBytes(".")).map { Int.max - Int($0) } }

    /// Limits the disk to its current size plus `freeBytes`, for the log and for the store separately.
    func fillDisk(usedBytes: Int, freeBytes: Int) {
        isDiskFull = true
        fileSystem.setCapacity(bytes: usedBytes + freeBytes)
        backend.setCapacity(bytes: backend.sizes.fileBytes + freeBytes)
    }

    func freeDisk() {
        isDiskFull = false
        fileSystem.setCapacity(bytes: .max)
        backend.setCapacity(bytes: .max)
    }

    func beginIncarnation() {
        incarnation += 1
        scheduled = Array(repeating: false, count: scheduled.count)
    }

    func openBackend(bug: PlantedBug?) -> any Backend {
        switch bug {
        case .lateAppliedIndex, .forgetFailedCommits: CarelessBackend(backend, bug: bug)
        case .trustRecords: TrustingBackend(backend, flippedRecords)
        default: backend
        }
    }

    /// Creates the process around the parts that a successful start has opened.
    func run(_ core: MemberParts, now: UInt64, _ driverOptions: MemberDriver.Options, bug: PlantedBug?) throws {
        driver = MemberDriver(
            core: core, now: now, firstInternalID: internalIDs, options: driverOptions, bug: bug,
            random: PRNG(seed: random.next()))
        simulatedWatches = try SimulatedWatches(
            store: core.store, clusterID: core.identity.clusterID, memberID: id, readsLater: readsLater, random: &random
        )
        eventLoop = SimulatedRequests(member: id, incarnation: incarnation)

        status = .running
        previousRun = .none
        needsRepair = false
        updateNote()
    }

    /// The part of the log that is in the process's memory; nil without a process.
    var log: LogMatchingChecker.Log? {
        guard let replica = driver?.core.replica else { return nil }
        return replica.inspect { raft in
            var terms: [Term] = []
            // Entries that are compacted in memory are left out.
            var first = raft.lastIndex.advanced(by: 1)
            while first > raft.firstIndex, first > LogIndex(1), let term = raft.logTerm(at: first.advanced(by: -1)) {
                terms.append(term)
                first = first.advanced(by: -1)
            }

            return LogMatchingChecker.Log(
                member: raft.id, firstIndex: first, lastIndex: raft.lastIndex, commit: raft.commit,
                terms: terms.reversed())
        }
    }
}
