import MartletAuth
import MartletConsole
import MartletDiagnosis
import MartletIOInterfaces
import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletTransport
import MartletWatch
import NIOCore
import Synchronization

/// Gives the console the figures of this member. Any thread.
final class ConsoleSource: MonitoredMember {
    private static let timeout = TimeAmount.milliseconds(1500)

    private let configuration: ServerConfiguration
    private let stateMachine: StateMachine
    private let status: MemberStatus
    private let metrics: ServerMetrics
    private let peers: PeerNetwork
    private let firstMembers: [ClusterMember]
    private let loops: [NIOLoopBound<ClientLoop>]
    private let files: HostFiles
    private let flags: [FlagReport]
    private let peerPortGap: PeerPortGap?
    private let quotaBytes: Int64
    private let workload: Mutex<WorkloadMeter>
    private let startTime = Double(WallClock.nanoseconds()) / 1e9
    private let start = NIODeadline.now()

    init(
        configuration: ServerConfiguration, stateMachine: StateMachine, status: MemberStatus, metrics: ServerMetrics,
        peers: PeerNetwork, firstMembers: [ClusterMember], inboxes: Inboxes, loops: [NIOLoopBound<ClientLoop>]
    ) {
        self.configuration = configuration
        self.stateMachine = stateMachine
        self.status = status
        self.metrics = metrics
        self.peers = peers
        self.firstMembers = firstMembers
        self.loops = loops
        files = HostFiles(configuration, maintenance: inboxes.maintenance)
        flags = configuration.sharedFlags
        peerPortGap = configuration.peerPortGap
        quotaBytes = configuration.quotaBytes
        workload = Mutex(WorkloadMeter(stateMachine.store, quotaBytes: Int(max(0, quotaBytes)), seconds: 0))
    }

    var wallTime: Double { Double(WallClock.nanoseconds()) / 1e9 }
    private var uptimeSeconds: Double { Double((NIODeadline.now() - start).nanoseconds) / 1e9 }

    func counters() -> MemberCounters {
        var counters = MemberCounters()
        counters.revision = stateMachine.store.currentRevision
        counters.reads = metrics.rangeTotal.current + stateMachine.operations.ranges.load(ordering: .relaxed)
        counters.usedBytes = status.applied.liveBytes.load(ordering: .relaxed)
        counters.leaderChanges = metrics.leaderChanges.current
        counters.syncCounts = metrics.walFsync.bucketCounts
        counters.commitCounts = metrics.backendCommit.bucketCounts
        return counters
    }

    func sampleWrites() {
        workload.withLock { $0.sample(stateMachine.store, seconds: uptimeSeconds) }
    }

    func report(on loop: any EventLoop) -> EventLoopFuture<MemberReport> {
        files.refresh(on: loop).map { self.report() }
    }

    private func report() -> MemberReport {
        var report = MemberReport()
        report.version = ProductVersion.product
        report.flags = flags
        report.isCodeLockRefused = CodeLock.isRefused
        report.peerPortGap = peerPortGap?.rawValue ?? ""
        report.time = wallTime
        report.startTime = startTime
        report.uptimeSeconds = uptimeSeconds

        let leader = MemberID(status.raft.leader.load(ordering: .relaxed))
        report.leader = leader == .none ? "" : leader.description
        report.isRecovering = status.raft.isRecovering.load(ordering: .relaxed)
        report.isCommitStalled = status.ownStalls().contains(.commits)
        report.start = metrics.start.report
        report.term = Int(clamping: status.raft.term.load(ordering: .relaxed))
        report.appliedIndex = Int(clamping: status.applied.appliedIndex.load(ordering: .relaxed))
        report.commitIndex = max(report.appliedIndex, Int(clamping: status.raft.commitIndex.load(ordering: .relaxed)))
        report.alarms = ActiveAlarms(stateMachine: stateMachine, disks: status.disks).current.map {
            AlarmReport(member: $0.member.description, kind: $0.kind.name)
        }

        report.store = StoreReport(stateMachine.store, quotaBytes: quotaBytes)
        report.store.compactionTime = Double(metrics.lastCompactionSeconds.load(ordering: .relaxed))
        let leases = stateMachine.lessor.counters
        report.store.leases = leases.leases
        report.store.leasedKeys = leases.attachedKeys

        let isOnDisk = configuration.volatile.durableURL == nil
        if isOnDisk { report.wear = workload.withLock { $0.wear } }
        report.growth = workload.withLock { $0.growth }

        report.disk.isFull = status.disks.isFull
        report.disk.busySeconds = Double(status.busyNanoseconds(now: SystemClock().now())) / 1e9
        let history: StallHistory = metrics.stalls.withLock { $0 }
        report.disk.recentStalls = history.count
        report.disk.longestStallSeconds = history.longestSeconds

        report.backupIntervalSeconds = metrics.backups.intervalSeconds
        report.backupTime = Double(metrics.backups.lastSuccessSeconds)
        report.backupFailures = metrics.backups.failures.current
        report.backupChangesIntervalSeconds = metrics.backups.changesIntervalSeconds
        report.backupLagSeconds = metrics.backups.lagSeconds
        report.backups = metrics.backups.report

        (report.certificates, report.disk.freeBytes) = files.latest
        report.access = AccessReport(configuration, peers, metrics.clientCertificates, now: report.time)
        report.access.openURLs = configuration.openURLs(hasUsers: stateMachine.auth.isEnabled.load(ordering: .relaxed))

        let repairs = status.raft.peerRepairs.withLock { $0 }
        report.peerRepairs = peers.statuses().filter(\.isConnected).compactMap { peer in
            repairs[peer.member].map { PeerRepair(member: peer.member.description, receivedBytes: $0) }
        }
        report.peerFailures = peers.statuses().filter { !$0.isConnected }.compactMap { peer in
            peer.lastError.map { PeerFailure(member: peer.member.description, reason: $0) }
        }
        report.peersCatchingUp = peers.statuses().filter(isCatchingUp).map(\.member.description)
        return report
    }

    private func isCatchingUp(_ peer: PeerStatus) -> Bool {
        guard peer.activeSince != nil else { return false }
        if let bytes = peer.snapshotBytesConsumed, bytes > 0 { return true }
        return status.raft.catchUp.withLock { $0.isCatchingUp(peer.member, now: SystemClock().now()) }
    }

    func takeLoopFigures(on loop: any EventLoop) -> EventLoopFuture<[LoopFigures]> {
        gather(on: loop) { client in
            guard var figures = client.activity?.take() else { return [] }

            let watches = client.watches.counters
            figures.watchers = watches.watchers
            figures.slowWatchers = watches.slowWatchers
            figures.pendingRevisions = Int(watches.pendingRevisions)
            figures.eventsSent = Int(watches.eventsSent)
            figures.noteLateReaders(client.pinned.lateReaders)
            return [figures]
        }
    }

    func watchedKeys(on loop: any EventLoop) -> EventLoopFuture<[(key: Bytes, watchers: Int)]> {
        gather(on: loop) { $0.watches.watchedKeys }
    }

    private func gather<Item: Sendable>(
        on loop: any EventLoop, _ items: @escaping @Sendable (ClientLoop) -> [Item]
    ) -> EventLoopFuture<[Item]> {
        let parts = loops.map { client in client.eventLoop.submit { items(client.value) } }
        return EventLoopFuture.whenAllSucceed(parts, on: loop).map { $0.flatMap { $0 } }
    }

    func membership() -> ClusterReport {
        var cluster = ClusterReport()
        cluster.id = stateMachine.identity.clusterID.hex()
        let bootstrap = stateMachine.bootstrap.load(ordering: .acquiring)
        cluster.bootstrap = bootstrap == 0 ? "" : bootstrap.hex()
        cluster.observer = stateMachine.identity.memberID.description

        cluster.members = stateMachine.published.withLock { $0.members }.map {
            var member = ObservedMember(
                id: $0.id.description, name: $0.name, isLearner: $0.isLearner, peerURLs: $0.peerURLs,
                clientURLs: $0.clientURLs)
            member.isStoreOnly = $0.isStoreOnly
            member.isContainer = $0.role == .storeOnlyContainer
            return member
        }

        // A member that waits for its first snapshot knows only its peers' IDs, and the names from its start.
        if cluster.members.isEmpty {
            let ids = [cluster.observer] + peers.statuses().map { $0.member.description }
            cluster.members = ids.map { id in
                let named: ClusterMember? = firstMembers.first { $0.id.description == id && !$0.name.isEmpty }
                return ObservedMember(id: id, name: named?.name ?? id, isLearner: false)
            }
        }
        return cluster
    }

    func ask(_ id: String, on loop: any EventLoop) -> EventLoopFuture<Bytes?> {
        let promise = loop.makePromise(of: Bytes?.self)
        let member = MemberID(UInt64(id, radix: 16) ?? 0)
        peers.call(to: member, method: PeerCallKind.report.number, body: Bytes(), timeout: Self.timeout) { result in
            switch result {
            case .success(let bytes): promise.succeed(bytes)
            case .failure(let failure): promise.succeed(failure.status.code == .unimplemented ? Bytes() : nil)
            }
        }
        return promise.futureResult
    }
}

extension ServerConfiguration {
    /// The flags that should be equal on all members. The metrics port shows them, so none names a file or a secret.
    fileprivate var sharedFlags: [FlagReport] {
        let values: [(String, any CustomStringConvertible)] = [
            ("quota-backend-bytes", quotaBytes), ("heartbeat-interval", heartbeatMilliseconds),
            ("election-timeout", electionMilliseconds), ("pre-vote", preVote), ("max-request-bytes", maxRequestBytes),
            ("max-txn-ops", maxTxnOperations), ("max-learners", learnersMax),
            ("strict-reconfig-check", strictReconfigCheck), ("auto-compaction-mode", autoCompactionMode.rawValue),
            ("auto-compaction-retention", autoCompactionRetention.nonEmpty ?? "0"),
            ("auth-token", authToken.hasPrefix("jwt") ? "jwt" : "simple"), ("auth-token-ttl", authTokenSeconds),
            ("backup-changes-interval", "\(backup.changesIntervalSeconds)s"),
            ("client-cert-auth", clientCertificateAuth), ("unsafe-no-fsync", unsafeNoFsync),
        ]
        return values.map { FlagReport(name: $0, value: $1.description) } + backup.sharedFlags
    }
}
