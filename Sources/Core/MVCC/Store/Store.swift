import DequeModule
import MartletPrimitives
import Synchronization

/// The multi-version store.
///
/// The newest revisions stay in memory, in the *tail*: all that are not persisted yet, and older ones up to a budget.
///
/// Threads: the *apply thread* changes the store (`write`, `setMeta`, `entryApplied`, `compact`, `sweepStep`). The
/// *backend thread* persists it (`nextBatch`, `persisted`). The first thread that calls one of these groups owns it.
/// Any thread can read, through its own `StoreReader`.
///
/// A transaction makes its changes one by one at the next revision, which no reader can read yet. One assignment at the
/// end of `write` makes all of them visible. So the lock is held for single changes, never for a whole transaction.
@usableFromInline
package final class Store: @unchecked Sendable {
    // `lock` protects `state`, the apply thread owns `applier`, and the backend thread `removals`. The rest is constant
    // or atomic.
    package let backend: any Backend
    let options: StoreOptions
    package let opening: StoreOpening
    let lock = StoreLock()
    let state: UnsafeMutablePointer<StoreState>
    let applier: UnsafeMutablePointer<ApplierState>
    var removals = SortedRemovals()
    let applyOwner = ThreadOwner()
    let backendOwner = ThreadOwner()
    /// True from `nextBatch` until `persisted`.
    let isBatchInFlight = Atomic<Bool>(false)
    private let publishedRevision: Atomic<Int64>
    private let wantsPrevious = Atomic<Bool>(false)
    let tailIsFull = Atomic<Bool>(false)
    /// See `limitPersistence`.
    let persistIndexMax = Atomic<UInt64>(.max)

    /// The number of bytes that a version or a meta entry adds to `liveBytes` beside its record: its space in the index
    /// and in the backend's pages.
    package static let versionOverheadBytes = 64

    /// The number of bytes that a meta entry adds to `liveBytes`.
    static func metaCost(_ key: Bytes, _ value: Bytes?) -> Int {
        value.map { key.count + $0.count + versionOverheadBytes } ?? 0
    }

    init(
        backend: any Backend, options: StoreOptions, opening: StoreOpening, state: consuming StoreState,
        applier: consuming ApplierState
    ) {
        self.backend = backend
        self.options = options
        self.opening = opening
        publishedRevision = Atomic(state.current)

        self.state = .allocate(capacity: 1)
        self.state.initialize(to: state)
        self.applier = .allocate(capacity: 1)
        self.applier.initialize(to: applier)

        measureBackend()
    }

    deinit {
        // A deletion that is not persisted may still point to keys in the index. It needs its own copies, because a
        // lessor or a watcher may keep it after the index is freed.
        for main in state.pointee.persisted + 1..<state.pointee.tail.next {
            for deletion in state.pointee.tail[main].deletions ?? [] { deletion.copyKeys() }
        }

        state.deinitialize(count: 1)
        state.deallocate()
        applier.deinitialize(count: 1)
        applier.deallocate()
    }

    /// Runs `body` with the lock held. `body` must be short and must not take the lock again.
    @inline(__always)
    func withState<R, E: Error>(_ body: (inout StoreState) throws(E) -> R) throws(E) -> R {
        lock.lock()
        defer { lock.unlock() }
        return try body(&state.pointee)
    }

    // MARK: Any thread

    /// The revision that readers see; 1 in a new store.
    package var currentRevision: Int64 { publishedRevision.load(ordering: .acquiring) }

    /// Reads below this revision are refused. -1 before the first compaction, as in etcd's HashKV.
    package var compactRevision: Int64 { withState { $0.compact } }

    /// The oldest revision in the tail.
    package var tailStart: Int64 { withState { $0.tail.first } }

    /// True if more bytes wait for the backend than the tail may hold, so that proposals must be refused. Deletions do
    /// not count: their number is limited by the number of keys, and one large deletion would make all other writes
    /// wait for the disk.
    package var isTailFull: Bool { tailIsFull.load(ordering: .relaxed) }

    /// True if each event includes the previous record of its key, provided that the record is in memory. It is set
    /// while a watcher wants previous values.
    package var keepPrevious: Bool {
        get { wantsPrevious.load(ordering: .relaxed) }
        set { wantsPrevious.store(newValue, ordering: .relaxed) }
    }

    /// Returns a consistent set of the store's counters.
    package func numbers() -> StoreNumbers {
        withState { state in
            StoreNumbers(
                currentRevision: state.current, compactRevision: state.compact, sweptRevision: state.swept,
                persistedRevision: state.persisted, appliedIndex: state.appliedIndex,
                persistableIndex: min(state.appliedIndex, persistLimit),
                persistedIndex: state.persistedIndex, keys: state.index.totals.liveKeys,
                versions: state.index.versionCount,
                liveBytes: state.liveBytes,
                metaBytes: state.metaBytes,
                rowBytes: state.index.totals.liveRowBytes, tailBytes: state.tail.bytes,
                unpersistedBytes: state.unpersistedBytes, pendingDeletions: state.pendingDeletions,
                sweptBytes: state.sweptBytes, commitRequestIndex: state.commitRequestIndex)
        }
    }

    /// Sizes of the backend's file, as they will be after the next commit. Clients expect them to grow with each write.
    package var backendSizes: BackendSizes {
        withState { state in
            let inUseBytes = state.backendSizes.inUseBytes + state.unpersistedBytes
            return BackendSizes(fileBytes: max(state.backendSizes.fileBytes, inUseBytes), inUseBytes: inUseBytes)
        }
    }

    /// Reads the sizes of the file for `backendSizes`. This may wait for the disk, so the thread that changes the file
    /// does it.
    package func measureBackend() {
        let sizes = backend.sizes
        withState { $0.backendSizes = sizes }
    }

    /// The number of existing keys in a range, and the size of their rows, at the current revision. `end` is as in
    /// `RangeQuery`. O(log n).
    package func usage(key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer) -> (keys: Int, rowBytes: Int) {
        let query = RangeQuery(key: key, end: end)
        return withState { state in
            if query.isSingle {
                let version = state.index.find(key)?.pointee.live(at: state.current)
                return version.map { (1, $0.rowBytes) } ?? (0, 0)
            }

            guard let span = query.span else { return (0, 0) }
            var tally = RangeTally()
            state.index.count(span, at: ReadPoint(state.current), &tally)
            return (tally.keys, tally.rowBytes)
        }
    }

    /// The size of a key's record at a revision, according to the index; 0 if the key did not exist. For a compacted
    /// revision, the result is right only while a pin protects it.
    package func recordBytes(of key: UnsafeRawBufferPointer, at revision: Int64) -> Int {
        withState { Int($0.index.find(key)?.pointee.live(at: revision)?.recordBytes ?? 0) }
    }

    /// Makes a reader for one thread that may wait for the disk. Throws `.system` if the backend cannot have more
    /// readers.
    package func makeReader() throws(StoreError) -> StoreReader { makeReader(.disk, disk: try backend.makeReader()) }

    /// Makes a reader for one thread that never touches the backend. Its scope is `.brief` or `.memory`.
    package func makeMemoryReader(isBrief: Bool) -> StoreReader {
        makeReader(isBrief ? .brief : .memory, disk: RefusingBackendReader())
    }

    func makeReader(_ scope: ReaderScope, disk: any BackendReader) -> StoreReader {
        let slot = PinSlot()
        withState { $0.pins.append(slot) }
        return StoreReader(store: self, scope: scope, disk: disk, slot: slot)
    }

    /// Returns the events after revision `after`, up to and including `through`, in order. Stops after `maxBytes`, but
    /// returns at least one revision if there is one. Returns nil if revision `after + 1` is no longer in the tail: use
    /// `StoreReader.historyEvents` then.
    package func tailEvents(after: Int64, through: Int64, maxBytes: Int) -> [RevisionEvents]? {
        withState { state in
            let last = min(through, state.current)
            guard after < last else { return [] }
            guard after + 1 >= state.tail.first else { return nil }

            var result: [RevisionEvents] = []
            var bytes = 0
            var main = after + 1
            while main <= last, bytes < maxBytes {
                bytes += state.tail.footprintBytes(main)
                result.append(state.tail[main])
                main += 1
            }
            return result
        }
    }

    // MARK: Publication

    /// Makes a finished revision visible to readers, and trims the tail. Apply thread.
    func publish(_ events: RevisionEvents, footprintBytes: Int, deletedBytes: Int) {
        // Usually one revision leaves for each new one, so that the allocator can reuse its memory at once. At most two
        // do, which keeps the hold of the lock short.
        let outgoing = withState { state in
            let main = state.current + 1
            state.tail.append(events, footprintBytes: footprintBytes)
            state.tailBytesAdded += footprintBytes
            state.deletedBytesAdded += deletedBytes
            state.current = main
            publishedRevision.store(main, ordering: .releasing)
            noteTailSize(state)

            let bytesBefore = state.tail.bytes
            let first = trimTail(&state)
            let hasFreedLittle = 2 * (bytesBefore - state.tail.bytes) < footprintBytes
            let trimsAgain = hasFreedLittle || state.tail.bytes > options.tailBytesMax
            return (first, trimsAgain ? trimTail(&state) : nil)
        }

        // The trimmed revisions are released after the lock, because freeing memory takes time.
        withExtendedLifetime(outgoing) {}
    }

    /// Removes and returns the oldest revision if the tail is over its budget and the revision is persisted.
    func trimTail(_ state: inout StoreState) -> RevisionEvents? {
        let budget = min(options.tailBytesKept, options.tailBytesMax)
        guard state.tail.bytes > budget, state.tail.first <= state.persisted else { return nil }
        return state.tail.removeFirst()
    }

    /// Updates `isTailFull`. The lock must be held.
    func noteTailSize(_ state: borrowing StoreState) {
        let deletedBytes = state.deletedBytesAdded - state.deletedBytesPersisted
        let isFull = state.unpersistedBytes - deletedBytes > options.tailBytesMax
        if isFull != tailIsFull.load(ordering: .relaxed) { tailIsFull.store(isFull, ordering: .relaxed) }
    }
}
