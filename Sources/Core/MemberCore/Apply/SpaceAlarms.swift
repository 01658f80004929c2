import MVCC
package import Primitives
package import StateMachine
import Wire

/// An alarm to raise or to clear through the log.
package struct AlarmProposal: Equatable, Sendable {
    package let action: AlarmWatch.Action
    package let alarm: Alarm

    package init(_ action: AlarmWatch.Action, _ alarm: Alarm) {
        self.action = action
        self.alarm = alarm
    }

    /// The encoded `AlarmRequest`.
    package var body: Bytes {
        let code = action == .raise ? StateMachine.AlarmAction.activate : StateMachine.AlarmAction.deactivate
        return AlarmRequest(action: code, memberID: alarm.member.rawValue, alarm: alarm.kind.rawValue).encoded()
    }
}

/// Raises and clears this member's alarms about space: NOSPACE for its quota, and `AlarmKind.diskFull` for its disk. Without
/// space, compactions are persisted at once, because only a persisted compaction frees space.
///
/// Owner: `ApplyTurn`.
struct SpaceAlarms {
    private let quota: SpaceQuota
    private let member: MemberID
    private var quotaWatch = AlarmWatch()
    private var diskWatch = AlarmWatch()
    /// The revision of the newest compaction for which an immediate commit was requested.
    private var compactRevision: Int64 = 0

    init(quota: SpaceQuota, member: MemberID) {
        self.quota = quota
        self.member = member
    }

    mutating func watch(
        _ numbers: StoreNumbers, _ applied: AppliedView, _ view: ApplyView, now: UInt64, into upkeep: inout ApplyUpkeep
    ) {
        let liveBytes = numbers.liveBytes
        let quotaAction = quotaWatch.next(
            isActive: applied.hasQuotaAlarm, isShort: quota.isExceeded(liveBytes: liveBytes, growth: 0),
            hasRoom: quota.hasRoom(liveBytes: liveBytes, refusedGrowth: view.refusedGrowth), now: now)
        if let quotaAction {
            upkeep.alarms.append(AlarmProposal(quotaAction, Alarm(member: member, kind: .noSpace)))
        }
        let diskAction = diskWatch.next(
            isActive: applied.hasDiskAlarm, isShort: view.isDiskFull, hasRoom: !view.isDiskFull, now: now)
        if let diskAction {
            upkeep.alarms.append(AlarmProposal(diskAction, Alarm(member: member, kind: .diskFull)))
        }
        let isOutOfSpace = applied.hasQuotaAlarm || view.isDiskFull
        if isOutOfSpace, numbers.compactRevision > compactRevision {
            compactRevision = numbers.compactRevision
            upkeep.wantsCommit = true
        }
    }
}
