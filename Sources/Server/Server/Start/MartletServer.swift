// A running member: opens the data directory, starts a thread for each owner, listens, and stops in order.
//
// Start: lock the directory, open the parts, start the owners' threads and the network to the peers, listen; serve
// health and metrics at once, and clients when the member has joined its cluster (`Publication`). Stop: refuse new
// calls, let calls finish, hand leadership over, stop the owners in the order of the write path, persist, close.
//
// A member that was added to a cluster has no store at first. It restarts when it has received a snapshot. A restart
// keeps the listeners, the clients' connections and the metrics (`ClientPorts`).

import Auth
package import DataTransfer
import Glibc
import IOInterfaces
package import Logging
import MVCC
import MemberCore
package import NIOCore
import NIOPosix
import Peers
import Primitives
package import StateMachine
import Synchronization
import Transport
import Wire

/// A member that runs until `stop`.
package final class MartletServer: Sendable {
    /// The time that calls get to finish when the server stops.
    private static let gracePeriod = TimeAmount.seconds(5)
    /// The interval in which a stopping leader checks whether another member leads.
    private static let handOverPollMilliseconds: UInt64 = 10

    package let stateMachine: StateMachine
    package let inboxes: Inboxes
    /// The addresses bound, in the order of the configuration: client, then metrics.
    package let addresses: [SocketAddress]
    /// The peer addresses bound.
    package let peerAddresses: [SocketAddress]

    private let configuration: ServerConfiguration
    private let raft: RaftStatus
    private let peers: PeerNetwork
    private let logger: Logger
    private let remains: Remains
    /// The periodic checks run as long as they are held.
    private let hashChecks: [StoredHashCheck]
    private let front: Front
    private let threads: OwnerThreads
    private let backups: BackupThread?
    /// Runs `MemberUpkeep`.
    private let upkeep: Task<Void, Never>?
    /// The data directory's lock, unless the caller of `start` holds it.
    private let lock: DirectoryLock?

    private init(
        configuration: ServerConfiguration, stateMachine: StateMachine, inboxes: Inboxes, raft: RaftStatus,
        peers: PeerNetwork, front: Front, peerAddresses: [SocketAddress], remains: Remains,
        hashChecks: [StoredHashCheck],
        threads: OwnerThreads, backups: BackupThread?, upkeep: Task<Void, Never>?, lock: DirectoryLock?, logger: Logger
    ) {
        self.configuration = configuration
        self.stateMachine = stateMachine
        self.inboxes = inboxes
        self.raft = raft
        self.peers = peers
        self.logger = logger
        self.front = front
        self.peerAddresses = peerAddresses
        self.remains = remains
        self.hashChecks = hashChecks
        self.threads = threads
        self.backups = backups
        self.upkeep = upkeep
        self.lock = lock
        addresses = front.addresses
    }

    /// Starts a member without peers, and returns when it serves clients.
    ///
    /// - Throws: `StartError` or `ConfigurationError`, one line that names what is wrong.
    package static func start(
        _ configuration: ServerConfiguration, logger: Logger, logQueue: LogQueue
    ) async throws -> MartletServer {
        let (serving, onServing) = AsyncStream<Void>.makeStream()
        let server = try await launch(
            configuration, logger: logger, logQueue: logQueue, onServing: { onServing.finish() }, onLifeEnd: { _ in })
        for await _ in serving {}
        return server
    }

    /// Starts a member, and returns when it listens.
    ///
    /// - Parameters:
    ///   - lock: the data directory's lock, if the caller holds it and keeps it longer than this member lives.
    ///   - earlier: what the member has left that ran before in this process.
    ///   - onServing: called once, when the member has joined its cluster and serves clients; on an event loop, perhaps
    ///     before this function returns. Never called on a member that stops before.
    ///   - onLifeEnd: called, perhaps more than once, when the member is to be stopped; on any thread.
    /// - Throws: `StartError` or `ConfigurationError`, one line that names what is wrong.
    package static func launch(
        _ configuration: ServerConfiguration, lock: DirectoryLock? = nil, after earlier: Remains? = nil, logger: Logger,
        logQueue: LogQueue,
        onServing: @escaping @Sendable () -> Void, onLifeEnd: @escaping @Sendable (LifeEnd) -> Void
    ) async throws -> MartletServer {
        let held = try lock ?? StoreDirectory.lock(configuration)
        let ownLock = lock == nil ? held : nil
        let group = earlier?.ports.group ?? MultiThreadedEventLoopGroup(numberOfThreads: EventLoops.count)
        var lasting = earlier
        do {
            let remains = try await begin(&lasting, configuration, group, logger)
            let backups =
                earlier == nil ? remains.flags.backups : try BackupThread(configuration.backup, logger: logger)
            return try await launch(
                held, ownLock, configuration, logger, logQueue, remains, backups, onServing, onLifeEnd)
        } catch {
            await lasting?.ports.server.shutdown(gracePeriod: .zero)
            try? await group.shutdownGracefully()
            ownLock?.release()
            throw error
        }
    }

    /// Checks the flags and prepares the ports, unless an earlier member has done so.
    private static func begin(
        _ lasting: inout Remains?, _ configuration: ServerConfiguration, _ group: MultiThreadedEventLoopGroup,
        _ logger: Logger
    ) async throws -> Remains {
        if let lasting { return lasting }
        let flags = try CheckedFlags(configuration, logger: logger)
        let ports = try await ClientPorts(configuration, flags: flags, group: group, logger: logger)
        let remains = Remains(flags: flags, ports: ports)
        lasting = remains
        return remains
    }

    private static func launch(
        _ held: DirectoryLock, _ lock: DirectoryLock?, _ configuration: ServerConfiguration, _ logger: Logger,
        _ logQueue: LogQueue, _ earlier: Remains, _ backups: BackupThread?, _ onServing: @escaping @Sendable () -> Void,
        _ onLifeEnd: @escaping @Sendable (LifeEnd) -> Void
    ) async throws -> MartletServer {
        var random = PRNG(seed: WallClock.nanoseconds() ^ UInt64(getpid()) << 32)
        let (flags, ports, group) = (earlier.flags, earlier.ports, earlier.ports.group)
        let opened = try await OpenedMember(configuration, lock: held, after: earlier, logger: logger, random: &random)
        let (core, backend, options) = (opened.core, opened.backend, opened.options)
        report(core, configuration, logger)
        let stateMachine = core.stateMachine
        try ManagedStart.checkKey(configuration, stateMachine)
        stateMachine.auth.tokens.timeToLive.store(
            UInt64(configuration.authTokenSeconds) * 1_000_000_000, ordering: .relaxed)
        let status = MemberStatus(applied: AppliedStatus(AppliedView(stateMachine)))
        let inboxes = Inboxes(loops: group.makeIterator().map { LoopInbox(eventLoop: $0) })
        backups?.prepare(stateMachine, inboxes)
        let metrics = ports.metrics
        let failStop = FailStop(configuration, log: logQueue)
        let alarms = AlarmProposals(member: core.identity.memberID, replica: inboxes.replica)
        let repair = RepairWatch(
            configuration, attempt: opened.repairAttempt, stateMachine: stateMachine, inboxes: inboxes, alarms: alarms,
            endLife: onLifeEnd)
        let consistency = ConsistencyCheck(
            stateMachine: stateMachine, raft: status.raft, alarms: alarms, repair: repair, logger: logger)
        let side = PeerSide(
            configuration: configuration, stateMachine: stateMachine, backend: backend,
            raft: status.raft, inboxes: inboxes, consistency: consistency, repair: repair, options: options,
            committed: core.replica.committed, timers: group.next(), logger: logger, endLife: onLifeEnd)
        let peers = try side.makeNetwork(tls: flags.peerTLS, group: group, seed: random.next())
        let threads = OwnerThreads(
            core: core, configuration: configuration, autoCompaction: flags.autoCompaction, inboxes: inboxes,
            peers: peers, status: status, alarms: alarms, metrics: metrics, logger: logger, failStop: failStop,
            endLife: onLifeEnd, onMembershipChange: { side.publishMembers(to: peers) })
        func hashCheck(of subject: StoredHashCheck.Subject) -> StoredHashCheck {
            StoredHashCheck(
                of: subject, stateMachine: stateMachine, inboxes: inboxes, peers: peers, loop: group.next(),
                logger: logger)
        }
        repair.adopt(peers: peers, records: hashCheck(of: .records))
        do {
            let peerAddresses = try await PeerSide.start(peers)
            let front = try await Front.open(
                configuration: configuration, ports: ports, tokens: flags.tokens, stateMachine: stateMachine,
                inboxes: inboxes, peers: peers, status: status, logger: logger, logQueue: logQueue, failStop: failStop,
                random: &random)
            side.adopt(monitor: front.monitor)
            if status.applied.isJoining {
                logger.info("waiting for a snapshot from the cluster: clients are served after it has come")
            } else {
                side.adopt(loop: front.loops[0])
                let join: @Sendable () -> Void = {
                    front.join(configuration, stateMachine, logger) {
                        backups?.start(stateMachine, inboxes, status.raft, metrics.backups)
                        repair.noteServing()
                        onServing()
                    }
                }
                let isChecked =
                    repair.isRepaired
                    || configuration.featureGates[.initialCorruptCheck] && StartComparison.isDue(after: core.recovery)
                if isChecked { hashCheck(of: .records).checkStart(failStop, repair, then: join) } else { join() }
            }
            let checks = configuration.hashChecks.map { subject, seconds in
                let check = hashCheck(of: subject)
                check.start(intervalSeconds: seconds, raft: status.raft, alarms: alarms)
                return check
            }
            let upkeep = configuration.pki.map {
                MemberUpkeep(
                    pki: $0, stateMachine: stateMachine, raft: status.raft, side: side, peers: peers, logger: logger
                ).start()
            }
            return MartletServer(
                configuration: configuration, stateMachine: stateMachine, inboxes: inboxes, raft: status.raft,
                peers: peers, front: front, peerAddresses: peerAddresses,
                remains: Remains(flags: flags, ports: ports, backend: backend), hashChecks: checks, threads: threads,
                backups: backups, upkeep: upkeep, lock: lock, logger: logger)
        } catch {
            await end(inboxes, peers, threads)
            throw error
        }
    }

    /// Stops the peer network and the owners' threads. They use the event loops, so they must stop before the loops do.
    private static func end(_ inboxes: Inboxes, _ peers: PeerNetwork, _ threads: OwnerThreads) async {
        inboxes.isStopping.store(true, ordering: .releasing)
        await peers.stop()
        threads.stop()
    }

    private static func report(_ core: MemberParts, _ configuration: ServerConfiguration, _ logger: Logger) {
        logger.info(
            "opened the data directory",
            metadata: [
                "data-dir": "\(configuration.effectiveDataDirectory)", "member-id": "\(core.identity.memberID)",
                "cluster-id": "\(core.identity.clusterID.hex())",
                "first-start": "\(core.recovery.isFirstStart)",
                "stored-index": "\(core.recovery.storedIndex.rawValue)",
                "replayed-entries": "\(core.recovery.replayedEntries)",
                "revision": "\(core.store.currentRevision)",
                "scanned-records": "\(core.store.opening.scannedVersions)",
            ])
        if let fault = core.store.opening.catalogFault {
            logger.warning("read all records because the store's catalog is unusable", metadata: ["reason": "\(fault)"])
        }
        warnOfOtherMembers(core, configuration, logger)
        if core.recovery.tornBytes > 0 {
            logger.warning("cut off the torn tail of the log", metadata: ["bytes": "\(core.recovery.tornBytes)"])
        }
        if !core.recovery.membersForcedOut.isEmpty {
            logger.warning(
                "--force-new-cluster: removing all other members",
                metadata: ["members": "\(core.recovery.membersForcedOut.map(\.description).joined(separator: ","))"])
        }
    }

    /// Warns if `--initial-cluster`, which is ignored after the first start, names peers that the stored cluster does
    /// not have. The operator may expect another cluster. A list that lacks members is normal.
    private static func warnOfOtherMembers(
        _ core: MemberParts, _ configuration: ServerConfiguration, _ logger: Logger
    ) {
        guard !core.recovery.isFirstStart, configuration.pki == nil, !configuration.initialCluster.isEmpty,
            let flag = try? InitialCluster(parsing: configuration.initialCluster)
        else { return }
        let members = core.stateMachine.published.withLock { $0.members }
        let stored = Set(members.flatMap(\.peerURLs))
        let named = Set(flag.names.flatMap { flag.urls(of: $0) ?? [] }.map(\.description))
        guard !members.isEmpty, !named.isSubset(of: stored) else { return }
        let names = members.map { "\($0.name)=\($0.peerURLs.joined(separator: ","))" }.joined(separator: ",")
        logger.warning(
            "--initial-cluster is ignored: the data directory belongs to a cluster with other members",
            metadata: [
                "initial-cluster": "\(configuration.initialCluster)", "members": "\(names)",
            ])
    }

    /// Stops in order. Returns when all acknowledged writes are on disk and all threads have ended.
    package func stop() async {
        await beginStop()
        await front.ports.server.shutdown(gracePeriod: Self.gracePeriod)
        await Self.end(inboxes, peers, threads)
        backups?.stop()
        await front.finish()
        try? await front.ports.group.shutdownGracefully()
        lock?.release()
        logger.info("stopped")
    }

    /// Stops like `stop`, but leaves the ports open for the member that starts next in this process.
    package func suspend() async -> Remains {
        await beginStop()
        await front.withdraw()
        await Self.end(inboxes, peers, threads)
        backups?.stop()
        await front.finish()
        var remains = remains
        remains.applied = stateMachine.store.appliedIndex
        return remains
    }

    private func beginStop() async {
        logger.info("stopping")
        upkeep?.cancel()
        inboxes.isStopping.store(true, ordering: .releasing)
        inboxes.replica.wake()
        await handOver()
    }

    /// Waits until another member leads, if this one leads and there are others. The replica thread transfers the
    /// leadership.
    private func handOver() async {
        let own = stateMachine.identity.memberID.rawValue
        let hasOthers = stateMachine.published.withLock { $0.table.voters.count } > 1
        guard hasOthers, raft.leader.load(ordering: .relaxed) == own else { return }
        let deadline = NIODeadline.now() + .milliseconds(Int64(configuration.electionMilliseconds))
        while raft.leader.load(ordering: .relaxed) == own, NIODeadline.now() < deadline {
            try? await Task.pause(for: .milliseconds(Self.handOverPollMilliseconds))
        }
    }
}
