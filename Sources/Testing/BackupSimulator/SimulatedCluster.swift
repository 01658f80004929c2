import MartletBackupCore
import MartletPrimitives
import MartletStateMachine

/// The committed entries of one branch of a history. The first has index 1.
struct SimulatedLog {
    struct Record {
        let term: Term
        let revision: Int64
        /// The simulated time of the commit in milliseconds, without the error of any member's clock.
        let time: Int
        var payloadBytes = 0
    }

    var records: [Record]

    var lastIndex: LogIndex { LogIndex(UInt64(records.count)) }

    subscript(index: LogIndex) -> Record { records[Int(index.rawValue) - 1] }

    func entry(at index: LogIndex) -> EntryID { EntryID(term: self[index].term, index: index) }

    /// Returns whether the log contains the entry. No two branches use the same term, so all earlier entries then match
    /// too.
    func has(_ entry: EntryID) -> Bool { entry.index <= lastIndex && self[entry.index].term == entry.term }

    func prefix(through index: LogIndex) -> SimulatedLog {
        SimulatedLog(records: Array(records[..<Int(index.rawValue)]))
    }

    var branch: Branch {
        var terms = TermHistory()
        for position in records.indices where position == 0 || records[position].term != records[position - 1].term {
            terms.append(EntryID(term: records[position].term, index: LogIndex(UInt64(position + 1))))
        }
        return Branch(entry: entry(at: lastIndex), terms: terms)
    }
}

/// The earlier histories that a cluster has inherited through restores.
struct SimulatedPast {
    /// A history that the operator has ended.
    struct End {
        let history: UInt64
        /// The history's entries, as far as the restore knew them.
        var log: SimulatedLog
        /// The highest index of the history that the restore has seen, in the replaced log or at the location.
        var last: LogIndex
    }

    /// The histories from which the data was restored, as the members' turns see them.
    var ancestors: [Ancestor] = []
    /// The ended histories, as production's code has computed them.
    var ended: [EndedHistory] = []
    /// The ended histories, computed independently for the checker. The most recent one comes first.
    var ends: [End] = []
    /// The entries of earlier histories that have led to the cluster's data.
    var contained: [UInt64: SimulatedLog] = [:]
}

final class SimulatedCluster {
    let number: Int
    let history: UInt64
    let past: SimulatedPast
    var log: SimulatedLog
    var members: [SimulatedMember] = []
    var leader: SimulatedMember?
    var isRunning = true
    /// An idle cluster has no writes.
    var isIdle = false
    /// True while a controller rewrites a large object in a loop.
    var isLooping = false

    init(number: Int, history: UInt64, log: SimulatedLog, past: SimulatedPast) {
        self.number = number
        self.history = history
        self.log = log
        self.past = past
    }

    var connected: [SimulatedMember] { members.filter(\.isConnected) }

    /// The lineage of a store whose last applied entry is `index`.
    func lineage(at index: LogIndex) -> BackupLineage {
        BackupLineage(
            history: history, branch: log.prefix(through: index).branch, ancestors: past.ancestors, ended: past.ended)
    }
}

/// A machine and its disk.
final class SimulatedMember {
    /// A lag that the member must still report after a restart: its start time, and the first write that the location
    /// lacked.
    struct Debt {
        let since: Int
        let index: LogIndex
    }

    unowned let cluster: SimulatedCluster
    let id: MemberID
    var rule: RetentionRule
    var process: SimulatedProcess?
    var isIsolated = false
    var applied = LogIndex(1)
    /// The store's last commit. A crash applies the later entries again.
    var persisted = LogIndex(1)
    var peersNote = BackupNote.missing
    var lagNote = BackupNote.missing
    /// The retention rules that the other members have announced to this one. Only the checker reads them.
    var told: [MemberID: RetentionRule] = [:]
    var debt: Debt?

    init(_ cluster: SimulatedCluster, id: MemberID, rule: RetentionRule) {
        self.cluster = cluster
        self.id = id
        self.rule = rule
    }

    var title: String { "cluster \(cluster.number) member \(id)" }
    var isConnected: Bool { process?.isStopping == false && !isIsolated }
}

/// One process of a member, from its start until it stops or crashes.
final class SimulatedProcess {
    struct Lane {
        /// Counts the actions, so that a wait that has ended early does not end again.
        var count = 0
        var isWaiting = false
        /// True if the lane was woken during an action, so that its next wait must end at once.
        var isRaised = false
        /// The file that is being written.
        var writing: BackupName?
        /// The time since which the location has had no room for this lane's files.
        var refusedSince: Int?
        /// The shared disk at the lane's last measurement; nil if the lane has not measured it in this round.
        var usage: SharedDisk.Usage?
    }

    static let backlogBytes = 12_000

    let number: Int
    let schedule: BackupSchedule
    let backlog: ChangeBacklog
    /// The true time of the start.
    let startTime: Int
    let clockErrorSeconds: Int
    var turn: BackupTurn?
    var status = BackupStatus.idle
    var lanes: [BackupLane: Lane] = [:]
    var isStopping = false
    var terms = TermHistory()
    var leader = MemberID.none
    var term = Term.zero

    // The remaining properties are for the checker.
    /// The time at which the member began to serve and to run its backups.
    var servingTime = 0
    /// The term in which the member led during its last turn; nil if it did not lead.
    var shownTerm: Term?
    /// The term in which the process began or resumed its current chain; nil without a chain.
    var chainTerm: Term?
    /// The files that the process has listed or written, and may therefore assume to exist.
    var seen: [BackupName] = []
    /// The names of the snapshots that the process has written but not yet verified.
    var unverified: Set<String> = []
    /// The names of all snapshots that the process has written.
    var written: Set<String> = []
    /// The names of those that were early, or that followed a large history. Only a shared disk needs them.
    var extras: Set<String> = []
    /// The time at which the last of those snapshots was written.
    var snapshotTime = 0
    /// The time at which a snapshot last failed.
    var failureTime = 0
    /// True if the snapshot lane's last measurement showed little room.
    var isShortOfRoom = false
    var debt: SimulatedMember.Debt?
    /// The cached state that the location restores. It is valid while the location has this version.
    var restorable: (version: Int, state: BackupChecker.Restorable)?
    /// The last time at which the location could restore nothing of the member's branch.
    var emptyAt: Int?

    init(number: Int, schedule: BackupSchedule, backlog: ChangeBacklog, startTime: Int, clockErrorSeconds: Int) {
        self.number = number
        self.schedule = schedule
        self.backlog = backlog
        self.startTime = startTime
        self.clockErrorSeconds = clockErrorSeconds
    }

    /// The monotonic clock, which begins anew with each boot.
    func milliseconds(at time: Int) -> Int { time - startTime + 5000 }
    func seconds(at time: Int) -> Int { time / 1000 + clockErrorSeconds }
}
