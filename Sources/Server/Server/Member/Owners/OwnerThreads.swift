import CMartletPlatform
import Logging
import MartletLMDBStore
import MartletMemberCore
import MartletPeers
import MartletStateMachine
import NIOCore
import Synchronization

/// The threads of one member, each the owner of one part.
final class OwnerThreads: Sendable {
    private let inboxes: Inboxes
    private let readers: ReaderPools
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
    init(_ context: MemberContext, core: MemberParts, peers: PeerNetwork, onMembershipChange: @escaping () -> Void) {
        inboxes = context.inboxes
        readers = context.readers

        for loop in inboxes.loops {
            loop.eventLoop.execute {
                // An event loop needs a stack for crash reports, which a `WorkerThread` reserves by itself.
                martlet_reserve_fault_stack()
                FileAccessCheck.forbidOnThisThread()
            }
        }

        log = LogOwner(context, writer: core.logWriter, peers: peers)
        backendThread = BackendThread(context, writer: core.backendWriter)
        nonisolated(unsafe) let backendThread = backendThread
        nonisolated(unsafe) let replicaThread = ReplicaThread(context, core: core, log: log, peers: peers)

        if core.replica.isRecovering || core.replica.isAcceptingLoss {
            let recovery = LogRecovery(
                configuration: context.configuration, raft: context.status.raft, inboxes: inboxes,
                logger: context.logger)
            Task { await recovery.run() }
            if !core.recovery.firstMembers.isEmpty {
                let search = DataSearch(context, members: core.recovery.firstMembers)
                Task { await search.run() }
            }
        }

        nonisolated(unsafe) let applyThread = ApplyThread(context, onMembershipChange: onMembershipChange)
        nonisolated(unsafe) let maintenanceThread = MaintenanceThread(context, store: core.store)
        apply = WorkerThread.start("martlet-apply") { applyThread.run() }
        backend = WorkerThread.start("martlet-store") { backendThread.run() }
        maintenance = WorkerThread.start("martlet-maint") { maintenanceThread.run() }
        replica = WorkerThread.start("martlet-replica") { replicaThread.run() }
    }

    /// Stops the threads in the order in which a write passes through them, so that each empties its inbox.
    ///
    /// - Parameter storeMilliseconds: limits the wait for the threads that use the store. The log is closed before, and
    ///   has every entry that the store lacks.
    /// - Returns: false if these threads are still running. The process must then exit.
    func stop(storeMilliseconds: Int?) -> Bool {
        readers.close()
        inboxes.replica.close()
        replica.join()
        inboxes.log.close()
        log.join()

        guard let storeMilliseconds else {
            closeStore()
            return true
        }

        let closed = Latch()
        WorkerThread.start("martlet-close") { [self] in
            closeStore()
            closed.open()
        }.detach()
        return closed.wait(milliseconds: storeMilliseconds)
    }

    private func closeStore() {
        inboxes.apply.close()
        apply.join()
        inboxes.maintenance.close()
        maintenance.join()
        inboxes.backendSignal.raise()
        backend.join()
        backendThread.finish()
    }
}
