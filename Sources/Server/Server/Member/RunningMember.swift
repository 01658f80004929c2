// The server module runs a member on a real machine. MemberCore makes the decisions, and this module adds the threads,
// listeners, services, flags and metrics. `ServerMain` is the process's entry point, and `RunningMember` is one run of
// the member in that process.
//
// Owners: the replica, log, apply and store threads (`OwnerThreads`) each own a part of the state, and each event loop
// owns its services (`ClientLoop`). They communicate through `Inboxes`, and share a `MemberContext`.
//
// A start locks the data directory, opens the log and the store, starts the owners' threads and the peer network, and
// listens. A stop transfers the leadership, lets open calls finish, stops the owners in the order of the write path,
// and closes the store.
//
// Invariants:
// - The data directory is locked for as long as the member runs.
// - Health and metrics are served at once, but clients only after the member has joined its cluster (`Publication`).
// - A running member never replaces its store. It restarts to install a snapshot or a repair, and the listeners, the
//   clients' connections and the metrics outlive that restart (`ClientPorts`).
// - The owners' threads stop before the event loops, which they use.

import Glibc
package import Logging
package import MartletDataTransfer
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
package import MartletStateMachine
import MartletTransport
package import NIOCore
import NIOPosix
import Synchronization

/// A member that runs until `stop`.
package final class RunningMember: Sendable {
    /// The time that calls get to finish when the server stops.
    private static let gracePeriod = TimeAmount.seconds(5)
    /// The time that an exiting process waits for the store's last reads and commits.
    private static let closingMilliseconds = 20_000
    /// The interval in which a stopping leader checks whether another member leads.
    private static let handOverPollMilliseconds: UInt64 = 10

    package let stateMachine: StateMachine
    package let inboxes: Inboxes
    /// The addresses bound, in the order of the configuration: client, then metrics.
    package let addresses: [SocketAddress]
    /// The peer addresses bound.
    package let peerAddresses: [SocketAddress]

    private let owners: MemberOwners
    private let listeners: ClientListeners
    private let restartState: RestartState
    /// The periodic checks run as long as they are held.
    private let hashChecks: [StoredHashCheck]
    /// Runs `MemberUpkeep`.
    private let upkeep: Task<Void, Never>?
    /// The data directory's lock, unless the caller of `start` holds it.
    private let lock: DirectoryLock?

    private var context: MemberContext { owners.context }

    /// Opens the listeners of a member whose owners run, and begins its periodic work.
    private init(
        _ owners: MemberOwners, _ restartState: RestartState, lock: DirectoryLock?, random: inout PRNG,
        onServing: @escaping @Sendable () -> Void
    ) async throws {
        peerAddresses = try await PeerSide.start(owners.peers)
        listeners = try await ClientListeners.open(
            owners.context, ports: restartState.ports, peers: owners.peers, random: &random)
        owners.join(through: listeners, then: onServing)
        hashChecks = owners.startHashChecks()
        upkeep = owners.startUpkeep()

        stateMachine = owners.context.stateMachine
        inboxes = owners.context.inboxes
        addresses = listeners.addresses
        self.owners = owners
        self.restartState = restartState
        self.lock = lock
    }

    /// Starts a member without peers, and returns when it serves clients.
    ///
    /// - Throws: `StartError` or `ConfigurationError`, one line that names what is wrong.
    package static func start(
        _ configuration: ServerConfiguration, logger: Logger, logQueue: LogQueue
    ) async throws -> RunningMember {
        let (serving, onServing) = AsyncStream<Void>.makeStream()
        let server = try await launch(
            configuration, logger: logger, logQueue: logQueue, onServing: { onServing.finish() },
            onRestartRequest: { _ in })
        for await _ in serving {}
        return server
    }

    /// Starts a member, and returns when it listens.
    ///
    /// - Parameters:
    ///   - lock: the data directory's lock, if the caller holds it and keeps it longer than this member lives.
    ///   - earlier: the state that the previous run of the member in this process has left.
    ///   - onServing: called once, when the member has joined its cluster and serves clients; on an event loop, perhaps
    ///     before this function returns. Never called on a member that stops before.
    ///   - onRestartRequest: called, perhaps more than once, when the member is to be stopped; on any thread.
    /// - Throws: `StartError` or `ConfigurationError`, one line that names what is wrong.
    package static func launch(
        _ configuration: ServerConfiguration, lock: DirectoryLock? = nil, after earlier: RestartState? = nil,
        logger: Logger,
        logQueue: LogQueue,
        onServing: @escaping @Sendable () -> Void, onRestartRequest: @escaping @Sendable (RestartReason) -> Void
    ) async throws -> RunningMember {
        let heldLock = try lock ?? StoreDirectory.lock(configuration)
        let ownLock = lock == nil ? heldLock : nil

        let loops: Int = configuration.eventLoops > 0 ? configuration.eventLoops : EventLoops.count()
        let group = earlier?.ports.group ?? MultiThreadedEventLoopGroup(numberOfThreads: loops)
        var random = PRNG(seed: WallClock.nanoseconds() ^ UInt64(getpid()) << 32)

        // If the start fails, the `catch` clause stops whatever these two variables hold by then.
        var ports: ClientPorts? = earlier?.ports
        var running: MemberOwners?
        do {
            let inherited = if let earlier { earlier } else { try await RestartState(configuration, group, logger) }
            ports = inherited.ports
            let backups =
                earlier == nil ? inherited.flags.backups : try BackupThread(configuration, logger: logger)

            let seed: UInt64 = random.next()
            let (owners, backend) = try await StartThread.run { () -> (MemberOwners, LMDBBackend) in
                var random = PRNG(seed: seed)
                let opened = try StartSteps(configuration, lock: heldLock, after: inherited, logger: logger)
                    .run(random: &random)
                opened.report(configuration, to: logger)

                let context = MemberContext(
                    configuration, opened.core, inherited, logger, logQueue, requestRestart: onRestartRequest)
                let owners = try MemberOwners(context, opened, backups: backups, group: group, seed: random.next())
                return (owners, opened.backend)
            }
            running = owners

            let restartState = RestartState(
                flags: inherited.flags, ports: inherited.ports, identity: inherited.identity, backend: backend)
            return try await RunningMember(owners, restartState, lock: ownLock, random: &random, onServing: onServing)
        } catch {
            await running?.stopThreads()
            await ports?.server.shutdown(gracePeriod: .zero)
            try? await group.shutdownGracefully()
            ownLock?.release()
            throw error
        }
    }

    /// Stops in order. Returns when all acknowledged writes are on disk and all threads have ended.
    ///
    /// - Parameter beforeExit: the process exits next, so a store whose disk hangs may be left open.
    package func stop(beforeExit: Bool = false) async {
        await beginStop()
        await listeners.ports.server.shutdown(gracePeriod: Self.gracePeriod)

        let isClosed = await owners.stopThreads(storeMilliseconds: beforeExit ? Self.closingMilliseconds : nil)
        owners.backups?.stop()
        guard isClosed else {
            return context.logger.warning(
                "stopped without closing the store, whose disk is too slow: the next start applies the log again")
        }

        await listeners.finish()
        try? await listeners.ports.group.shutdownGracefully()

        // The metrics cover the whole life of the process, including earlier runs of the member.
        let wasDefragmented = context.metrics.defragmentDuration.bucketCounts.contains { $0 > 0 }
        let keepsLockUntilExit = beforeExit && lock == nil
        if wasDefragmented, keepsLockUntilExit {
            FinalRewrite.run(store: context.configuration.layout.store, logger: context.logger)
        }

        lock?.release()
        context.logger.info("stopped")
    }

    /// Stops like `stop`, but leaves the ports open for the member that starts next in this process.
    package func suspend(for reason: RestartReason) async -> RestartState {
        var restartState = restartState
        if case .snapshotReceived(let index) = reason {
            restartState.snapshotFields = ["incoming-leader-snapshot-index": .stringConvertible(index.rawValue)]
            context.logger.info("applying snapshot", metadata: restartState.snapshotFields)
        }

        restartState.closeStoreOutsideEventLoops()
        await beginStop()
        await listeners.withdraw()
        await owners.stopThreads()
        owners.backups?.stop()
        await listeners.finish()

        restartState.life =
            switch reason {
            // The store may have reached a later entry meanwhile. The next start then removes the snapshot.
            case .snapshotReceived(let index): index > stateMachine.store.appliedIndex ? .snapshotReceived : .handled
            case .storeDiffers: .storeDiffers
            case .lostLog(let reason): .logLost(reason)
            case .met(let cluster): .met(cluster)
            case .superseded: .superseded
            case .outgrown: .outgrown
            case .addressInDoubt(let predatesMove): .addressInDoubt(predatesMove: predatesMove)
            case .nobodyHasData: .nobodyHasData
            case .signal, .removed, .calledRemoved, .settingsChanged: .handled
            }
        return restartState
    }

    private func beginStop() async {
        context.logger.info("stopping")
        upkeep?.cancel()
        inboxes.isStopping.store(true, ordering: .releasing)
        inboxes.replica.wake()
        await handOver()
    }

    /// Waits until another member leads, if this one leads and there are others. The replica thread transfers the
    /// leadership.
    private func handOver() async {
        let raft = context.status.raft
        let configuration = context.configuration
        let own = stateMachine.identity.memberID.rawValue
        let hasOthers = stateMachine.published.withLock { $0.table.voters.count } > 1
        guard hasOthers, raft.leader.load(ordering: .relaxed) == own else { return }

        let deadline = NIODeadline.now() + .milliseconds(Int64(configuration.electionMilliseconds))
        while raft.leader.load(ordering: .relaxed) == own, NIODeadline.now() < deadline {
            try? await Task.pause(for: .milliseconds(Self.handOverPollMilliseconds))
        }
    }
}
