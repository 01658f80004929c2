import Logging
import MemberCore
import Peers
import StateMachine
import Synchronization

/// The threads of one member, each the owner of one part.
final class OwnerThreads: Sendable {
    private let inboxes: Inboxes
    private let replica: WorkerThread
    private let apply: WorkerThread
    private let backend: WorkerThread
    private let maintenance: WorkerThread
    // Each of these two is used only by its own thread, and by `stop` after that thread has ended.
    nonisolated(unsafe) private let log: LogOwner
    nonisolated(unsafe) private let backendThread: BackendThread

    /// Starts the threads.
    ///
    /// - Parameter onMembershipChange: called on the apply thread when the published members have changed.
    init(
        core: MemberParts, configuration: ServerConfiguration, autoCompaction: AutoCompaction, inboxes: Inboxes,
        peers: PeerNetwork, status: MemberStatus, alarms: AlarmProposals, metrics: ServerMetrics, logger: Logger,
        failStop: FailStop, endLife: @escaping (LifeEnd) -> Void, onMembershipChange: @escaping () -> Void
    ) {
        self.inboxes = inboxes
        log = LogOwner(
            writer: core.logWriter, inboxes: inboxes, peers: peers, disks: status.disks, metrics: metrics,
            logger: logger, failStop: failStop)
        backendThread = BackendThread(
            store: core.store, writer: core.backendWriter, inboxes: inboxes, disks: status.disks,
            metrics: metrics, dataDirectory: configuration.layout.snap, logger: logger,
            failStop: failStop)
        nonisolated(unsafe) let backendThread = backendThread
        nonisolated(unsafe) let replicaThread = ReplicaThread(
            core: core, configuration: configuration, autoCompaction: autoCompaction, log: log, inboxes: inboxes,
            peers: peers, status: status, metrics: metrics, logger: logger, failStop: failStop, endLife: endLife)
        if core.replica.isRecovering {
            let recovery = LogRecovery(
                configuration: configuration, raft: status.raft, inboxes: inboxes, logger: logger)
            Task { await recovery.run() }
        }
        nonisolated(unsafe) let applyThread = ApplyThread(
            stateMachine: core.stateMachine, configuration: configuration, inboxes: inboxes,
            status: status, alarms: alarms, metrics: metrics, logger: logger, failStop: failStop,
            onMembershipChange: onMembershipChange)
        nonisolated(unsafe) let maintenanceThread = MaintenanceThread(
            store: core.store, inbox: inboxes.maintenance, scrubbedRecords: metrics.scrubbedRecords, failStop: failStop)
        apply = WorkerThread.start("martlet-apply") { applyThread.run() }
        backend = WorkerThread.start("martlet-store") { backendThread.run() }
        maintenance = WorkerThread.start("martlet-maint") { maintenanceThread.run() }
        replica = WorkerThread.start("martlet-replica") { replicaThread.run() }
    }

    /// Stops the threads in the order in which a write passes through them, so that each empties its inbox.
    func stop() {
        inboxes.replica.close()
        replica.join()
        inboxes.log.close()
        log.join()
        inboxes.apply.close()
        apply.join()
        inboxes.maintenance.close()
        maintenance.join()
        inboxes.backendSignal.raise()
        backend.join()
        backendThread.finish()
    }
}
