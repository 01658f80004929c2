import MartletPrimitives
import MartletRaftCore

/// The time that each member takes to store an entry of this leader, precise to a tick. It is measured on one entry at
/// a time. Owner: `ReplicaTurn`.
struct AcknowledgementTimes {
    private struct Measurement {
        var nanoseconds: UInt64 = 0
        /// The entry that is being timed, and the tick before which it was appended.
        var awaited: (index: LogIndex, since: UInt64)?

        mutating func update(match: LogIndex, now: UInt64) {
            guard let (index, since) = awaited else { return }
            if match >= index {
                nanoseconds = now - since
                awaited = nil
            } else {
                nanoseconds = max(nanoseconds, now - since)
            }
        }
    }

    private var last = EntryID.zero
    private var members: [MemberID: Measurement] = [:]

    /// Returns the member's last acknowledgement time, or the current wait for an acknowledgement if that is longer.
    func nanoseconds(of member: MemberID) -> UInt64 { members[member]?.nanoseconds ?? .max }

    /// Called at each tick of a leader.
    mutating func tick(_ replica: Replica, now: UInt64) {
        if replica.term != last.term { self = AcknowledgementTimes() }

        // An older entry may be nearly stored already, and would make a slow disk look fast.
        let isFresh = replica.lastIndex > last.index
        last = EntryID(term: replica.term, index: replica.lastIndex)

        for (member, progress) in replica.progress {
            var measurement = members[member] ?? Measurement()
            measurement.update(match: progress.match, now: now)
            if isFresh, measurement.awaited == nil {
                measurement.awaited = (last.index, now)
                measurement.update(match: progress.match, now: now)
            }
            members[member] = measurement
        }
    }
}
