import DequeModule
package import MartletPrimitives

/// The state that only the apply thread uses.
struct ApplierState: ~Copyable {
    var path = IndexPath()
    /// The events of the running transaction, and their size in memory.
    private(set) var staged = RevisionEvents(main: 0, events: [])
    private(set) var stagedBytes = 0
    /// The part of `stagedBytes` that deletions take.
    private(set) var stagedDeletedBytes = 0
    /// All meta entries except the store's own.
    var meta: [Bytes: Bytes]
    /// A hash over all records ever written, in order. See `Store.stateHash`.
    var stateHash: UInt32
    /// Reads the backend for write transactions.
    let reader: any BackendReader
    var isReaderOpen = false
    var sweep: SweepPass?
    /// The leases that the catalog lists, in key order. Emptied by `forEachLeasedKey`.
    var listedLeases: [ListedLease] = []

    init(meta: [Bytes: Bytes], stateHash: UInt32, reader: any BackendReader) {
        self.meta = meta
        self.stateHash = stateHash
        self.reader = reader
    }

    /// Adds the next event of the transaction.
    @inline(__always)
    mutating func stage(_ event: Event) {
        let bytes = event.footprintBytes
        stagedBytes += bytes
        if event.isDelete { stagedDeletedBytes += bytes }

        stateHash = Self.chain(stateHash, event.checksum)
        staged.encoded.append(event)
    }

    /// Extends a rolling hash by the checksum of a record. That checksum also covers the revision.
    private static func chain(_ hash: UInt32, _ checksum: UInt32) -> UInt32 {
        withUnsafeBytes(of: checksum.littleEndian) { CRC32C.checksum($0, continuing: hash) }
    }

    /// Adds a large deletion to the transaction, which writes revision `main`.
    mutating func stage(_ deletion: LargeDeletion, main: Int64) {
        let bytes = deletion.footprintBytes
        stagedBytes += bytes
        stagedDeletedBytes += bytes

        let first = Revision(main: main, sub: UInt32(deletion.subs.lowerBound))
        stateHash = deletion.withKeys { RecordChecksum.chain(stateHash, tombstonesOf: $0, from: first) }
        staged.append(deletion)
    }

    /// Returns the events, and resets the state for the next transaction.
    mutating func takeStaged(main: Int64) -> (events: RevisionEvents, bytes: Int, deletedBytes: Int) {
        staged.main = main
        defer {
            staged = RevisionEvents(main: 0, events: [])
            stagedBytes = 0
            stagedDeletedBytes = 0
        }
        return (staged, stagedBytes, stagedDeletedBytes)
    }
}

extension Store {
    // MARK: Writing

    /// Makes the calling thread the owner of the write side. The apply thread calls this once if another thread opened
    /// the store.
    package func claimWriteSide() { applyOwner.claim() }

    /// Makes the calling thread the owner of `nextBatch` and `persisted`. The backend thread calls this once if another
    /// thread opened the store.
    package func claimPersistingSide() { backendOwner.claim() }

    /// Runs a write transaction. If `body` changes anything, the current revision grows by one, and readers see all
    /// changes when the call returns.
    ///
    /// `body` must check everything that can be refused before its first change. It may throw after a change only if
    /// the store can no longer be read (`StoreFailure.breaksStore`). The process must then stop.
    @inlinable @inline(__always)
    package func write<R, E: Error>(_ body: (inout WriteTransaction) throws(E) -> R) throws(E) -> R {
        var transaction = beginWrite()
        do throws(E) {
            let result = try body(&transaction)
            finishWrite()
            return result
        } catch {
            abandonWrite(error)
            throw error
        }
    }

    @usableFromInline func beginWrite() -> WriteTransaction {
        applyOwner.check("the store's write side")
        return WriteTransaction(self)
    }

    @usableFromInline func abandonWrite(_ error: some Error) {
        endReads()
        invariant(
            applier.pointee.staged.count == 0 || (error as? any StoreFailure)?.breaksStore == true,
            "a write transaction failed after its first change: \(error)")
    }

    @usableFromInline func finishWrite() {
        endReads()
        guard applier.pointee.staged.count > 0 else { return }

        let (events, bytes, deletedBytes) = applier.pointee.takeStaged(main: state.pointee.current + 1)
        publish(events, footprintBytes: Self.revisionBytes + bytes, deletedBytes: deletedBytes)
    }

    /// The memory that a revision takes without its events.
    private static let revisionBytes = 48

    /// A hash over all records ever written, in order. Members that have applied the same entries have the same hash.
    /// The hash survives restarts and does not depend on compaction. Owner: the apply thread.
    package var stateHash: UInt32 { applier.pointee.stateHash }

    /// Makes `stateHash` cover only later changes. Apply thread.
    package func restartStateHash() { applier.pointee.stateHash = 0 }

    /// The backend image that the running transaction reads. Opened at the first read.
    func transactionImage() throws(StoreError) -> any BackendReader {
        if !applier.pointee.isReaderOpen {
            try applier.pointee.reader.begin()
            applier.pointee.isReaderOpen = true
        }
        return applier.pointee.reader
    }

    private func endReads() {
        if applier.pointee.isReaderOpen {
            applier.pointee.reader.end()
            applier.pointee.isReaderOpen = false
        }
    }

    // MARK: Entries and meta

    /// The last entry whose effects are in the store, persisted or not. Apply thread.
    package var appliedIndex: LogIndex { state.pointee.appliedIndex }
    package var appliedTerm: Term { state.pointee.appliedTerm }

    /// Marks the end of a Raft entry's effects. All of them are persisted in the same batch. `index` must grow with
    /// each call. Apply thread.
    package func entryApplied(index: LogIndex, term: Term) {
        applyOwner.check("the store's write side")
        let hash = applier.pointee.stateHash

        withState { state in
            // The initial state of a new member is marked with index 0, before its first entry.
            invariant(
                index > state.appliedIndex || (state.appliedIndex == .zero && state.current == 1),
                "entry \(index.rawValue) is applied twice")
            state.appliedIndex = index
            state.appliedTerm = term

            let mark = PersistMark(
                revision: state.current, appliedIndex: index, appliedTerm: term, compactRevision: state.compact,
                stateHash: hash, metaChanges: state.metaChanges, tailBytes: state.tailBytesAdded,
                deletedBytes: state.deletedBytesAdded)

            // Batches end at marks and have at least `markBytesMin` bytes. So if the last mark is closer than that to
            // the one before it, the new mark replaces it. A mark beyond the limit replaces none, so that a batch
            // can always end exactly at the limit.
            let count = state.marks.count
            let floor = count >= 2 ? state.marks[count - 2].tailBytes : state.tailBytesPersisted
            let replacesLastMark = count >= 1 && mark.tailBytes - floor < options.markBytesMin
            if replacesLastMark, index <= persistLimit {
                state.marks[count - 1] = mark
            } else {
                state.marks.append(mark)
            }
        }
    }

    /// Sets an entry of the meta table, or removes it if `value` is nil. The change is persisted together with the
    /// entry that `entryApplied` marks next. Keys must not begin with `store/`. Apply thread.
    ///
    /// - Parameter isRoutine: True for frequent changes, which wait for the next regular commit. Any other change
    ///   requests an early commit.
    package func setMeta(_ key: Bytes, _ value: Bytes?, isRoutine: Bool = false) {
        applyOwner.check("the store's write side")
        invariant(!Self.isOwnMeta(key), "meta entry \(key) is reserved for the store")

        let growth = Self.metaCost(key, value) - Self.metaCost(key, applier.pointee.meta[key])
        applier.pointee.meta[key] = value

        let change = MetaChange(key: key, value: value)
        withState { state in
            state.pendingMeta.append(change)
            state.metaChanges += 1
            if !isRoutine { state.askForCommit() }
            state.metaBytes += growth
            state.tailBytesAdded += key.count + (value?.count ?? 0) + 96
            noteTailSize(state)
        }
    }

    /// The value of a meta entry, as last set. Apply thread.
    package func meta(_ key: Bytes) -> Bytes? { applier.pointee.meta[key] }

    /// The entries whose keys begin with `prefix`, in key order. Apply thread.
    package func metaEntries(prefix: Bytes) -> [(key: Bytes, value: Bytes)] {
        var found: [(key: Bytes, value: Bytes)] = []
        for (key, value) in applier.pointee.meta where Self.hasPrefix(key, prefix) {
            found.append((key, value))
        }
        found.sort { $0.key < $1.key }
        return found
    }

    static func isOwnMeta(_ key: Bytes) -> Bool { hasPrefix(key, MetaKey.prefix) }

    private static func hasPrefix(_ key: Bytes, _ prefix: Bytes) -> Bool {
        key.withUnsafeBytes { key in
            prefix.withUnsafeBytes { commonPrefix(key, $0, atMost: $0.count) == $0.count }
        }
    }
}
