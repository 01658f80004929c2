import MartletPrimitives

/// The work that a `StoreReader` may do. For anything more it throws `StoreError.wouldBlock`.
package enum ReaderScope: Sendable, Hashable {
    /// Short reads from memory. This is the scope of an event loop, which serves heartbeats and other clients too.
    case brief
    /// Reads from memory that may compute for a long time, such as sorts.
    case memory
    /// All reads, including those that wait for the disk.
    case disk

    /// The number of keys that a brief read may visit one by one, and of value bytes that it may compare. Either takes
    /// about a millisecond.
    package static let briefKeysMax = 4096
    package static let briefBytesMax = 1 << 20
}

/// Replaces the backend for a reader that must not wait for the disk.
final class RefusingBackendReader: BackendReader {
    private var refusal: StoreError { .wouldBlock(needed: .disk) }

    func begin() throws(StoreError) { throw refusal }
    func end() {}
    func record(at revision: Revision) throws(StoreError) -> StoredRecord? { throw refusal }
    func seek(_ revision: Revision) throws(StoreError) -> StoredRecord? { throw refusal }
    func next() throws(StoreError) -> StoredRecord? { throw refusal }
    func recordCount() throws(StoreError) -> Int { throw refusal }
    func scanCatalog(from revision: Revision, _ body: (CatalogBlock) -> Bool) throws(StoreError) { throw refusal }
    func meta(_ key: Bytes) throws(StoreError) -> Bytes? { throw refusal }
    func allMeta() throws(StoreError) -> [(key: Bytes, value: Bytes)] { throw refusal }
}
