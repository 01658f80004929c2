import Logging
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import NIOCore
import Synchronization

/// Compares a store that came from another member with those of all voters, until they have confirmed it
/// (`CopyVerdict`). Any thread.
final class CopyCheck: Sendable {
    /// Every voter reads its whole store for a comparison, so the pause between comparisons doubles up to `pauseMax`.
    private static let pauseMin = TimeAmount.seconds(1)
    private static let pauseMax = TimeAmount.hours(1)

    private struct State {
        var next = NIODeadline.distantPast
        var pause = CopyCheck.pauseMin
        var isContested = false
    }

    private let stateMachine: StateMachine
    private let inboxes: Inboxes
    private let alarms: AlarmProposals
    private let logger: Logger
    private let storeFile: String
    private let marker: String
    private let state = Mutex(State())

    /// Reads the marker file that identifies a copied store. This must happen before the member sends its hashes to a
    /// peer.
    init(_ context: MemberContext) {
        stateMachine = context.stateMachine
        inboxes = context.inboxes
        alarms = context.alarms
        logger = context.logger
        storeFile = context.configuration.layout.store
        marker = context.configuration.layout.snap + "/" + SnapshotInstall.copyMarkerName
        stateMachine.hashes.areOfCopy.store((try? SystemFileSystem().exists(marker)) ?? true, ordering: .releasing)
    }

    private var own: MemberID { stateMachine.identity.memberID }
    var isCopy: Bool { stateMachine.hashes.areOfCopy.load(ordering: .acquiring) }
    /// True if the last verdict was that nobody can tell whether the copy is right.
    var isContested: Bool { state.withLock { $0.isContested } }

    /// Begins a comparison if one is due.
    ///
    /// - Parameter repair: called when a majority has other records. Returns whether the member restarts for a repair.
    func compare(through records: StoredHashCheck, repair: @escaping @Sendable () -> Bool) {
        let isDue = state.withLock { state in
            guard .now() >= state.next else { return false }
            state.next = .distantFuture
            return true
        }
        guard isDue else { return }

        records.gather().whenSuccess { [self] hashes in
            let voters = stateMachine.published.withLock { $0.table.voters }
            let verdict = CopyVerdict(of: own, among: hashes, voters: voters)
            let wasContested = note(verdict)

            switch verdict {
            case .confirmed: confirm()
            case .open: break
            case .outvotes(let others): others.forEach(raiseCorruptAlarm)
            case .wrong: if !repair() { raiseCorruptAlarm(own) }
            case .contested(let others):
                report(contestedBy: others)
                if !wasContested { raiseCorruptAlarm(own) }
            }
        }
    }

    /// Sets the time of the next comparison. Returns whether the copy was contested before.
    private func note(_ verdict: CopyVerdict) -> Bool {
        state.withLock { state in
            let wasContested = state.isContested
            switch verdict {
            case .contested: state.isContested = true
            case .open: break
            case .confirmed, .outvotes, .wrong: state.isContested = false
            }

            state.next = .now() + state.pause
            state.pause = min(state.pause * 2, Self.pauseMax)
            return wasContested
        }
    }

    private func raiseCorruptAlarm(_ member: MemberID) {
        logger.error("Detected store hash mismatch", metadata: ["member": "\(member)"])
        alarms.propose(AlarmProposal(.raise, Alarm(member: member, kind: .corrupt)))
    }

    private func confirm() {
        // The maintenance thread stops before another image is installed, so this job cannot remove the marker of a
        // later image. If the removal fails or is lost in a crash, the next start compares the stores again.
        let job = MaintenanceJob { [marker] _ in try? SystemFileSystem().remove(marker) }
        guard inboxes.maintenance.push(job) else { return }

        stateMachine.hashes.areOfCopy.store(false, ordering: .releasing)
        logger.info("all voters have confirmed the received store")
    }

    private func report(contestedBy others: [MemberID]) {
        logger.critical(
            """
            the store that this member has received differs from other members', and a copy cannot tell which is \
            right: this member refuses its clients. Compare the members' keys. Then stop all members with wrong ones, \
            move their store files away, and start them again
            """,
            metadata: ["differs-from": "\(others.map(\.description).joined(separator: ","))", "store": "\(storeFile)"])
    }
}
