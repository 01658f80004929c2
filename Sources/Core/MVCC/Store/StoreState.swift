import DequeModule
package import MartletPrimitives
import Synchronization

/// Limits of a store, in bytes or counts as their names say.
package struct StoreOptions: Sendable {
    /// The size of the tail. If more bytes than this are not persisted, `isTailFull` is set.
    package var tailBytesMax = 64 << 20
    /// Above this size the tail drops persisted revisions. Readers then find them in the backend.
    package var tailBytesKept = 4 << 20
    /// The size of the `RecordCache`.
    package var cacheBytesMax = 8 << 20
    /// The minimum number of bytes between two points at which a batch may end.
    package var markBytesMin = 64 << 10
    /// The maximum number of removals in a batch. Each may change another page.
    package var batchDeletionsMax = 2_000
    /// The sweep pauses if more removals than this wait for the backend.
    package var pendingDeletionsMax = 400_000
    /// The number of keys from which an operation becomes a `LargeDeletion`.
    package var largeDeletionKeysMin = 4096
    /// True if a compaction waits for its hash (`StoreReader.hashCompactions`) before it removes records.
    package var hashesCompactions = false
    /// A store with at most this many `liveBytes` verifies all records when it opens.
    package var verifiedAtOpeningBytesMax = Int.max

    package init() {}
}

/// The counters of a store at one moment.
package struct StoreNumbers: Equatable, Sendable {
    /// The revision that readers see.
    package var currentRevision: Int64
    /// The revision of the last compaction; -1 before the first one.
    package var compactRevision: Int64
    /// The last compact revision whose removals have all been queued for the backend.
    package var sweptRevision: Int64
    /// All revisions up to this one are persisted.
    package var persistedRevision: Int64
    package var appliedIndex: LogIndex
    /// The last applied entry that a batch may contain. See `Store.limitPersistence`.
    package var persistableIndex: LogIndex
    package var persistedIndex: LogIndex
    /// The number of existing keys.
    package var keys: Int
    /// The number of stored versions, including tombstones and versions that compaction has yet to remove.
    package var versions: Int
    /// The size that the quota limits: the records of all versions, the meta entries, and `Store.versionOverheadBytes`
    /// for each of them.
    package var liveBytes: Int
    /// The part of `liveBytes` that meta entries take. Most of them are leases.
    package var metaBytes: Int
    /// The size of the rows of all existing keys.
    package var rowBytes: Int
    package var tailBytes: Int
    /// Bytes in memory that wait for the backend.
    package var unpersistedBytes: Int
    /// Removals that wait for the backend.
    package var pendingDeletions: Int
    /// The bytes that have left `liveBytes` through a sweep, but that an image of the backend may still contain.
    package var sweptBytes: Int
    /// The last entry that has asked for a commit.
    package var commitRequestIndex: LogIndex

    /// True while a compaction, or a change of the meta table that is not routine, waits for the backend.
    package var wantsCommit: Bool { persistedIndex < commitRequestIndex }

    /// True if no compaction waits for its sweep. A compaction up to revision 1 has nothing to remove.
    package var isSwept: Bool { compactRevision <= max(sweptRevision, 1) }

    /// The approximate part of `liveBytes` that a compaction to the current revision would remove.
    package var historyBytes: Int { max(0, liveBytes - metaBytes - rowBytes - keys * Store.versionOverheadBytes) }
}

/// A result of the sweep that waits for the backend. Results are persisted in order.
enum SweepItem {
    /// Removals of all obsolete versions of some keys.
    case deletions([Revision])
    /// The end of the removals of the compaction to this revision.
    case finished(Int64)
}

/// The results of many sweep steps, which the backend thread hands to batches in revision order.
///
/// The sweep runs in key order, so its removals are spread over the file. In revision order they share pages. That
/// order also lets a batch end anywhere: a tombstone is removed after the older versions of its key, so no crash brings
/// the key back.
struct SortedRemovals {
    var revisions: ArraySlice<Revision> = []
    /// The compact revision whose sweep is complete once all of `revisions` are removed.
    var finished: Int64?
}

/// The state that the store's lock protects. Only the apply thread changes `index`, `current` and `compact`, so it may
/// read them without the lock.
struct StoreState: ~Copyable {
    var index = KeyIndex()
    var tail: Tail
    var cache = RecordCache()
    /// The result of the last `Store.measureBackend`.
    var backendSizes = BackendSizes(fileBytes: 0, inUseBytes: 0)

    /// The revision that readers see.
    var current: Int64
    /// Reads below this revision are refused; -1 before the first compaction.
    var compact: Int64 = -1
    /// The compact revision that is persisted. Nothing above it is removed, because a store must refuse reads of
    /// missing revisions after a restart, too.
    var persistedCompact: Int64 = -1
    /// The last compact revision whose removals have all been queued for the backend.
    var swept: Int64 = -1
    /// All revisions up to this one are in the backend.
    var persisted: Int64
    var persistedIndex = LogIndex.zero
    var appliedIndex = LogIndex.zero
    var appliedTerm = Term.zero
    /// The last entry that has asked for a commit.
    var commitRequestIndex = LogIndex.zero

    /// Points where a batch may end, oldest first.
    var marks = Deque<PersistMark>()
    var pendingMeta = Deque<MetaChange>()
    /// The size of all meta entries except the store's own, as counted in `liveBytes`.
    var metaBytes = 0
    /// The number of meta changes ever made, and of those ever put into a batch.
    var metaChanges = 0
    var metaChangesTaken = 0
    /// The number of bytes ever added to the tail and to `pendingMeta`, and of those ever persisted.
    var tailBytesAdded = 0
    var tailBytesPersisted = 0
    /// The parts of `tailBytesAdded` and `tailBytesPersisted` that belong to deletions.
    var deletedBytesAdded = 0
    var deletedBytesPersisted = 0

    var sweepItems = Deque<SweepItem>()
    var pendingDeletions = 0
    /// The number of versions that the sweep has taken from the index, and whose removal is not durable yet.
    var sweptVersions = 0
    /// An upper bound of their size. It falls only when none is left.
    var sweptBytes = 0
    var pins: [PinSlot] = []
    /// The revisions pinned by `HistoryPin`s and by compactions without a hash.
    var history = PinSet()
    /// Compactions without a hash, oldest first. See `StoreOptions.hashesCompactions`.
    var unhashed = Deque<UnhashedCompaction>()
    /// The hashes of the newest compactions, oldest first.
    var hashes = Deque<KeyValueHash>()

    init(current: Int64) {
        self.current = current
        persisted = current
        tail = Tail(next: current + 1)
    }

    /// The record of a put, if it is in memory.
    @inline(__always)
    func record(at revision: Revision) -> Bytes? {
        tail.record(main: revision.main, sub: revision.sub) ?? cache[revision]
    }

    /// The size that the quota limits, including the history of keys; see `StoreNumbers.liveBytes`.
    var liveBytes: Int { index.recordBytes + index.versionCount * Store.versionOverheadBytes + metaBytes }

    var unpersistedBytes: Int { tailBytesAdded - tailBytesPersisted }

    /// Asks that the entry that is being applied is persisted soon.
    mutating func askForCommit() { commitRequestIndex = appliedIndex.advanced(by: 1) }

    /// The oldest pinned revision; `Int64.max` if none is pinned.
    var oldestPin: Int64 {
        var oldest = history.oldest
        for slot in pins { oldest = min(oldest, slot.oldest.load(ordering: .acquiring)) }
        return oldest
    }
}
