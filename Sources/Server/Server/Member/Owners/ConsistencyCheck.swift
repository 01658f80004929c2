import Logging
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import Synchronization

/// Runs `StateComparison`: exchanges hashes of the state with every probe, logs differences, and raises the
/// alarm CORRUPT. Any thread.
final class ConsistencyCheck: Sendable {
    private let stateMachine: StateMachine
    private let raft: RaftStatus
    private let alarms: AlarmProposals
    private let repair: RepairMonitor
    private let logger: Logger
    private let remedies: Remedies
    private let clock = SystemClock()
    private let comparison = Mutex(StateComparison())

    init(_ context: MemberContext, repair: RepairMonitor) {
        self.repair = repair
        stateMachine = context.stateMachine
        raft = context.status.raft
        alarms = context.alarms
        logger = context.logger
        remedies = context.configuration.remedies
    }

    /// This member's newest hashes, for a probe.
    var ownHashes: MemberHashes { MemberHashes(stateMachine.hashes.marks, of: stateMachine) }

    /// Compares with the hashes of another member.
    func compare(with member: MemberID, _ hashes: MemberHashes) {
        let own = stateMachine.identity.memberID
        let isLeader = raft.leader.load(ordering: .relaxed) == own.rawValue
        let now = clock.now()
        let findings = comparison.withLock { comparison in
            comparison.hear(hashes, from: member, at: stateMachine, isLeader: isLeader, now: now)
        }

        for suspect in findings.news { log(suspect) }
        for alarm in findings.alarms { alarms.propose(alarm) }
        if findings.news.contains(where: { $0.member == own && $0.isProven }) { repair.noteDifference() }
        if findings.isUnanimous { repair.checkCopy() }
    }

    private func log(_ suspect: StateSuspect) {
        let id = suspect.member
        let subject =
            suspect.member == stateMachine.identity.memberID ? "the state of this member" : "the state of a member"
        let verdict =
            suspect.isProven
            ? "\(subject) differs from the others': it refuses its clients until it has repaired itself or is replaced"
            : "\(subject) differs from another's and no majority tells which is right: all that differ refuse their "
                + "clients until the wrong ones are replaced"

        let remedy: String = remedies.text(rebuilding: stateMachine.published.withLock { $0.table[id] })
        logger.critical(
            "\(verdict). \(remedy)",
            metadata: ["member": "\(id)", "since-index": "\(suspect.first.rawValue)"])
    }
}
