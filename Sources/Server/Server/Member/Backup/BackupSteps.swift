import Glibc
import Logging
import MartletBackups
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Holds a member's `BackupTurn`, passes it the member's current state, and applies the effects of each step. The
/// threads of both lanes (snapshots and changes) use it, and a lock keeps their steps from overlapping.
final class BackupSteps: Sendable {
    /// What the store said about its history when it was opened.
    struct Origin: Sendable {
        var lineage = BackupLineage(history: nil, branch: Branch(entry: .zero))
        /// True if the cluster had applied no request, so that it had no bootstrap ID yet.
        var awaitsBootstrap = false

        init() {}

        init(_ store: Store) {
            lineage = BackupLineage(at: .zero) { store.meta($0) }
            awaitsBootstrap = StateMachine.bootstrap(in: store) == 0
        }
    }

    let context: MemberContext
    private let settings: BackupSettings
    private let origin: Origin
    private let isStopped: Latch
    private let snapshotSignal = Signal()
    /// Nil until the first step, so that the files at `peersPath` and `lagPath` are read on a backup thread.
    private let turn = Mutex<BackupTurn?>(nil)

    private var peersPath: String { context.configuration.layout.member + "/backup-peers" }
    private var lagPath: String { context.configuration.layout.member + "/backup-lag" }

    init(_ context: MemberContext, _ settings: BackupSettings, origin: Origin, isStopped: Latch) {
        self.context = context
        self.settings = settings
        self.origin = origin
        self.isStopped = isStopped
    }

    /// Returns the signal that wakes a lane's thread.
    func signal(of lane: BackupLane) -> Signal { lane == .changes ? context.inboxes.changes.signal : snapshotSignal }

    func step(_ lane: BackupLane, after event: BackupEvent) -> BackupAction {
        turn.withLock { slot in
            let member = member()
            let backlog = context.inboxes.changes.backlog
            var turn =
                slot.take()
                ?? BackupTurn(
                    settings.schedule, member, backlog: backlog, peersNote: Self.read(peersPath),
                    lagNote: Self.read(lagPath))
            let step = turn.run(lane, after: event, member)
            slot = turn

            context.metrics.backups.publish(step.status, backlog)
            if let note = step.effects.peersNote { write(note, to: peersPath) }
            if let note = step.effects.lagNote { write(note, to: lagPath) }

            let log = BackupLog(
                logger: context.logger, metrics: context.metrics.backups, address: settings.location.address)
            for notice in step.effects.notices { log.tell(notice) }

            if step.effects.wakesOtherLane { signal(of: lane.other).raise() }
            return step.action
        }
    }

    private func member() -> BackupMember {
        let state = context.stateMachine
        let raft = context.status.raft
        let id = state.identity.memberID
        let term = Term(raft.term.load(ordering: .relaxed))
        let numbers = state.store.numbers()

        var lineage = origin.lineage
        lineage.branch = Branch(
            entry: EntryID(term: term, index: numbers.appliedIndex), terms: state.publishedTerms.withLock { $0 })
        let bootstrap = state.bootstrap.load(ordering: .acquiring)
        let hasHistory = bootstrap != 0 || !origin.awaitsBootstrap
        lineage.history = hasHistory ? ChainID.history(clusterID: state.identity.clusterID, bootstrap: bootstrap) : nil

        var member = BackupMember(
            id: id, lineage: lineage, milliseconds: BackupMetrics.nowMilliseconds, seconds: UTCTime.now)
        member.revision = numbers.currentRevision
        member.storeBytes = numbers.liveBytes + numbers.sweptBytes
        member.historyBytes = numbers.historyBytes + numbers.sweptBytes
        member.beganEmpty = origin.awaitsBootstrap && lineage.ancestors.isEmpty
        member.leader = MemberID(raft.leader.load(ordering: .relaxed))
        if member.leader == id, context.inboxes.changes.backlog.last.term == term { member.leadingTerm = term }

        let (members, removed, isCorrupt) = state.published.withLock { ($0.members, $0.removed, $0.isCorrupt(id)) }
        member.others = members.filter { $0.id != id }.map { BackupMember.Other(id: $0.id, name: $0.name) }
        member.removed = removed
        member.isCorrupt = isCorrupt
        member.isStopping = isStopped.wait(milliseconds: 0)
        return member
    }

    private static func read(_ path: String) -> BackupNote {
        do throws(IOError) {
            return .text(String(decoding: try SystemFileSystem().contents(path).array, as: UTF8.self))
        } catch { return error.errno == ENOENT ? .missing : .unreadable }
    }

    private func write(_ note: BackupNote, to path: String) {
        let files = SystemFileSystem()
        do {
            guard case .text(let text) = note else { return try files.remove(path) }
            try files.replace(path, with: Bytes(utf8: text))
        } catch {
            if error.errno == ENOENT { return }
            context.logger.warning("the state of the backups cannot be saved", metadata: ["error": "\(error)"])

            // The old content would be mistaken for the current state. An empty file counts as unreadable, which is
            // safe.
            try? files.open(path, .create).truncate(0)
        }
    }
}
