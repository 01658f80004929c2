import Logging
import MartletConsole
import MartletDiagnosis
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import MartletWatch
import NIOCore
import Synchronization

/// The services of one event loop.
struct LoopServices {
    let kv: KVService
    let lease: LeaseService
    let cluster: ClusterService
    let watch: WatchService
    let maintenance: MaintenanceService
    let downgrade: DowngradeService
    let health: HealthService
    let snapshot: SnapshotService
    let auth: AuthService
}

/// One event loop that serves clients. It creates the loop's services, passes them the contents of the loop's inbox,
/// and runs their timers.
///
/// Owner: the event loop.
final class ClientLoop {
    let requests: LoopRequests
    /// Responds to the requests that other members forward to this one as the leader.
    let leaderResponses: LeaderResponses
    let watches: LoopWatches
    let dispatcher: LoopDispatcher
    let endpoints: HTTPEndpoints
    /// This property and `joins` are nil unless the cluster has its own CA.
    let issuing: IssuingEndpoints?
    let joins: JoinService?
    let consoleKeys: ConsoleEndpoints.KeyAccess
    /// Nil without the console.
    let activity: LoopActivity?

    private let services: LoopServices
    private let inbox: LoopInbox
    private let reads: LoopReads
    private let leaderWaiters: LeaderWaiters
    private let leaderBound: LeaderBoundStreams
    private let sweeps: SweepWaiters
    let pinned = PinnedResponses()
    private let store: Store
    /// Calls `tick`, and keeps the loop's services alive until `stop`.
    private var timer: Scheduled<Void>?
    /// A tenth of the interval of progress notifications, limited to between 20 and 500 ms.
    private let tickInterval: TimeAmount

    /// - Parameters:
    ///   - inbox: this loop's inbox in `inboxes`.
    ///   - identities: the source of this loop's request IDs.
    init(
        _ context: MemberContext, inbox: LoopInbox, identities: RequestIdentities, random: PRNG, peers: PeerNetwork,
        collector: MetricsCollector, activity: LoopActivity?
    ) {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        let inboxes = context.inboxes
        let status = context.status
        let metrics = context.metrics
        let tokens = context.flags.tokens
        let logger = context.logger
        let failStop = context.failStop
        let store = stateMachine.store
        let identity = stateMachine.identity
        let raft = status.raft
        let applied = status.applied
        let disks = status.disks

        let alarms = ActiveAlarms(stateMachine: stateMachine, disks: disks)
        let version = ClusterVersion(stateMachine: stateMachine)
        let electionNanoseconds = UInt64(configuration.electionMilliseconds) * 1_000_000
        let headers = ResponseHeaders(identity: identity, raft: raft, store: store)
        let reads = LoopReads(store: store, pools: context.readers, inbox: inbox, failStop: failStop)
        let authorization = Authorization(
            auth: stateMachine.auth, tokens: tokens, acceptsCertificates: configuration.clientCertificateAuth,
            applied: applied)
        let work = LongWork(eventLoop: inbox.eventLoop)

        self.inbox = inbox
        self.reads = reads
        self.store = store
        self.activity = activity
        tickInterval = .milliseconds(Int64(min(max(configuration.watchProgressNotifySeconds * 100, 20), 500)))

        requests = LoopRequests(
            eventLoop: inbox.eventLoop, identities: identities,
            limits: RequestLimits(
                electionNanoseconds: electionNanoseconds, requestBytesMax: configuration.maxRequestBytes),
            backlog: ProposalBacklog(loopCount: inboxes.loops.count, waitingBytes: status.writes.waitingBytes),
            path: ReplicaPath(store: store, raft: raft, inboxes: inboxes, eventLoop: inbox.eventLoop), reads: reads,
            authorization: authorization, slowReads: metrics.slowReadIndexes, logger: logger,
            pinned: pinned, work: work, activity: activity)
        watches = Self.makeWatches(context, inbox, work, reads, random)
        leaderWaiters = LeaderWaiters(raft: raft, timeout: requests.timeout)
        leaderBound = LeaderBoundStreams(raft: raft, electionNanoseconds: electionNanoseconds)
        sweeps = SweepWaiters(store: store, inboxes: inboxes)

        let membership = MembershipChanges(
            requests: requests, settings: MembershipChanges.Settings(configuration), stateMachine: stateMachine,
            raft: raft, peers: peers, metrics: metrics)
        leaderResponses = LeaderResponses(
            requests: requests, leases: LeaseResponses(lessor: stateMachine.lessor), membership: membership,
            headers: headers, raft: raft, applied: applied)
        let leader = LeaderRequests(
            eventLoop: inbox.eventLoop, own: identity.memberID, raft: raft, peers: peers, answers: leaderResponses,
            growth: GrowthGuard(configuration, stateMachine), timeout: requests.timeout)

        issuing = configuration.pki.map { IssuingEndpoints(pki: $0, stateMachine: stateMachine, logger: logger) }
        joins = configuration.pki.map { [requests] in
            JoinService(
                eventLoop: inbox.eventLoop, pki: $0, settings: FollowedSettings(configuration), requests: requests,
                leader: leader, membership: membership, peers: peers, logger: logger)
        }

        let admission = WriteAdmission(
            requests: requests, member: identity.memberID, quota: SpaceQuota(bytes: configuration.quotaBytes),
            status: status, refusals: metrics.proposalsFailed, logger: logger)
        let transactions = ReadOnlyTransactions(
            stateMachine: stateMachine, authorization: authorization, applied: applied, headers: headers, reads: reads,
            pinned: pinned, work: work)
        services = LoopServices(
            kv: KVService(
                requests: requests, admission: admission, sweeps: sweeps, authorization: authorization, reads: reads,
                transactions: transactions,
                headers: headers, raft: raft, applied: applied, ranges: metrics.rangeTotal,
                transactionOperationsMax: configuration.maxTxnOperations, pinned: pinned,
                durations: metrics.calls.of(loop: inboxes.loops.firstIndex { $0 === inbox } ?? 0)),
            lease: LeaseService(
                requests: requests, leader: leader, admission: admission,
                permissions: LeasePermissions(
                    authorization: authorization, requests: requests, lessor: stateMachine.lessor),
                headers: headers),
            cluster: ClusterService(
                requests: requests, leader: leader, leaderWaiters: leaderWaiters, headers: headers,
                stateMachine: stateMachine, raft: raft, replica: inboxes.replica, membership: membership,
                addsByTokenOnly: configuration.pki != nil),
            watch: WatchService(watches: watches, authorization: authorization),
            maintenance: MaintenanceService(
                requests: requests, headers: headers, store: store, raft: raft, applied: applied, disks: disks,
                alarms: alarms, version: version, inboxes: inboxes, metrics: metrics,
                quotaBytes: configuration.quotaBytes),
            downgrade: DowngradeService(requests: requests, headers: headers, version: version, logger: logger),
            health: HealthService(
                inboxes: inboxes, applied: applied, disks: disks,
                pausesForDefragment: configuration.featureGates[.stopServiceOnDefragment]),
            snapshot: SnapshotService(
                store: store, identity: identity, inboxes: inboxes, durations: metrics.snapshotDuration,
                version: version, logger: logger),
            auth: AuthService(
                requests: requests, authorization: authorization, tokens: tokens,
                passwords: PasswordHasher(cost: configuration.bcryptCost), headers: headers))

        dispatcher = LoopDispatcher(
            services: services, authorization: authorization, requests: requests, leaderBound: leaderBound, raft: raft,
            applied: applied, activity: activity)
        consoleKeys = ConsoleEndpoints.KeyAccess(
            store: store, reads: reads, authorization: authorization, applied: applied, dispatcher: dispatcher)
        endpoints = HTTPEndpoints(
            requests: requests, member: identity.memberID, raft: raft, applied: applied, disks: disks, alarms: alarms,
            clusterVersion: version, metrics: metrics, collector: collector)

        inbox.whenFilled { [unowned self] in receive() }
        scheduleTick()
    }

    private static func makeWatches(
        _ context: MemberContext, _ inbox: LoopInbox, _ work: LongWork, _ reads: LoopReads, _ random: PRNG
    ) -> LoopWatches {
        let configuration = context.configuration
        let status = context.status
        var options = WatchConfiguration()
        options.progressIntervalNanoseconds = UInt64(configuration.watchProgressNotifySeconds * 1e9)
        options.fragmentBytesMax = configuration.maxRequestBytes + (512 << 10)

        let store = context.stateMachine.store
        let identity = context.stateMachine.identity
        let raft = status.raft
        return LoopWatches(
            inbox: inbox, work: work, store: store, reads: reads, configuration: options, applied: status.applied,
            random: random
        ) {
            WatchIdentity(
                clusterID: identity.clusterID, memberID: identity.memberID.rawValue,
                raftTerm: raft.term.load(ordering: .relaxed))
        }
    }

    private func receive() {
        let content = inbox.take()
        requests.receive(content)
        if !content.finishedReads.isEmpty { reads.receive(finished: content.finishedReads) }
        if content.hasMemberNews {
            leaderWaiters.release()
            leaderBound.release()
        }
        if content.sweptRevision > 0 { sweeps.release(through: content.sweptRevision) }
        for job in content.jobs { job() }
        if content.revision > 0 { watches.receive(revision: content.revision) }
    }

    private func scheduleTick() {
        timer = inbox.eventLoop.assumeIsolated().scheduleTask(in: tickInterval) { [self] in tick() }
    }

    private func tick() {
        // A busy loop takes `stop` and a due tick in one batch, and the cancellation then comes too late. A new timer
        // would keep these services and their store for ever.
        guard timer != nil else { return }

        scheduleTick()
        requests.tick()
        reads.tick()
        leaderWaiters.release()
        leaderBound.tick()
        services.health.tick()
        sweeps.tick()
        watches.tick()
        pinned.tick(compactRevision: store.compactRevision)
    }

    /// Fails all waiting requests when the server stops.
    func stop() {
        timer.take()?.cancel()
        requests.stop()
        reads.stop()
        leaderWaiters.stop()
        sweeps.stop()
    }
}
