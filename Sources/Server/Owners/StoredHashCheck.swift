import Logging
import MVCC
import MemberCore
import NIOCore
import Peers
import Primitives
import StateMachine
import Synchronization
import Transport

/// Compares the members' hashes of their stored records. `ConsistencyCheck` covers records as they were applied, so it
/// misses a later change that leaves the checksums valid. Any thread.
final class StoredHashCheck: Sendable {
    /// The raw values are the numbers of peer calls. No `LeaderRequest` has them.
    enum Subject: UInt32 {
        /// The hashes that were taken at the last compactions.
        case compactions = 100
        /// A new hash of all records. The call names the revision and the compact revision.
        case records = 102
    }

    private typealias Marks = [MemberID: [StateHashMark]]

    private static let timeout = TimeAmount.seconds(30)
    /// The time for which a starting member waits for its connections to the others.
    private static let connectTime = TimeAmount.seconds(1)

    private let subject: Subject
    private let stateMachine: StateMachine
    private let inboxes: Inboxes
    private let peers: PeerNetwork
    private let loop: any EventLoop
    private let logger: Logger
    private let comparison = Mutex(CompactionComparison())

    init(
        of subject: Subject, stateMachine: StateMachine, inboxes: Inboxes, peers: PeerNetwork, loop: any EventLoop,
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

    /// Repeats the check while this member leads, and raises the alarm CORRUPT for members that differ.
    func start(intervalSeconds: Double, raft: RaftStatus, alarms: AlarmProposals) {
        let interval = TimeAmount.milliseconds(max(1, Int64(intervalSeconds * 1000)))
        loop.scheduleRepeatedAsyncTask(initialDelay: interval, delay: interval) { [self] _ in
            let isLeader = raft.leader.load(ordering: .relaxed) == own.rawValue
            guard isLeader, !inboxes.isStopping.load(ordering: .relaxed) else { return loop.makeSucceededVoidFuture() }
            return gather().map { self.report($0, to: alarms) }
        }
    }

    /// Checks a starting member. Members that cannot be reached, or lack its revision, do not count.
    func checkStart() async throws(StartError) {
        let deadline = NIODeadline.now() + Self.connectTime
        while peers.statuses().contains(where: { !$0.isConnected && $0.failures == 0 }), .now() < deadline {
            try? await Task.pause(for: .milliseconds(5))
        }
        let marks = (try? await gather().get()) ?? [:]
        let voters = stateMachine.published.withLock { $0.members.filter { !$0.isLearner }.map(\.id) }
        let suspects = StateSuspect.among(marks, voters: voters, waitsForAll: true).suspects
        if let suspect = suspects.first(where: { $0.member == own }) {
            throw StartError(
                "\(own) found data inconsistency with peers at revision \(suspect.first.rawValue): remove this "
                    + "member, delete its data directory, and add it again")
        }
        logger.info("finished initial corruption check", metadata: Self.count(marks))
    }

    /// Answers another member's call with encoded marks. The answer is empty if this member has no comparable hash.
    static func answer(
        _ subject: Subject, _ body: Bytes, _ store: Store, _ inboxes: Inboxes,
        reply: @escaping @Sendable (Bytes) -> Void
    ) {
        guard subject == .records else { return reply(StateHashMark.encode(CompactionComparison.marks(of: store))) }
        guard let revisions = LeaderRequest.unpack(body), revisions.count == 2 else { return reply(Bytes()) }
        hashRecords(revision: revisions[0], inboxes) { hash in
            guard let hash, hash.compactRevision == revisions[1] else { return reply(Bytes()) }
            reply(StateHashMark.encode([StateHashMark(hash)]))
        }
    }

    // MARK: Hashes

    private func gather() -> EventLoopFuture<Marks> {
        guard subject == .records else { return ask(Bytes(), CompactionComparison.marks(of: stateMachine.store)) }
        guard peers.statuses().contains(where: \.isConnected) else { return loop.makeSucceededFuture([:]) }
        // The others are asked afterwards, which gives them time to apply the revision.
        let promise = loop.makePromise(of: KeyValueHash?.self)
        Self.hashRecords(revision: stateMachine.store.currentRevision, inboxes) { promise.succeed($0) }
        return promise.futureResult.flatMap { [self] hash in
            guard let hash else { return loop.makeSucceededFuture([:]) }
            return ask(LeaderRequest.pack([hash.hashRevision, hash.compactRevision]), [StateHashMark(hash)])
        }
    }

    private func ask(_ body: Bytes, _ ownMarks: [StateHashMark]) -> EventLoopFuture<Marks> {
        let answers = peers.statuses().filter(\.isConnected).map(\.member).map { member in
            let promise = loop.makePromise(of: (MemberID, [StateHashMark]).self)
            peers.call(to: member, method: subject.rawValue, body: body, timeout: Self.timeout) { result in
                promise.succeed((member, (try? result.get()).flatMap(StateHashMark.decode) ?? []))
            }
            return promise.futureResult
        }
        return EventLoopFuture.whenAllSucceed(answers, on: loop).map { [own] in
            Marks(uniqueKeysWithValues: $0 + [(own, ownMarks)])
        }
    }

    /// Passes nil if the store lacks the revision, or the maintenance thread has too much work.
    private static func hashRecords(
        revision: Int64, _ inboxes: Inboxes, then: @escaping @Sendable (KeyValueHash?) -> Void
    ) {
        let job = MaintenanceJob { reader throws(StoreError) in
            do throws(StoreError) { then(try reader.hashKV(revision: revision)) } catch {
                switch error {
                case .compacted, .futureRevision: then(nil)
                default: throw error
                }
            }
        }
        if !inboxes.maintenance.push(job) { then(nil) }
    }

    // MARK: Results

    private func report(_ marks: Marks, to alarms: AlarmProposals) {
        let (kind, field) = subject == .records ? ("store", "revision") : ("compaction", "compact-revision")
        let state = stateMachine.published.withLock { $0 }
        for suspect in comparison.withLock({ $0.suspects(among: marks, state: state) }) {
            logger.error(
                "Detected \(kind) hash mismatch",
                metadata: ["member": "\(suspect.member)", field: .stringConvertible(suspect.first.rawValue)])
            alarms.propose(AlarmProposal(.raise, Alarm(member: suspect.member, kind: .corrupt)))
        }
        logger.info("finished \(kind) hash check", metadata: Self.count(marks))
    }

    private static func count(_ marks: Marks) -> Logger.Metadata {
        ["number-of-hashes-checked": .stringConvertible(marks.values.joined().count)]
    }
}

extension ServerConfiguration {
    /// The periodic checks that the flags ask for.
    var hashChecks: [(StoredHashCheck.Subject, intervalSeconds: Double)] {
        (featureGates[.compactHashCheck] ? [(.compactions, compactHashCheckSeconds)] : [])
            + (corruptCheckSeconds > 0 ? [(.records, corruptCheckSeconds)] : [])
    }
}
