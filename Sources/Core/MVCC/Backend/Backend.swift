package import MartletPrimitives
import MartletWire

/// Durable storage for revisions and meta entries: an LMDB file, or memory in the simulator.
///
/// One commit is one transaction: after a crash all of it is there, or nothing. After a failed commit every later one
/// throws `.poisoned`, and nothing is retried. The exception is a full disk (`.noSpace`): the same commit may be
/// repeated.
///
/// The store uses `any Backend`, because a generic store would make every type above it generic. A call through the
/// witness table costs 2 ns, and the read that it makes costs some hundred ns.
package protocol Backend: AnyObject, Sendable {
    /// Makes a reader. Each reader is used by one thread at a time.
    func makeReader() throws(StoreError) -> any BackendReader

    /// Makes a batch durable. Backend thread.
    func commit(_ batch: PersistBatch) throws(StoreError)

    /// Returns disk space of free pages to the file system. One call does one slice of the pass, which takes some
    /// milliseconds and does not block readers. Throws the errors of `commit`. Backend thread.
    func releaseSpace(_ pass: inout SpaceRelease) throws(StoreError)

    /// The size of the file and how much of it is in use. Any thread.
    var sizes: BackendSizes { get }

    /// The state of the catalog, which commits maintain.
    var catalog: Catalog { get }

    /// The path of the data, for messages.
    var path: String { get }

    /// Refuses further commits and images. The file is closed when the backend and all its readers have been released.
    func close()
}

extension Backend {
    /// A backend without free pages has no space to return.
    package func releaseSpace(_ pass: inout SpaceRelease) throws(StoreError) { pass.isFinished = true }
}

/// The size of a backend's file.
package struct BackendSizes: Equatable, Sendable {
    /// The disk space that the file takes. Includes free pages, which later commits reuse, until `Backend.releaseSpace`
    /// returns their space.
    package var fileBytes: Int
    /// The part of `fileBytes` that holds data.
    package var inUseBytes: Int

    package init(fileBytes: Int, inUseBytes: Int) {
        self.fileBytes = fileBytes
        self.inUseBytes = inUseBytes
    }
}

/// A stored record that matches its checksum. The bytes are valid until the reader's `end()`.
package struct StoredRecord {
    package var revision: Revision
    package var isTombstone: Bool
    package var checksum: UInt32
    package var bytes: UnsafeRawBufferPointer

    package init(revision: Revision, isTombstone: Bool, checksum: UInt32, bytes: UnsafeRawBufferPointer) {
        self.revision = revision
        self.isTombstone = isTombstone
        self.checksum = checksum
        self.bytes = bytes
    }

    /// The key in quotes, for messages; nil if the record cannot be decoded.
    private var keyText: String? {
        guard let view = try? KeyValueView(decoding: bytes), view.key.count > 0 else { return nil }
        return StoreError.keyText(view.key)
    }

    /// True if the record matches its checksum.
    @inline(__always)
    package var isSound: Bool { RecordChecksum.of(revision, isTombstone: isTombstone, bytes) == checksum }

    /// Throws `.corrupted` if the record does not match its checksum.
    @inline(__always)
    package func verify() throws(StoreError) {
        if _slowPath(!isSound) {
            throw .corrupted(revision: revision, detail: "its checksum does not match", key: keyText)
        }
    }
}

/// Reads consistent images of a backend: one image from each `begin()` to `end()`. An open image keeps old pages of the
/// file from being reused, so close it soon. Each slice of a long response opens a new image.
package protocol BackendReader: AnyObject {
    /// Opens an image of the newest commit. No other image of the reader may be open.
    func begin() throws(StoreError)

    /// Closes the image, if one is open. Everything borrowed from it becomes invalid.
    func end()

    /// Reads the record of exactly this revision; nil if there is none. Like all reads of records, throws `.corrupted`
    /// for a wrong checksum.
    func record(at revision: Revision) throws(StoreError) -> StoredRecord?

    /// Reads the first record whose revision is at least `revision`; nil if there is none.
    func seek(_ revision: Revision) throws(StoreError) -> StoredRecord?

    /// Reads the record after the one that `seek` or `next` returned last; nil at the end.
    func next() throws(StoreError) -> StoredRecord?

    /// The number of records. The backend knows it without counting.
    func recordCount() throws(StoreError) -> Int

    /// Passes the catalog's blocks whose keys are at least `revision` to `body`, in order, until it returns false.
    /// Their bytes are valid until `end()`.
    func scanCatalog(from revision: Revision, _ body: (CatalogBlock) -> Bool) throws(StoreError)

    /// Reads one entry of the meta table; nil if there is none.
    func meta(_ key: Bytes) throws(StoreError) -> Bytes?

    /// All entries of the meta table, in key order.
    func allMeta() throws(StoreError) -> [(key: Bytes, value: Bytes)]
}

/// A change of one meta entry. A nil value removes the entry.
package struct MetaChange: Equatable, Sendable {
    package var key: Bytes
    package var value: Bytes?

    package init(key: Bytes, value: Bytes?) {
        self.key = key
        self.value = value
    }
}

/// The content of one commit: the effects of whole Raft entries, and removals of compacted records.
package struct PersistBatch: Sendable {
    /// The consecutive revisions to store, all newer than the stored ones.
    package var revisions: [RevisionEvents] = []
    /// The records of a restored image, in place of `revisions`. Ascending, newer than all stored ones, with gaps.
    package var imageRecords: [ImageRecord] = []
    /// The revisions of the stored records to remove, in ascending order.
    package var deletions: [Revision] = []
    /// The changes of the meta table, in order; a later change of a key replaces an earlier one. Includes the store's
    /// own entries (`MetaKey`).
    package var meta: [MetaChange] = []
    /// The total size of the new records, about what the commit writes.
    package var recordBytes = 0
    /// True if the batch contains the effects of an entry. False for a batch that only removes records.
    package var endsEntry = false
    /// The state that `Store.persisted` publishes if `endsEntry` is set.
    package var through = PersistMark()
    /// False if the disk is so full that the commit must not add to the catalog.
    package var extendsCatalog = true

    package init() {}

    package var isEmpty: Bool {
        revisions.isEmpty && imageRecords.isEmpty && deletions.isEmpty && meta.isEmpty
    }
}

/// The state of the store after a Raft entry. Every batch of effects ends at such a mark.
package struct PersistMark: Equatable, Sendable {
    /// The store's current revision after the entry.
    package var revision: Int64 = 0
    package var appliedIndex = LogIndex.zero
    package var appliedTerm = Term.zero
    /// The compact revision after the entry.
    package var compactRevision: Int64 = -1
    /// The rolling hash (`Store.stateHash`) after the entry.
    var stateHash: UInt32 = 0
    /// Totals since the store was opened: the number of meta changes, the bytes added to the tail, and the part of
    /// those bytes that deletions added. The difference between two marks gives the amounts between them.
    var metaChanges = 0
    var tailBytes = 0
    var deletedBytes = 0
}
