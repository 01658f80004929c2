import Logging
import MartletBackups
import MartletDataTransfer
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import Synchronization

/// Runs a member's `BackupTurn`. Its two lanes, snapshots and changes, each have a thread, which asks the turn for the
/// next action and then performs it.
///
/// Nothing here touches the location before the member serves, and no owner waits for these threads. So a location that
/// is down or hangs never keeps the store from starting.
final class BackupThread: Sendable {
    private struct Running {
        let steps: BackupSteps
        let threads: [WorkerThread]
    }

    private let settings: BackupSettings
    private let snapshots: BackupWorker
    private let changes: BackupWorker?
    private let isStopped: Latch
    private let origin = Mutex(BackupSteps.Origin())
    private let running = Mutex<Running?>(nil)

    /// Returns nil if the settings ask for no backups.
    init?(_ configuration: ServerConfiguration, logger: Logger) throws(ConfigurationError) {
        var settings = configuration.backup
        settings.location.sparedDirectories = [configuration.layout.snap, configuration.directory.log]
        guard settings.isOn else {
            guard settings.isContinuous || settings.recipients.contains(where: \.isLetter) else { return nil }
            throw ConfigurationError("--backup-changes-interval and --backup-recipient need --backup-to")
        }

        let recipients = try settings.checkedRecipients()
        for warning in settings.location.warnings { logger.warning("\(warning)") }

        let isStopped = Latch()
        snapshots = try BackupWorker(settings, recipients: recipients)
        changes = settings.isContinuous ? try BackupWorker(settings, recipients: recipients) : nil
        self.isStopped = isStopped
        self.settings = settings
    }

    /// Call this before the owners' threads start.
    func prepare(_ state: StateMachine, _ inboxes: Inboxes) {
        let found = BackupSteps.Origin(state.store)
        origin.withLock { $0 = found }
        if changes != nil { inboxes.changes.begin(after: state.store) }
    }

    /// Call this when the member serves clients. Before that, its store may lack acknowledged writes.
    func start(_ context: MemberContext, peers: PeerNetwork) {
        let committed = LogIndex(context.status.raft.commitIndex.load(ordering: .relaxed))
        let applied = context.stateMachine.store.numbers().appliedIndex
        context.inboxes.changes.backlog.noteCaughtUp(with: max(committed, applied))

        let steps = BackupSteps(context, settings, origin: origin.withLock { $0 }, isStopped: isStopped)
        running.withLock { [snapshots, changes] running in
            var threads = [WorkerThread.start("martlet-backup") { snapshots.run(.snapshots, steps, peers: peers) }]
            if let changes {
                threads.append(WorkerThread.start("martlet-changes") { changes.run(.changes, steps, peers: peers) })
            }
            running = Running(steps: steps, threads: threads)
        }
    }

    /// Cancels a running snapshot, sends the last changes, and waits for the threads to end. Call this when no more
    /// entries are applied.
    func stop() {
        for latch in [isStopped, snapshots.isStopped, changes?.isStopped] { latch?.open() }
        guard let running = running.withLock({ $0.take() }) else { return }

        for lane in BackupLane.allCases { running.steps.signal(of: lane).raise() }
        for thread in running.threads { thread.join() }
    }
}
