import MartletMVCC
package import MartletPrimitives

/// The reason for an alarm. The raw values are those in the log and in the store; clients see `apiType`.
package enum AlarmKind: Int32, Sendable, CaseIterable {
    /// A member's quota is used up. All members refuse requests that make the store grow.
    case noSpace = 1
    case corrupt = 2
    /// A member's disk is full. Only that member refuses requests that make the store grow. Clients see NOSPACE.
    case diskFull = 100

    /// The corresponding value of `etcdserverpb.AlarmType`.
    package var apiType: Int32 { self == .diskFull ? Self.noSpace.rawValue : rawValue }
}

/// One active alarm.
package struct Alarm: Sendable, Hashable {
    package let member: MemberID
    package let kind: AlarmKind

    package init(member: MemberID, kind: AlarmKind) {
        self.member = member
        self.kind = kind
    }
}

/// The active alarms of the cluster. They change only through the log, and are kept in the store's meta table.
struct AlarmTable {
    /// The active alarms, sorted by kind, then member.
    private(set) var active: [Alarm] = []

    /// Reads the alarms from the store.
    init(store: Store) {
        for (key, _) in store.metaEntries(prefix: MetaKeys.alarmPrefix) {
            guard let (kind, member) = MetaKeys.parseAlarm(key), let kind = AlarmKind(rawValue: kind) else { continue }
            active.append(Alarm(member: member, kind: kind))
        }
        sort()
    }

    func contains(_ kind: AlarmKind) -> Bool { active.contains { $0.kind == kind } }

    /// Adds an alarm, unless it is already active.
    mutating func activate(_ alarm: Alarm, in store: Store) {
        guard !active.contains(alarm) else { return }

        active.append(alarm)
        sort()
        store.setMeta(MetaKeys.alarm(alarm.kind.rawValue, member: alarm.member), Bytes())
    }

    /// Removes an alarm. Returns whether it was active. Removing `.noSpace` also removes `.diskFull`.
    mutating func deactivate(_ alarm: Alarm, in store: Store) -> Bool {
        let isDiskFull = alarm.kind == .noSpace && remove(Alarm(member: alarm.member, kind: .diskFull), in: store)
        return remove(alarm, in: store) || isDiskFull
    }

    private mutating func remove(_ alarm: Alarm, in store: Store) -> Bool {
        guard let position = active.firstIndex(of: alarm) else { return false }
        active.remove(at: position)
        store.setMeta(MetaKeys.alarm(alarm.kind.rawValue, member: alarm.member), nil)
        return true
    }

    /// Removes the alarms of a member that has left the cluster.
    mutating func forget(_ member: MemberID, in store: Store) {
        for alarm in active where alarm.member == member { _ = deactivate(alarm, in: store) }
    }

    private mutating func sort() {
        active.sort { ($0.kind.rawValue, $0.member) < ($1.kind.rawValue, $1.member) }
    }
}
