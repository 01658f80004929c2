package import Synchronization

/// The state of the disks, for the other threads. The log's owner writes the first two values, the backend thread
/// the next three, and the maintenance thread the last.
package final class DiskStatus: Sendable {
    /// The start of the log's pending disk operation, in the clock's nanoseconds; 0 while none is pending.
    package let logBusySince = Atomic<UInt64>(0)
    package let isLogFull = Atomic<Bool>(false)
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
}
