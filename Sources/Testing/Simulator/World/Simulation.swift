import MartletLeasing
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWriteAheadLog

/// One run. Simulator.swift describes how it works.
package final class Simulation {
    enum Phase: UInt64 { case safety = 1, majority, convergence, stall, failover, slowDisks, restoration, end }

    static let clusterID: UInt64 = 0xc1

    package let options: SimulationOptions
    let trace = Trace()
    var counters = SimulationCounters()

    var random: PRNG
    var queue = EventQueue()
    /// The simulated time since the start of the run, nanoseconds.
    var now: UInt64 = 0
    var step = 0
    var phase = Phase.safety

    var network: Network
    var machines: [Machine] = []
    /// See `useAddresses`.
    var usesAddresses = false
    var clients: [Client] = []
    var watchers: [Watcher] = []
    /// Requests that clients wait for, by identity.
    var waiting: [UInt64: Waiting] = [:]
    /// Requests on their way to the leader, by identity.
    var forwardedCalls: [UInt64: ForwardedCall] = [:]
    var nextRequestID: UInt64 = 0
    var transfers: [SnapshotTransfer?] = []
    var faults: [Fault] = []
    /// All configurations in the order of the log.
    var configurations: [ConfigurationState] = []
    /// The index of the entry that made the newest configuration.
    var configurationIndex = LogIndex.zero
    /// The request for a membership change that has no response yet.
    var pendingChange: PendingChange?

    // Checkers.
    let history: CommittedHistory
    var linearizability = LinearizabilityChecker()
    var durability = DurabilityChecker()
    var recovery = RecoveryChecker()
    var stateHash = StateHashChecker()
    var revisions = RevisionChecker()
    var election = ElectionChecker()
    var leases: LeaseChecker
    var consistency = ConsistencyChecker()
    var responses = ResponseChecker()
    /// The time when the faults ended and the majority phase began.
    var healedAt: UInt64?
    /// True once a write that was sent after `healedAt` has been acknowledged.
    var hasProgressed = false

    /// - Parameter print: receives a line for every event.
    package init(_ options: SimulationOptions, print: ((String) -> Void)? = nil) {
        self.options = options
        random = PRNG(seed: options.seed)

        network = Network(
            options: options.network, capacity: options.machineCount, random: PRNG(seed: random.next()))
        network.doublesProposals = options.bug == .doubleProposal
        network.splitsAppends = options.bug == .commitByCount

        history = CommittedHistory(ttlSecondsMin: LessorConfiguration().ttlSecondsMin)
        leases = LeaseChecker(driftPermille: UInt64(options.driftPermille) * 2 + 20)
        trace.print = print

        makeMachines()
        for index in 0..<options.clientCount { clients.append(Client(index: index, random: PRNG(seed: random.next()))) }
        for index in 0..<options.watcherCount {
            watchers.append(Watcher(index: index, random: PRNG(seed: random.next())))
        }
    }

    private func makeMachines() {
        var members = (0..<options.memberCount).map { Self.member($0) }
        if options.hasStoreOnly { members[members.count - 1].role = .storeOnlyHost }
        // As in production, the initial members do not know each other's client URLs.
        if members.count > 1 { for index in members.indices { members[index].clientURLs = [] } }
        if options.hasTokens {
            for index in members.indices { members[index].key = MachineKeys.initialMember(index).key }
        }

        let voters = ConfigurationState(voters: members.map(\.id))
        configurations = [voters]

        for index in 0..<options.machineCount {
            let cluster: MemberFlags.Cluster =
                index < options.memberCount
                ? .new(clusterID: Self.clusterID, members: members)
                : .joining(clusterID: Self.clusterID, members: members)
            var flags = MemberFlags(memberID: Self.member(index).id, cluster: cluster)
            flags.repairs = options.repairs
            flags.forceNewCluster = options.leavesForceOn && index == 0
            let core = drawMemberOptions()

            let drift = options.driftPermille
            let rate = UInt64(1000 - drift + random.next(in: 0..<2 * drift + 1))
            let start = 1_000_000_000_000 + UInt64(random.next(in: 0..<1_000_000_000))
            machines.append(
                Machine(
                    index: index, options: core, flags: flags, clock: MachineClock(ratePermille: rate, start: start),
                    random: PRNG(seed: random.next())))

            machines[index].readsLater = options.stallsReads
            if index < options.memberCount { machines[index].status = .down }
            if options.hasTokens {
                machines[index].keys = index < members.count ? .initialMember(index) : MachineKeys()
            }
        }
    }

    /// The options of one member. The replica's byte limits are drawn for each member separately.
    private func drawMemberOptions() -> MemberOptions {
        var core = MemberOptions(dataDirectory: Machine.dataDirectory)
        core.preVote = options.preVote && options.bug != .ignorePreVote
        if options.bug == .voteWhileRecovering || options.bug == .acceptBlindly {
            core.replica.listeningElections = 0
        }

        core.log.segmentBytes = options.segmentBytes
        core.log.retainedBytes = options.retainedBytes
        // Blocks and pages are small, so that the small segments have many of them.
        core.log.geometry = DiskGeometry(blockBytes: 512, pageBytes: 1024)
        if options.sparesFlash {
            core.log.paddedBytesMax = 768
            core.leases.deferredSecondsMin = 0
            core.leases.deferralNanoseconds = 300_000_000
        }
        core.log.recyclesSegments = options.recyclesSegments

        core.store.tailBytesMax = options.tailBytesMax
        core.store.markBytesMin = options.markBytesMin
        core.store.hashesCompactions = true
        if options.actsLarge {
            core.store.verifiedAtOpeningBytesMax = 0
            core.store.batchDeletionsMax = 40
            core.store.largeDeletionKeysMin = 2
            core.replica.missedBytesMin = 500
        }

        if options.bug == .reuseTerms { core.firstTermStepMax = 1 }
        core.replica.recentEntriesBytesMax = [0, 2000, 32 << 20][random.next(in: 0..<3)]
        core.replica.logReadBytesMax = [200, 4000, 4 << 20][random.next(in: 0..<3)]
        // Few runs are without a leader for the default seven seconds.
        if options.bug == .keepRefused { core.replica.heldTicksMax = 5 }
        if options.stallsReads { core.replica.unappliedBytesMax = 30_000 }
        if options.bug != .unboundedAhead { core.replica.unsyncedBytesMax = options.stall.unsyncedBytesMax }

        core.hashStride = options.hashStride
        core.leases.checkpointIntervalNanoseconds = options.checkpointSeconds * Duration.second

        return core
    }

    static func member(_ index: Int) -> ClusterMember {
        ClusterMember(
            id: MemberID(UInt64(index) + 1), name: "m\(index)", peerURLs: ["http://m\(index):2380"],
            clientURLs: ["http://m\(index):2379"])
    }

    func machine(_ id: MemberID) -> Machine? {
        id.rawValue >= 1 && id.rawValue <= UInt64(machines.count) ? machines[Int(id.rawValue) - 1] : nil
    }

    // MARK: The run

    /// Runs to the end or to the first violation.
    package func run() -> SimulationReport {
        var violation: Violation?
        do throws(Violation) {
            try begin()
            try runSafety()
            try runMajority()
            try runConvergence()

            if let incident = options.stall.incident { try runStall(with: incident) }
            if let failure = options.leaderFailure { try runFailover(failure) }
            if let nanoseconds = options.slowSyncNanoseconds { try runSlowDisks(syncNanoseconds: nanoseconds) }
            if options.restoresDisks { try runRestoration() }
            if let mishap = options.mishap { try runMishap(mishap) }
            trace.note(.phase, time: now, UInt64(step), 0, 0, "end")
        } catch {
            // A cluster without an intact quorum must wait for its operator, so a lack of progress is no violation
            // then.
            let mayWait = error.checker == "liveness" && !hasIntactQuorum && phase != .restoration
            if !mayWait { violation = error }
        }
        return report(violation)
    }

    /// The results so far. If a trap has stopped the run's thread, another thread calls this.
    package func report(_ violation: Violation?) -> SimulationReport {
        counters.elections = election.elections
        counters.leasesExpired = leases.expired
        counters.watchEvents = watchers.reduce(0) { $0 + $1.received }
        return SimulationReport(
            options: options, violation: violation, traceHash: trace.hash, steps: step, virtualNanoseconds: now,
            counters: counters, lastLines: trace.lastLines)
    }

    private func begin() throws(Violation) {
        trace.note(.begin, time: 0, options.seed)
        for machine in machines where machine.status == .down { try start(machine) }

        for client in clients {
            queue.add(.client(client.index, request: 0), at: UInt64(random.next(in: 0..<100_000_000)))
        }
        for watcher in watchers { queue.add(.watcher(watcher.index), at: UInt64(random.next(in: 0..<500_000_000))) }

        scheduleNemesis()
        beginDamage()
    }

    /// Handles the next event. Returns false if there is none.
    func advance() throws(Violation) -> Bool {
        guard let (time, event) = queue.next() else { return false }
        now = max(now, time)
        step += 1
        if phase == .restoration, !event.isOfMembers { return true }

        switch event {
        case .turn(let member, let incarnation, let turn):
            let machine = machines[member]
            if machine.incarnation == incarnation { try take(machine, turn) }
        case .deliver(let envelope): deliver(envelope)
        case .unreachable(let member, let incarnation, let peer):
            let machine = machines[member]
            if machine.incarnation == incarnation { hand(machine, .unreachable(machines[peer].id)) }
        case .disconnected(let member, let incarnation, let peer):
            let machine = machines[member]
            if machine.incarnation == incarnation { hand(machine, .disconnected(machines[peer].id)) }
        case .connected(let member, let incarnation, let peer):
            let machine = machines[member]
            if machine.incarnation == incarnation { connected(machine, to: machines[peer]) }
        case .snapshotChunk(let transfer): try continueTransfer(transfer)
        case .client(let client, let request): try wakeClient(client, request)
        case .backlog(let member, let incarnation):
            if machines[member].incarnation == incarnation { try proposeWaiting(machines[member]) }
        case .forwardedCall(let id, let attempt, let step): try take(step, of: id, attempt: attempt)
        case .publication(let member, let incarnation, let step):
            if machines[member].incarnation == incarnation { try retryPublication(machines[member], step: step) }
        case .watcher(let watcher): try wakeWatcher(watcher)
        case .identity(let member, let incarnation, let action):
            if machines[member].incarnation == incarnation { execute(action, at: machines[member]) }
        case .linkCheck(let member, let incarnation):
            if machines[member].incarnation == incarnation { checkLinks(of: machines[member]) }
        case .nemesis: try disturb()
        case .start(let member): if !machines[member].isLeftOut { try start(machines[member]) }
        case .resume(let member, let incarnation):
            if machines[member].incarnation == incarnation { try resume(machines[member]) }
        case .heal(let fault): heal(fault)
        case .damage: try damage()
        case .operate: try operate()
        case .probe(let member): try probe(machines[member])
        }
        return true
    }

    private func runSafety() throws(Violation) {
        while step < options.stepsMax, now < 120 * Duration.second {
            guard try advance() else { break }
            if step % 2000 == 0 { try checkLogs() }
        }
        try checkLogs()
    }

    /// Draws a number from a range of times.
    func time(_ range: Range<UInt64>) -> UInt64 {
        range.lowerBound + UInt64(random.next(in: 0..<Int(range.upperBound - range.lowerBound)))
    }
}

extension Simulation.Phase {
    /// Its name, for the trace.
    var name: StaticString {
        switch self {
        case .safety: "safety"
        case .majority: "majority"
        case .convergence: "convergence"
        case .stall: "stall"
        case .failover: "failover"
        case .slowDisks: "slow disks"
        case .restoration: "restoration"
        case .end: "end"
        }
    }
}

/// A fault that ends later.
struct Fault {
    enum Kind {
        case cut([(from: Int, to: Int)])
        case fullDisk(member: Int)
        case slowDisks
    }

    var kind: Kind
    var isOver = false
}
