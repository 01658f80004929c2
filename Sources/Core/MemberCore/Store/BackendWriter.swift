package import MartletMVCC
package import MartletPrimitives

/// Writes the effects of applied entries from memory to the backend, in a few large, synced commits. Each commit
/// records the applied index of its last entry. `StoreTurn` decides when to commit.
///
/// Owner: the backend thread (tests and simulator: their only thread).
package final class BackendWriter {
    /// Bytes of records in one commit, at most.
    package static let commitBytesMax = 32 << 20

    private let store: Store
    private let backend: any Backend
    /// A batch that found the disk full: it is committed before anything else.
    private var unfinished: PersistBatch?
    /// True if the disk has room for the catalog to grow. `StoreTurn` sets it.
    var hasRoomForCatalog = true

    package init(store: Store, backend: any Backend) {
        self.store = store
        self.backend = backend
    }

    /// Makes the calling thread the owner.
    package func adoptByCurrentThread() { store.claimPersistingSide() }

    /// Commits the next batch. If no batch is pending, returns nil, but still commits part of an incomplete catalog.
    ///
    /// - Parameter bytesMax: the approximate limit of record bytes; one entry's effects are not divided.
    /// - Returns: the index of the last entry whose effects are now on disk.
    /// - Throws: the backend's error. After `.noSpace` the next call tries the same batch again. Any other failure
    ///   poisons the backend and is never tried again: the process must stop, and the log applies the entries again.
    package func persist(bytesMax: Int = commitBytesMax) throws(StoreError) -> LogIndex? {
        guard var batch = unfinished ?? store.nextBatch(maxBytes: bytesMax) else {
            if hasCatalogWork { try backend.commit(PersistBatch()) }
            return nil
        }

        batch.extendsCatalog = hasRoomForCatalog
        unfinished = batch
        try backend.commit(batch)
        unfinished = nil

        store.persisted(batch)
        return batch.through.appliedIndex
    }

    /// True if a failed batch must be committed again. The store's numbers no longer count that batch as pending.
    package var hasUnfinished: Bool { unfinished != nil }

    /// True if the next commit works on a catalog that is behind.
    var hasCatalogWork: Bool { hasRoomForCatalog && backend.catalog.isBehind }

    /// Sizes of the backend's file.
    package var sizes: BackendSizes { backend.sizes }

    /// Does one slice of giving disk space back. Throws as `persist` does.
    package func releaseSpace(_ pass: inout SpaceRelease) throws(StoreError) {
        defer { store.measureBackend() }
        try backend.releaseSpace(&pass)
    }

    package func close() { backend.close() }
}
