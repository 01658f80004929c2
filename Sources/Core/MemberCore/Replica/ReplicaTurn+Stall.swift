import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// The replica's part in applying entries ahead of its own log. Raft+Ahead.swift has the rule.
extension ReplicaTurn {
    /// After this time the clients wait. Otherwise the controllers of a host whose disk has died would keep their
    /// locks for hours, because an idle cluster takes that long to reach `ReplicaOptions.unsyncedBytesMax`.
    private static let aheadNanosecondsMax: UInt64 = 90_000_000_000

    /// Decides whether this turn hands out only durable entries.
    func decideWaitForDisk(now: UInt64, _ view: ReplicaView) {
        // A member that had served clients with an empty log would count as wiped after a crash.
        let isLogEmpty = replica.raft.durableIndex <= Bootstrap.position.index
        let isDiskGone = view.isLogBusy(for: Self.aheadNanosecondsMax, now: now)
        replica.raft.waitsForDisk = isLogEmpty || isDiskGone || replica.isAcceptingLoss
    }

    /// Tells the store how far it may commit, before the state machine gets the entries of this turn.
    mutating func publishDurability() {
        let storable = replica.raft.storableIndex
        stateMachine.store.limitPersistence(through: storable)
        published.unsyncedEntries = Int(replica.commit.rawValue - storable.rawValue)
    }
}

extension ReplicaView {
    fileprivate func isLogBusy(for nanoseconds: UInt64, now: UInt64) -> Bool {
        logBusySince != 0 && now >= logBusySince + nanoseconds
    }
}
