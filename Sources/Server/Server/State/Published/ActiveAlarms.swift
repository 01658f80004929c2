import MartletPrimitives
package import MartletStateMachine
import Synchronization

/// The alarms that clients see: those of the cluster, and this member's full disk. A full disk may keep the alarm out
/// of the log, so it is added here. Any thread.
package struct ActiveAlarms: Sendable {
    private let stateMachine: StateMachine
    private let disks: DiskStatus

    package init(stateMachine: StateMachine, disks: DiskStatus) {
        self.stateMachine = stateMachine
        self.disks = disks
    }

    /// The alarms without duplicates: a member whose quota and disk are both full has one NOSPACE alarm.
    package var current: [Alarm] {
        var alarms = stateMachine.published.withLock { $0.alarms }
        let own = Alarm(member: stateMachine.identity.memberID, kind: .diskFull)
        if disks.isFull, !alarms.contains(own) { alarms.append(own) }
        return alarms.filter { alarm in
            alarm.kind != .diskFull || !alarms.contains(Alarm(member: alarm.member, kind: .noSpace))
        }
    }
}
