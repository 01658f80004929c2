package import MVCC
import Synchronization

/// Decides which hubs are told of new revisions. Telling a hub wakes its event loop, so a write that concerns one
/// loop must not reach all of them.
///
/// A hub that is not told stays behind the store. All hubs with watchers are told after `skippedBytesMax`, and at each
/// compaction, so that the revisions after a hub's position can still be read. Owner: the thread that applies writes.
package struct RevisionNews {
    /// The most events that are examined in one update. With more, all hubs are woken, which costs little per event.
    private static let examinedEventsMax = 16

    private let store: Store
    private let skippedBytesMax: Int
    /// The newest revision at the last `update`.
    package private(set) var revision: Int64
    private var compactRevision: Int64
    /// The revision after which the revisions of the last `update` begin; nil once they are examined.
    private var unexaminedAfter: Int64?
    private var examined: [RevisionEvents] = []
    private var concernsAll = false
    private var skippedBytes = 0

    /// - Parameter skippedBytesMax: far less than the store's tail.
    package init(store: Store, skippedBytesMax: Int = 256 << 10) {
        self.store = store
        self.skippedBytesMax = skippedBytesMax
        revision = store.currentRevision
        compactRevision = store.compactRevision
    }

    /// Notes the revisions that were published since the last call.
    package mutating func update() {
        unexaminedAfter = exchange(&revision, with: store.currentRevision)
        examined = []
        atomicMemoryFence(ordering: .sequentiallyConsistent)
    }

    /// Returns whether a hub must be told of the revisions of the last `update`.
    package mutating func concerns(_ hub: WatchInterest) -> Bool {
        if hub.isEmpty { return false }
        if let before = unexaminedAfter.take() { examine(after: before) }
        return concernsAll || examined.contains { $0.events.contains { $0.withKey(hub.mayContain) } }
    }

    /// Takes the store's lock, so it runs only if a hub has watchers.
    private mutating func examine(after before: Int64) {
        let compactedBefore = exchange(&compactRevision, with: store.compactRevision)
        concernsAll = compactRevision != compactedBefore
        if revision == before { return }
        if revision - before <= Self.examinedEventsMax,
            let revisions = store.tailEvents(after: before, through: revision, maxBytes: .max),
            revisions.reduce(0, { $0 + $1.count }) <= Self.examinedEventsMax
        {
            for one in revisions { skippedBytes += one.events.reduce(0) { $0 + $1.footprintBytes } }
            examined = revisions
            if skippedBytes < skippedBytesMax { return }
        }
        concernsAll = true
        skippedBytes = 0
    }
}
