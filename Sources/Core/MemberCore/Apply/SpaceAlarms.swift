import MartletMVCC
package import MartletPrimitives
package import MartletStateMachine
import MartletWire

/// An alarm to raise or to clear through the log.
package struct AlarmProposal: Equatable, Sendable {
    package let action: AlarmMonitor.Action
    package let alarm: Alarm

    package init(_ action: AlarmMonitor.Action, _ alarm: Alarm) {
        self.action = action
        self.alarm = alarm
    }

    /// The encoded `AlarmRequest`.
    package var body: Bytes {
        let code = action == .raise ? StateMachine.AlarmAction.activate : StateMachine.AlarmAction.deactivate
        return AlarmRequest(action: code, memberID: alarm.member.rawValue, alarm: alarm.kind.rawValue).encoded()
    }
}

/// Raises and clears this member's alarms about space: NOSPACE for its quota, and `AlarmKind.diskFull` for its disk.
/// Without space, compactions are persisted at once, because only a persisted compaction frees space.
///
/// The alarm for a quota stops the writes of all members. A follower that catches up passes through sizes that the
/// cluster has left behind, and applies compactions faster than it removes their history. So its history counts only
/// once the removal has ended and the store has then stayed too large for a while. The leader guards the quota
/// meanwhile.
///
/// A store-only member raises neither alarm. The quota alarm would stop the k3s servers' writes, and the disk alarm
/// would make them compact their history.
///
/// Owner: `ApplyTurn`.
struct SpaceAlarms {
    /// The time for which a follower's store must exceed the quota before its history counts, in nanoseconds.
    static let followerPatience: UInt64 = 1_000_000_000

    private let quota: SpaceQuota
    private let member: MemberID
    private var quotaMonitor = AlarmMonitor()
    private var diskMonitor = AlarmMonitor()
    /// The revision of the newest compaction for which an immediate commit was requested.
    private var compactRevision: Int64 = 0
    /// The time since which the store exceeds the quota with no history left to remove.
    private var exceededSince: UInt64?

    init(quota: SpaceQuota, member: MemberID) {
        self.quota = quota
        self.member = member
    }

    /// Checks the quota and the disk, and adds the alarms to raise or to clear to `upkeep`.
    mutating func watch(
        _ numbers: StoreNumbers, _ applied: AppliedView, _ view: ApplyInputs, now: UInt64,
        into upkeep: inout ApplyUpkeep
    ) {
        let countedBytes = countedBytes(numbers, view, now: now)
        upkeep.countedBytes = countedBytes

        let quotaAction = quotaMonitor.next(
            isActive: applied.hasQuotaAlarm,
            isShort: !applied.isStoreOnly && quota.isExceeded(liveBytes: countedBytes, growth: 0),
            hasRoom: quota.hasRoom(liveBytes: numbers.liveBytes, refusedGrowth: view.refusedGrowth), now: now)
        if let quotaAction {
            upkeep.alarms.append(AlarmProposal(quotaAction, Alarm(member: member, kind: .noSpace)))
        }

        let diskAction = diskMonitor.next(
            isActive: applied.hasDiskAlarm, isShort: !applied.isStoreOnly && view.isDiskFull, hasRoom: !view.isDiskFull,
            now: now)
        if let diskAction {
            upkeep.alarms.append(AlarmProposal(diskAction, Alarm(member: member, kind: .diskFull)))
        }

        let isOutOfSpace = applied.hasQuotaAlarm || view.isDiskFull
        if isOutOfSpace, numbers.compactRevision > compactRevision {
            compactRevision = numbers.compactRevision
            upkeep.wantsCommit = true
        }
    }

    /// Returns the size that is compared with the quota. That is `liveBytes`, which includes the history of keys,
    /// except on a follower that may still be catching up.
    private mutating func countedBytes(_ numbers: StoreNumbers, _ view: ApplyInputs, now: UInt64) -> Int {
        let isExceeded = quota.isExceeded(liveBytes: numbers.liveBytes, growth: 0)
        if isExceeded, numbers.isSwept {
            exceededSince = exceededSince ?? now
        } else {
            exceededSince = nil
        }

        let isSettled = numbers.isSwept && (exceededSince.map { now - $0 >= Self.followerPatience } ?? true)
        let ignoresHistory = view.isFollower && !isSettled
        return ignoresHistory ? numbers.liveBytes - numbers.historyBytes : numbers.liveBytes
    }
}
