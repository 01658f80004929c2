import Logging
import MemberCore
import NIOCore
import Peers
import Primitives
import StateMachine
import Synchronization

/// Carries out `CompactionComparison` for the feature gate CompactHashCheck. The leader asks the other members for
/// their hashes at an interval, and raises the alarm CORRUPT for those that differ. Any thread.
final class CompactionHashCheck: Sendable {
    /// The number of the peer call that returns a member's hashes. No `LeaderRequest` has it.
    static let method: UInt32 = 100
    private static let timeout = TimeAmount.seconds(5)

    private let stateMachine: StateMachine
    private let raft: RaftStatus
    private let peers: PeerNetwork
    private let alarms: AlarmProposals
    private let logger: Logger
    private let comparison = Mutex(CompactionComparison())

    init(stateMachine: StateMachine, raft: RaftStatus, peers: PeerNetwork, alarms: AlarmProposals, logger: Logger) {
        self.stateMachine = stateMachine
        self.raft = raft
        self.peers = peers
        self.alarms = alarms
        self.logger = logger
    }

    /// Repeats the check until the server stops.
    func start(intervalSeconds: Double, on loop: any EventLoop, inboxes: Inboxes) {
        let interval = TimeAmount.milliseconds(Int64(intervalSeconds * 1000))
        loop.scheduleRepeatedAsyncTask(initialDelay: interval, delay: interval) { [self] _ in
            let isLeader = raft.leader.load(ordering: .relaxed) == stateMachine.identity.memberID.rawValue
            guard isLeader, !inboxes.isStopping.load(ordering: .relaxed) else { return loop.makeSucceededVoidFuture() }
            let members = stateMachine.published.withLock { $0.members.map(\.id) }
            return EventLoopFuture.whenAllSucceed(members.map { marks(of: $0, on: loop) }, on: loop).map {
                self.compare(Dictionary(uniqueKeysWithValues: zip(members, $0)))
            }
        }
    }

    /// The result is empty if the member does not answer.
    private func marks(of member: MemberID, on loop: any EventLoop) -> EventLoopFuture<[StateHashMark]> {
        guard member != stateMachine.identity.memberID else {
            return loop.makeSucceededFuture(CompactionComparison.marks(of: stateMachine.store))
        }
        let promise = loop.makePromise(of: [StateHashMark].self)
        peers.call(to: member, method: Self.method, body: Bytes(), timeout: Self.timeout) { result in
            promise.succeed((try? result.get()).flatMap(StateHashMark.decode) ?? [])
        }
        return promise.futureResult
    }

    private func compare(_ marks: [MemberID: [StateHashMark]]) {
        let state = stateMachine.published.withLock { $0 }
        for suspect in comparison.withLock({ $0.suspects(among: marks, state: state) }) {
            logger.error(
                "Detected compaction hash mismatch",
                metadata: [
                    "member": "\(suspect.member)", "compact-revision": .stringConvertible(suspect.first.rawValue),
                ])
            alarms.propose(AlarmProposal(.raise, Alarm(member: suspect.member, kind: .corrupt)))
        }
        let count = marks.values.reduce(0) { $0 + $1.count }
        logger.info("finished compaction hash check", metadata: ["number-of-hashes-checked": .stringConvertible(count)])
    }
}
