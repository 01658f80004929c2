package import MartletMVCC
package import MartletPrimitives
import Synchronization

/// A backend in memory for the simulator and for tests. It is deterministic, and crashes and fails on demand. While a
/// reader has an image open, a commit takes O(stored records), so do not use it for large stores.
package final class MemoryBackend: Backend {
    /// The effect of a failed commit on the stored data.
    package enum FailureOutcome: Sendable {
        /// Nothing of the batch is stored.
        case lost
        /// All of the batch is stored, but the commit reports an error. A disk can do this when the result of an
        /// `fsync` is lost.
        case stored
    }

    /// An immutable record. Its bytes keep their address as long as the object lives.
    private final class Record: Sendable {
        let revision: Revision
        let isTombstone: Bool
        let checksum: UInt32
        nonisolated(unsafe) let bytes: UnsafeMutableRawBufferPointer

        init(_ revision: Revision, isTombstone: Bool, checksum: UInt32, _ source: UnsafeRawBufferPointer) {
            self.revision = revision
            self.isTombstone = isTombstone
            self.checksum = checksum
            bytes = .allocate(byteCount: source.count, alignment: 1)
            bytes.copyMemory(from: source)
        }

        deinit { bytes.deallocate() }

        var block: CatalogBlock { CatalogBlock(last: revision, bytes: UnsafeRawBufferPointer(bytes)) }

        var stored: StoredRecord {
            StoredRecord(
                revision: revision, isTombstone: isTombstone, checksum: checksum, bytes: UnsafeRawBufferPointer(bytes))
        }
    }

    private struct Image: Sendable, CatalogTransaction {
        var records: [Record] = []
        var meta: [Bytes: Bytes] = [:]
        /// The rows of the catalog. They use only the revision and the bytes of a `Record`.
        var blocks: [Record] = []

        func lastListed() -> Revision? { blocks.last?.revision }

        func block(from revision: Revision) -> CatalogBlock? { rows(blocks, from: revision).first?.block }

        mutating func setBlock(_ last: Revision, _ bytes: Bytes?) {
            let index = rows(blocks, from: last).startIndex
            if index < blocks.count, blocks[index].revision == last { blocks.remove(at: index) }
            bytes?.withUnsafeBytes { blocks.insert(Record(last, isTombstone: false, checksum: 0, $0), at: index) }
        }

        mutating func removeAllBlocks() { blocks = [] }

        func scanRecords(from revision: Revision, _ body: (StoredRecord) -> Bool) {
            for record in rows(records, from: revision) where !body(record.stored) { return }
        }
    }

    private static func rows(_ table: [Record], from revision: Revision) -> ArraySlice<Record> {
        table[partitionPoint(table.count) { table[$0].revision < revision }...]
    }

    private struct State: Sendable {
        var image = Image()
        var commits = 0
        var failures: [Int: FailureOutcome] = [:]
        var isPoisoned = false
        var isClosed = false
        /// The size of the simulated disk.
        var capacityBytes = Int.max

        var usedBytes: Int { image.records.reduce(0) { $0 + $1.bytes.count + MemoryBackend.recordOverheadBytes } }

        func hasRoom(for batch: PersistBatch) -> Bool {
            capacityBytes == .max || batch.recordBytes == 0 || batch.recordBytes <= capacityBytes - usedBytes
        }
    }

    /// The simulated space that a record needs in addition to its bytes.
    private static let recordOverheadBytes = 32
    /// The value of `EIO`.
    private static let ioErrorCode: Int32 = 5

    private let state = Mutex(State())
    package let catalog = Catalog()

    package init() {}

    /// A disk with the same content.
    package func copy() -> MemoryBackend {
        let copy = MemoryBackend()
        let image = state.withLock { $0.image }
        copy.state.withLock { $0.image = image }
        return copy
    }

    package var path: String { "memory" }

    /// The number of commits, including those that failed on demand.
    package var commitCount: Int { state.withLock { $0.commits } }

    /// Makes a future commit fail; `number` 1 is the next one.
    package func failCommit(number: Int, outcome: FailureOutcome) {
        state.withLock { $0.failures[$0.commits + number] = outcome }
    }

    /// Limits the simulated disk. A commit that does not fit throws `.noSpace` and may be repeated.
    package func setCapacity(bytes: Int) { state.withLock { $0.capacityBytes = bytes } }

    /// The free space of the simulated disk in bytes; `UInt64.max` without a limit.
    package var freeBytes: UInt64 {
        state.withLock { state in
            state.capacityBytes == .max ? .max : UInt64(max(0, state.capacityBytes - state.usedBytes))
        }
    }

    /// Simulates a crash of the process. Keeps committed data, and clears the poisoned state, the closed state and
    /// planned failures. Stores and readers from before the crash must not be used any more.
    package func crash() {
        state.withLock {
            $0.isPoisoned = false
            $0.isClosed = false
            $0.failures = [:]
        }
    }

    /// Flips a bit of a stored record, as a failing disk would. Returns false if the record or the byte does not exist.
    package func corrupt(_ revision: Revision, byte: Int) -> Bool {
        state.withLock { state in
            guard let index = state.image.records.firstIndex(where: { $0.revision == revision }),
                byte < state.image.records[index].bytes.count
            else { return false }

            let old = state.image.records[index]
            let new = Record(
                revision, isTombstone: old.isTombstone, checksum: old.checksum, UnsafeRawBufferPointer(old.bytes))
            new.bytes[byte] ^= 0x10
            state.image.records[index] = new
            return true
        }
    }

    /// Damages the catalog, if there is one: flips a bit, or loses one block, the last blocks or all of them.
    package func damageCatalog(_ random: inout PRNG) {
        state.withLock { state in
            guard !state.image.blocks.isEmpty else { return }

            let index = random.next(in: 0..<state.image.blocks.count)
            switch random.next(in: 0..<4) {
            case 0: state.image.blocks.remove(at: index)
            case 1: state.image.blocks.removeSubrange(index...)
            case 2: state.image.removeAllBlocks()
            default:
                let block = state.image.blocks[index]
                var bytes = Array(block.bytes)
                bytes[random.next(in: 0..<bytes.count)] ^= 0x10
                state.image.setBlock(block.revision, Bytes(bytes))
            }
        }
    }

    package func makeReader() throws(StoreError) -> any BackendReader { Reader(self) }

    package var sizes: BackendSizes {
        state.withLock { state in
            let bytes = state.usedBytes
            return BackendSizes(fileBytes: bytes, inUseBytes: bytes)
        }
    }

    package func close() { state.withLock { $0.isClosed = true } }

    package func commit(_ batch: PersistBatch) throws(StoreError) {
        let failure: StoreError? = state.withLock { state in
            if state.isClosed { return .closed }
            if state.isPoisoned { return .poisoned }
            guard state.hasRoom(for: batch) else { return .noSpace }

            state.commits += 1
            switch state.failures.removeValue(forKey: state.commits) {
            case .lost?:
                state.isPoisoned = true
                return .system(code: Self.ioErrorCode, operation: "commit")
            case .stored?:
                state.isPoisoned = true
                return store(batch, in: &state.image) ?? .system(code: Self.ioErrorCode, operation: "commit")
            case nil:
                return store(batch, in: &state.image)
            }
        }

        if let failure { throw failure }
    }

    private func store(_ batch: PersistBatch, in image: inout Image) -> StoreError? {
        if !batch.deletions.isEmpty {
            let gone = Set(batch.deletions)
            let before = image.records.count
            image.records.removeAll { gone.contains($0.revision) }
            invariant(before - image.records.count == gone.count, "a removal of a record that is not stored")
        }

        for entry in batch.revisions {
            entry.visit { event, revision in
                invariant(image.records.last.map { $0.revision < revision } ?? true, "revisions out of order")
                let record = event.withStored {
                    Record(revision, isTombstone: event.isDelete, checksum: event.checksum, $0)
                }
                image.records.append(record)
            }
        }

        for record in batch.imageRecords {
            invariant(image.records.last.map { $0.revision < record.revision } ?? true, "revisions out of order")
            image.records.append(
                record.withStored { bytes, checksum in
                    Record(record.revision, isTombstone: record.isTombstone, checksum: checksum, bytes)
                })
        }

        for change in batch.meta { image.meta[change.key] = change.value }
        do throws(StoreError) { catalog.note(hasUnlisted: try catalog.update(for: batch, in: &image)) } catch {
            return error
        }
        return nil
    }

    private final class Reader: BackendReader {
        private let backend: MemoryBackend
        private var image: Image?
        private var position = 0

        init(_ backend: MemoryBackend) { self.backend = backend }

        private var open: Image {
            invariant(image != nil, "a read without an image")
            return image.unsafelyUnwrapped
        }

        func begin() throws(StoreError) {
            invariant(image == nil, "an image is open")
            image = backend.state.withLock { $0.isClosed ? nil : $0.image }
            if image == nil { throw .closed }
        }

        func end() { image = nil }

        private func lowerBound(_ revision: Revision) -> Int { rows(open.records, from: revision).startIndex }

        private func verified(_ index: Int) throws(StoreError) -> StoredRecord? {
            guard index < open.records.count else { return nil }
            let stored = open.records[index].stored
            do throws(StoreError) { try stored.verify() } catch { throw error.located(backend.path) }
            return stored
        }

        func record(at revision: Revision) throws(StoreError) -> StoredRecord? {
            let index = lowerBound(revision)
            guard index < open.records.count, open.records[index].revision == revision else { return nil }
            return try verified(index)
        }

        func seek(_ revision: Revision) throws(StoreError) -> StoredRecord? {
            position = lowerBound(revision)
            return try verified(position)
        }

        func next() throws(StoreError) -> StoredRecord? {
            position += 1
            return try verified(position)
        }

        func recordCount() throws(StoreError) -> Int { open.records.count }

        func scanCatalog(from revision: Revision, _ body: (CatalogBlock) -> Bool) {
            for row in rows(open.blocks, from: revision) where !body(row.block) { return }
        }

        func meta(_ key: Bytes) throws(StoreError) -> Bytes? { open.meta[key] }

        func allMeta() throws(StoreError) -> [(key: Bytes, value: Bytes)] {
            open.meta.map { (key: $0.key, value: $0.value) }.sorted { $0.key < $1.key }
        }
    }
}
