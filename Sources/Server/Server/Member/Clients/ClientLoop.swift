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

/// The components that the services of one event loop share. The value exists only while the loop is being built.
private struct LoopParts {
    let alarms: ActiveAlarms
    let version: ClusterVersion
    let headers: ResponseHeaders
    let reads: LoopReads
    let authorization: Authorization
    let work: LongWork
    let pinned: PinnedResponses
    let requests: LoopRequests
    let watches: LoopWatches
    let leaderWaiters: LeaderWaiters
    let leaderBound: LeaderBoundStreams
    let sweeps: SweepWaiters
    let membership: MembershipChanges
    let leaderResponses: LeaderResponses
    let leader: LeaderRequests

    init(
        _ context: MemberContext, inbox: LoopInbox, identities: RequestIdentities, random: PRNG, peers: PeerNetwork,
        activity: LoopActivity?
    ) {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        let inboxes = context.inboxes
        let store = stateMachine.store
        let raft = context.status.raft

        alarms = ActiveAlarms(stateMachine: stateMachine, disks: context.status.disks)
        version = ClusterVersion(stateMachine: stateMachine)
        let electionNanoseconds = UInt64(configuration.electionMilliseconds) * 1_000_000
        headers = ResponseHeaders(identity: stateMachine.identity, raft: raft, store: store)
        reads = LoopReads(store: store, pools: context.readers, inbox: inbox, failStop: context.failStop)
        authorization = Authorization(
            auth: stateMachine.auth, tokens: context.flags.tokens,
            acceptsCertificates: configuration.clientCertificateAuth, applied: context.status.applied)
        work = LongWork(eventLoop: inbox.eventLoop)
        pinned = PinnedResponses()

        requests = LoopRequests(
            eventLoop: inbox.eventLoop, identities: identities,
            limits: RequestLimits(
                electionNanoseconds: electionNanoseconds, requestBytesMax: configuration.maxRequestBytes),
            backlog: ProposalBacklog(loopCount: inboxes.loops.count, waitingBytes: context.status.writes.waitingBytes),
            path: ReplicaPath(store: store, raft: raft, inboxes: inboxes, eventLoop: inbox.eventLoop), reads: reads,
            authorization: authorization, slowReads: context.metrics.slowReadIndexes, logger: context.logger,
            pinned: pinned, work: work, activity: activity)
        watches = Self.makeWatches(context, inbox, work, reads, random)
        leaderWaiters = LeaderWaiters(raft: raft, timeout: requests.timeout)
        leaderBound = LeaderBoundStreams(raft: raft, electionNanoseconds: electionNanoseconds)
        sweeps = SweepWaiters(store: store, inboxes: inboxes)

        membership = MembershipChanges(
            requests: requests, settings: MembershipChanges.Settings(configuration), stateMachine: stateMachine,
            status: context.status, peers: peers, metrics: context.metrics)
        leaderResponses = LeaderResponses(
            requests: requests, leases: LeaseResponses(lessor: stateMachine.lessor), membership: membership,
            headers: headers, raft: raft, applied: context.status.applied)
        leader = LeaderRequests(
            eventLoop: inbox.eventLoop, own: stateMachine.identity.memberID, raft: raft, peers: peers,
            answers: leaderResponses,
            growth: GrowthGuard(configuration, stateMachine), timeout: requests.timeout)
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
}

extension LoopServices {
    fileprivate init(_ context: MemberContext, inbox: LoopInbox, parts: LoopParts) {
        let configuration = context.configuration
        let stateMachine = context.stateMachine
        let inboxes = context.inboxes
        let metrics = context.metrics
        let logger = context.logger
        let raft = context.status.raft
        let applied = context.status.applied
        let version = parts.version
        let headers = parts.headers
        let authorization = parts.authorization
        let requests = parts.requests

        let quota = SpaceQuota(bytes: configuration.quotaBytes)
        let renewals = configuration.volatile.durableURL.map { _ in RenewalRoom(store: stateMachine.store, quota: quota)
        }
        let admission = WriteAdmission(
            requests: requests, member: stateMachine.identity.memberID,
            quota: quota, renewals: renewals, status: context.status,
            refusals: metrics.proposalsFailed, logger: logger)
        let transactions = ReadOnlyTransactions(
            stateMachine: stateMachine, authorization: authorization, applied: applied, headers: headers,
            reads: parts.reads, pinned: parts.pinned, work: parts.work)

        kv = KVService(
            requests: requests, admission: admission, sweeps: parts.sweeps, authorization: authorization,
            reads: parts.reads, transactions: transactions, headers: headers, raft: raft, applied: applied,
            ranges: metrics.rangeTotal, transactionOperationsMax: configuration.maxTxnOperations, pinned: parts.pinned,
            durations: metrics.calls.of(loop: inboxes.loops.firstIndex { $0 === inbox } ?? 0))
        lease = LeaseService(
            requests: requests, leader: parts.leader, admission: admission,
            permissions: LeasePermissions(
                authorization: authorization, requests: requests, lessor: stateMachine.lessor), headers: headers)
        cluster = ClusterService(
            requests: requests, leader: parts.leader, leaderWaiters: parts.leaderWaiters, headers: headers,
            stateMachine: stateMachine, raft: raft, replica: inboxes.replica, membership: parts.membership,
            addsByTokenOnly: configuration.pki != nil)
        watch = WatchService(watches: parts.watches, authorization: authorization, pinned: parts.pinned)

        maintenance = MaintenanceService(
            requests: requests, headers: headers, store: stateMachine.store, status: context.status,
            alarms: parts.alarms, version: version, inboxes: inboxes, metrics: metrics,
            quotaBytes: configuration.quotaBytes)
        downgrade = DowngradeService(requests: requests, headers: headers, version: version, logger: logger)
        health = HealthService(
            inboxes: inboxes, applied: applied, disks: context.status.disks,
            pausesForDefragment: configuration.featureGates[.stopServiceOnDefragment])
        snapshot = SnapshotService(
            store: stateMachine.store, identity: stateMachine.identity, inboxes: inboxes,
            durations: metrics.snapshotDuration, version: version, logger: logger)
        auth = AuthService(
            requests: requests, authorization: authorization, tokens: context.flags.tokens,
            passwords: PasswordHasher(cost: configuration.bcryptCost), headers: headers)
    }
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
    let pinned: PinnedResponses
    private let store: Store
    /// Nil on all loops but the first.
    private var stalls: StallSampler?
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
        let applied = context.status.applied

        self.inbox = inbox
        self.activity = activity
        store = stateMachine.store
        tickInterval = .milliseconds(Int64(min(max(configuration.watchProgressNotifySeconds * 100, 20), 500)))

        let parts = LoopParts(
            context, inbox: inbox, identities: identities, random: random, peers: peers, activity: activity)
        requests = parts.requests
        leaderResponses = parts.leaderResponses
        watches = parts.watches
        reads = parts.reads
        leaderWaiters = parts.leaderWaiters
        leaderBound = parts.leaderBound
        sweeps = parts.sweeps
        pinned = parts.pinned

        issuing = configuration.pki.map {
            IssuingEndpoints(pki: $0, stateMachine: stateMachine, logger: context.logger)
        }
        joins = configuration.pki.map {
            JoinService(
                eventLoop: inbox.eventLoop, pki: $0, settings: FollowedSettings(configuration),
                requests: parts.requests, leader: parts.leader, membership: parts.membership, peers: peers,
                logger: context.logger)
        }

        services = LoopServices(context, inbox: inbox, parts: parts)
        dispatcher = LoopDispatcher(
            services: services, authorization: parts.authorization, requests: requests, leaderBound: leaderBound,
            raft: context.status.raft, applied: applied, activity: activity)
        consoleKeys = ConsoleEndpoints.KeyAccess(
            store: store, reads: reads, authorization: parts.authorization, applied: applied, dispatcher: dispatcher)
        endpoints = HTTPEndpoints(
            requests: requests, member: stateMachine.identity.memberID, status: context.status, alarms: parts.alarms,
            clusterVersion: parts.version, metrics: context.metrics, collector: collector)

        if inbox === context.inboxes.loops.first {
            stalls = StallSampler(status: context.status, metrics: context.metrics, logger: context.logger)
        }

        inbox.whenFilled { [unowned self] in receive() }
        scheduleTick()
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
        stalls?.tick()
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
