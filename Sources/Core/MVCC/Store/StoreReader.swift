import MartletPrimitives
import Synchronization

/// Reads the store for one thread at a time: the first one that uses the reader, or the last one that called `claim`.
/// The reader opens an image of the backend for each step, and pins the revisions that its plans need.
package final class StoreReader: @unchecked Sendable {
    // Used by one thread at a time, which is asserted at entry. The pin slot is shared and atomic.
    unowned(unsafe) let store: Store
    /// Keeps the store alive, because `store` is an unowned reference.
    private let owner: Store
    package let scope: ReaderScope
    var disk: any BackendReader
    private let slot: PinSlot
    private var pins = PinSet()
    private var idle: [UnsafeMutablePointer<RangeState>] = []
    let threadOwner = ThreadOwner()
    /// The maximum number of idle plan states that are kept for reuse.
    private static let idleMax = 64

    init(store: Store, scope: ReaderScope, disk: any BackendReader, slot: PinSlot) {
        self.scope = scope
        self.store = store
        owner = store
        self.disk = disk
        self.slot = slot
    }

    deinit {
        for state in idle { Self.free(state) }
        owner.withState { $0.pins.removeAll { $0 === slot } }
    }

    /// Makes the calling thread the owner. Call this when another thread made the reader.
    package func claim() { threadOwner.claim() }

    // MARK: Plan states

    func takeState() -> UnsafeMutablePointer<RangeState> {
        if let state = idle.popLast() { return state }
        let state = UnsafeMutablePointer<RangeState>.allocate(capacity: 1)
        state.initialize(to: RangeState())
        return state
    }

    func giveBack(_ state: UnsafeMutablePointer<RangeState>) {
        threadOwner.check("a store reader")
        if state.pointee.isPinned { unpin(&state.pointee) }

        if idle.count < Self.idleMax, state.pointee.reset() {
            idle.append(state)
        } else {
            Self.free(state)
        }
    }

    private static func free(_ state: UnsafeMutablePointer<RangeState>) {
        state.deinitialize(count: 1)
        state.deallocate()
    }

    // MARK: Pins

    /// Pins the revision that the plan reads. The store's lock must be held.
    func pin(_ state: inout RangeState) {
        pins.add(state.point.wholeRevision)
        state.isPinned = true
        slot.oldest.store(pins.oldest, ordering: .relaxed)
    }

    func unpin(_ state: inout RangeState) {
        pins.remove(state.point.wholeRevision)
        state.isPinned = false
        slot.oldest.store(pins.oldest, ordering: .releasing)
    }

    // MARK: Records

    /// The record of a version if it is in memory, or nil if it is in the backend. The lock must be held.
    @inline(__always)
    func recordInMemory(_ version: KeyVersion, _ state: borrowing StoreState) -> Bytes? {
        state.record(at: version.revision)
    }

    /// Reads a record through the open image. Throws `.corrupted` if it is missing.
    func stored(_ revision: Revision) throws(StoreError) -> StoredRecord {
        guard let found = try disk.record(at: revision) else {
            throw .corrupted(revision: revision, detail: "it is missing", file: store.backend.path)
        }
        return found
    }

    /// Reads the record of a row through the open image, and checks its length against the index.
    func stored(_ row: RowReference) throws(StoreError) -> UnsafeRawBufferPointer {
        let bytes = try stored(row.revision).bytes
        guard bytes.count == Int(row.recordBytes) else {
            throw .corrupted(
                revision: row.revision, detail: "its length differs from the length in the index",
                file: store.backend.path)
        }
        return bytes
    }

    /// The point at which a query reads, and the revision for the response header. The lock must be held.
    @inline(__always)
    func resolve(
        _ query: RangeQuery, _ state: borrowing StoreState
    ) throws(StoreError) -> (point: ReadPoint, header: Int64) {
        if let point = query.point { return (point, state.current) }
        return (ReadPoint(try resolveRevision(query.revision, state)), state.current)
    }

    /// Resolves a requested revision: 0 or less means the current one. Throws `.futureRevision` and `.compacted`. The
    /// lock must be held.
    func resolveRevision(_ asked: Int64, _ state: borrowing StoreState) throws(StoreError) -> Int64 {
        if asked > state.current { throw .futureRevision(currentRevision: state.current) }
        let revision = asked <= 0 ? state.current : asked
        if revision < state.compact { throw .compacted(compactRevision: state.compact) }
        return revision
    }
}
