package import MartletMVCC
package import MartletPrimitives

/// Writes a snapshot's stream into an empty backend, in commits of limited size.
///
/// No store can open the backend before `finish` has returned: the meta entries are committed last, after the whole
/// stream has been verified. Restore into a new file, and rename that file afterwards. Memory: one commit, one frame,
/// and the meta table. Used by one thread at a time.
package final class SnapshotRestore {
    /// The size of the records in one commit. Small commits keep the sender of the stream from waiting long.
    private static let commitBytes = 4 << 20

    private let backend: any Backend
    private let reader = SnapshotReader()
    private var batch = PersistBatch()
    private var meta: [MetaChange] = []
    private var failure: SnapshotError?

    /// Prepares a restore into `backend`.
    ///
    /// - Throws: `.notEmpty` if `backend` contains anything, `.store` if it cannot be read.
    package init(into backend: any Backend) throws(SnapshotError) {
        self.backend = backend

        let isEmpty: Bool
        do throws(StoreError) {
            let image = try backend.makeReader()
            try image.begin()
            defer { image.end() }
            let records = try image.recordCount()
            let meta = try image.allMeta()
            isEmpty = records == 0 && meta.isEmpty
        } catch {
            throw .store(error)
        }

        guard isEmpty else { throw .notEmpty(path: backend.path) }
    }

    /// The header of the snapshot; nil before it has been received.
    package var header: SnapshotHeader? { reader.header }

    /// Adds the next bytes of the stream. Some calls commit, and block until the commit is durable.
    ///
    /// - Throws: the errors of `SnapshotReader.next`, and `.store` if the backend fails. The restore cannot continue
    ///   after an error.
    package func append(_ bytes: UnsafeRawBufferPointer) throws(SnapshotError) {
        try feed { reader.append(bytes) }
    }

    /// Adds the next bytes of the stream without copying them.
    package func append(_ bytes: Bytes) throws(SnapshotError) {
        try feed { reader.append(bytes) }
    }

    private func feed(_ append: () -> Void) throws(SnapshotError) {
        if let failure { throw failure }
        do throws(SnapshotError) {
            append()
            while let part = try reader.next() { try take(part) }
        } catch {
            failure = error
            throw error
        }
    }

    /// Checks that the stream is complete and commits the meta entries, so that a store can open the backend.
    ///
    /// - Parameter adjust: Can change the meta entries before they are written.
    /// - Throws: `.truncated` if the stream is incomplete, `.store` if the backend fails.
    package func finish(
        adjusting adjust: (inout [MetaChange]) -> Void = { _ in }
    ) throws(SnapshotError) -> SnapshotStatus {
        if let failure { throw failure }
        let status = try reader.finish()
        try commit()

        adjust(&meta)
        batch.meta = meta
        try commit()
        return status
    }

    private func take(_ part: SnapshotPart) throws(SnapshotError) {
        switch part {
        case .header, .end: break
        case .meta(let entries): meta += entries
        case .records(let records):
            batch.recordBytes += records.append(to: &batch.imageRecords)
            if batch.recordBytes >= Self.commitBytes { try commit() }
        }
    }

    private func commit() throws(SnapshotError) {
        guard !batch.isEmpty else { return }
        do throws(StoreError) {
            try backend.commit(batch)
        } catch {
            throw .store(error)
        }
        batch = PersistBatch()
    }
}
