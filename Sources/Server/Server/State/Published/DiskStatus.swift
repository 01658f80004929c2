import MartletMemberCore
package import Synchronization

/// The state of the disks, for the other threads. The log's owner writes the first two values, the backend thread
/// the next four, and the maintenance thread the last.
package final class DiskStatus: Sendable {
    /// A commit consists of many disk operations, so it gets far more time than a sync of the log.
    private static let storeStallNanoseconds: UInt64 = 60_000_000_000

    /// The start of the log's pending disk operation, in the clock's nanoseconds; 0 while none is pending.
    package let logBusySince = Atomic<UInt64>(0)
    package let isLogFull = Atomic<Bool>(false)
    /// The start of the backend thread's turn, in the clock's nanoseconds; 0 while that thread sleeps.
    let storeBusySince = Atomic<UInt64>(0)
    package let isStoreFull = Atomic<Bool>(false)
    /// The store's live bytes at which the disk counts as full. See `StoreTurn.capacityBytes`.
    package let storeCapacityBytes = Atomic<Int>(.max)
    /// True while the store returns space for a call of `Defragment`.
    package let isDefragmenting = Atomic<Bool>(false)
    /// The newest log segment in which damage was found; 0 for none. See `LogTurn.damagedSegment`.
    package let damagedSegment = Atomic<UInt64>(0)

    /// True if the disk of the log or of the store has no room for writes that grow the store.
    package var isFull: Bool { isLogFull.load(ordering: .relaxed) || isStoreFull.load(ordering: .relaxed) }

    package init() {}

    func isLogStalled(now: UInt64) -> Bool { Self.age(of: logBusySince, now: now) >= Stall.logNanoseconds }

    /// True if the store's disk hangs. The log does not notice that if it has a disk of its own.
    func isStoreStalled(now: UInt64) -> Bool {
        Self.age(of: storeBusySince, now: now) >= Self.storeStallNanoseconds
    }

    /// The age of the log's pending disk operation, or of the store's if that has stalled and is older.
    func busyNanoseconds(now: UInt64) -> UInt64 {
        let ofLog: UInt64 = Self.age(of: logBusySince, now: now)
        guard isStoreStalled(now: now) else { return ofLog }
        return max(ofLog, Self.age(of: storeBusySince, now: now))
    }

    private static func age(of busySince: borrowing Atomic<UInt64>, now: UInt64) -> UInt64 {
        let start: UInt64 = busySince.load(ordering: .relaxed)
        // Another thread may have begun its operation after the caller read the clock.
        guard start != 0, now > start else { return 0 }
        return now - start
    }
}
