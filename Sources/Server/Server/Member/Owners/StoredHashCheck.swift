import Logging
import MartletMVCC
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletTransport
import NIOCore
import Synchronization

/// Compares the members' hashes of their stored records. `ConsistencyCheck` covers records as they were applied, so it
/// misses a later change that leaves the checksums valid. Any thread.
final class StoredHashCheck: Sendable {
    typealias Marks = [MemberID: MemberHashes]

    /// The base timeout for other members' responses. Twice the duration of this member's own hash is added to it.
    private static let timeout = TimeAmount.seconds(5)
    /// The limit of pending full scans of the store in this process, however many the peers request.
    private static let scansMax = 3
    private static let scans = Atomic<Int>(0)
    /// The time for which a starting member waits for its connections to the others.
    private static let connectTime = TimeAmount.seconds(2)

    private let subject: HashSubject
    private let stateMachine: StateMachine
    private let inboxes: Inboxes
    private let peers: PeerNetwork
    private let loop: any EventLoop
    private let logger: Logger
    private let comparison = Mutex(CompactionComparison())

    init(
        of subject: HashSubject, stateMachine: StateMachine, inboxes: Inboxes, peers: PeerNetwork, loop: any EventLoop,
        logger: Logger
    ) {
        self.subject = subject
        self.stateMachine = stateMachine
        self.inboxes = inboxes
        self.peers = peers
        self.loop = loop
        self.logger = logger
    }

    private var own: MemberID { stateMachine.identity.memberID }
    private var isStopping: Bool { inboxes.isStopping.load(ordering: .relaxed) }

    /// Repeats the check while this object exists and this member leads, and raises the alarm CORRUPT for members that
    /// differ.
    func start(intervalSeconds: Double, raft: RaftStatus, alarms: AlarmProposals) {
        let interval = TimeAmount.milliseconds(max(1, Int64(intervalSeconds * 1000)))
        loop.scheduleRepeatedAsyncTask(initialDelay: interval, delay: interval) { [weak self, loop] task in
            // The event loop outlives a member that restarts.
            guard let self else {
                task.cancel()
                return loop.makeSucceededVoidFuture()
            }

            let isLeader = raft.leader.load(ordering: .relaxed) == own.rawValue
            guard isLeader, !isStopping else { return loop.makeSucceededVoidFuture() }
            return gather().map { self.report($0, to: alarms) }
        }
    }

    /// Compares this member's hashes with its peers' at the start. If `StartComparison` finds this member wrong, begins
    /// a repair or stops the process. Otherwise calls `then`.
    func checkStart(
        _ failStop: FailStop, _ repair: RepairMonitor, since start: NIODeadline = .now(),
        then: @escaping @Sendable () -> Void
    ) {
        let isConnecting = peers.statuses().contains { !$0.isConnected && $0.failures == 0 }
        if isConnecting, .now() < start + Self.connectTime, !isStopping {
            loop.scheduleTask(in: .milliseconds(5)) { self.checkStart(failStop, repair, since: start, then: then) }
            return
        }

        gather().whenSuccess { [self] marks in
            let finding = "\(own) found data inconsistency with peers at revision"
            switch judge(marks) {
            case .agrees: break
            case .undecided(let suspect):
                logger.error("\(finding) \(suspect.first.rawValue): no majority tells which member is right")
            case .differs(let suspect):
                if repair.noteDifference() { return }
                failStop("\(finding) \(suspect.first.rawValue)", remedy: .rebuild(nil))
            }

            logger.info("finished initial corruption check", metadata: Self.count(marks))
            if !isStopping { then() }
        }
    }

    /// Compares once with the members that respond. `then` runs on an event loop.
    func compare(then: @escaping @Sendable (StartComparison) -> Void) {
        gather().whenSuccess { [self] marks in then(judge(marks)) }
    }

    private func judge(_ hashes: Marks) -> StartComparison {
        let voters = stateMachine.published.withLock { $0.table.voters }
        return StartComparison(of: own, among: hashes.marks, voters: voters, copies: hashes.copies)
    }

    /// Responds to another member's call with this member's encoded hashes. The response contains none if this member
    /// has no comparable hash.
    static func respond(
        _ subject: HashSubject, _ body: Bytes, _ stateMachine: StateMachine, _ inboxes: Inboxes,
        reply: @escaping @Sendable (Bytes) -> Void
    ) {
        guard subject == .records else { return reply(compactionHashes(stateMachine).encoded) }
        guard let revisions = LeaderRequest.unpack(body), revisions.count == 2 else { return reply(Bytes()) }

        hashRecords(revision: revisions[0], inboxes) { hash in
            reply(MemberHashes(hash?.marks(ifCompactedAt: revisions[1]) ?? [], of: stateMachine).encoded)
        }
    }

    // MARK: Hashes

    private static func compactionHashes(_ stateMachine: StateMachine) -> MemberHashes {
        MemberHashes(CompactionComparison.marks(of: stateMachine.store), of: stateMachine)
    }

    /// The hashes of this member and of those that are connected.
    func gather() -> EventLoopFuture<Marks> {
        guard subject == .records else { return ask(Bytes(), Self.compactionHashes(stateMachine)) }
        guard peers.statuses().contains(where: \.isConnected) else { return loop.makeSucceededFuture([:]) }

        // Hashes this member's records first. That gives the other members time to apply the revision.
        let promise = loop.makePromise(of: KeyValueHash?.self)
        let start = NIODeadline.now()
        Self.hashRecords(revision: stateMachine.store.currentRevision, inboxes) { promise.succeed($0) }

        return promise.futureResult.flatMap { [self] hash in
            guard let hash else { return loop.makeSucceededFuture([:]) }
            return ask(
                LeaderRequest.pack([hash.hashRevision, hash.compactRevision]),
                MemberHashes([StateHashMark(hash)], of: stateMachine),
                took: .now() - start)
        }
    }

    private func ask(_ body: Bytes, _ ownMarks: MemberHashes, took: TimeAmount = .zero) -> EventLoopFuture<Marks> {
        let responses = peers.statuses().filter(\.isConnected).map(\.member).map { member in
            let promise = loop.makePromise(of: (MemberID, MemberHashes).self)
            peers.call(
                to: member, method: PeerCallKind.storedHash(subject).number, body: body,
                timeout: Self.timeout + took * 2
            ) { result in
                promise.succeed((member, (try? result.get()).flatMap(MemberHashes.init(decoding:)) ?? MemberHashes()))
            }
            return promise.futureResult
        }

        return EventLoopFuture.whenAllSucceed(responses, on: loop).map { [own] in
            Marks(uniqueKeysWithValues: $0 + [(own, ownMarks)])
        }
    }

    /// Hashes the records on the maintenance thread. Passes nil to `then` if the store lacks the revision, or the
    /// maintenance thread has too much work.
    private static func hashRecords(
        revision: Int64, _ inboxes: Inboxes, then: @escaping @Sendable (KeyValueHash?) -> Void
    ) {
        let job = MaintenanceJob { reader throws(StoreError) in
            defer { scans.subtract(1, ordering: .relaxed) }
            if inboxes.isStopping.load(ordering: .relaxed) { return then(nil) }

            do throws(StoreError) { then(try reader.hashKV(revision: revision)) } catch {
                switch error {
                case .compacted, .futureRevision: then(nil)
                default: throw error
                }
            }
        }

        if scans.add(1, ordering: .relaxed).newValue <= scansMax, inboxes.maintenance.push(job) { return }
        scans.subtract(1, ordering: .relaxed)
        then(nil)
    }

    // MARK: Results

    private func report(_ marks: Marks, to alarms: AlarmProposals) {
        let kind = subject == .records ? "store" : "compaction"
        let field = subject == .records ? "revision" : "compact-revision"

        let state = stateMachine.published.withLock { $0 }
        for suspect in comparison.withLock({ $0.suspects(among: marks.marks, copies: marks.copies, state: state) }) {
            logger.error(
                "Detected \(kind) hash mismatch",
                metadata: ["member": "\(suspect.member)", field: .stringConvertible(suspect.first.rawValue)])
            alarms.propose(AlarmProposal(.raise, Alarm(member: suspect.member, kind: .corrupt)))
        }
        logger.info("finished \(kind) hash check", metadata: Self.count(marks))
    }

    private static func count(_ marks: Marks) -> Logger.Metadata {
        ["number-of-hashes-checked": .stringConvertible(marks.marks.values.joined().count)]
    }
}

extension ServerConfiguration {
    /// The periodic checks that the flags ask for.
    var hashChecks: [(HashSubject, intervalSeconds: Double)] {
        (featureGates[.compactHashCheck] ? [(.compactions, compactHashCheckSeconds)] : [])
            + (corruptCheckSeconds > 0 ? [(.records, corruptCheckSeconds)] : [])
    }
}
