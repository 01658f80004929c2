import MartletDataTransfer
import MartletIOInterfaces
package import MartletMVCC
import MartletPrimitives
import MartletSystemIO
import MartletWire

/// The revisions in kine's SQLite file since its last compaction, as a temporary store. kine may be running.
package struct KineHistory {
    /// The size of the records in one commit.
    private static let commitBytes = 8 << 20

    /// It has no name on the disk, and only one thread may use it at a time.
    package let store: Store
    /// Lines for the operator about writes that the file may lack.
    package let warnings: [String]

    package init(path: String, progress: KineProgress) throws {
        let resolved = SystemFileSystem().resolved(path)
        guard KineFile.user(of: resolved) != nil else {
            let file = try KineFile(path: path, progress: progress, repetition: "and run this again")
            store = try Self.convert(file, progress)
            warnings = file.warnings
            return
        }

        // kine's checkpoints wait for readers, so its own file is read only for as long as the copy takes.
        let scratch = try TemporaryDirectory("kine")
        defer { scratch.remove() }
        let copy = scratch.path("state.db")
        progress.update("copying")
        do {
            try SQLiteReader.copy(resolved, to: copy)
        } catch {
            throw TransferError(
                "\(error). While k3s runs, this command needs the right to open the -wal and -shm files too, and room "
                    + "for a copy in TMPDIR")
        }

        store = try Self.convert(try KineFile(path: copy, progress: progress), progress)
        warnings = []
    }

    /// True for a SQLite file that can be opened.
    package static func isDatabase(_ path: String) -> Bool {
        let head = try? SystemFileSystem().open(path, .readOnly).read(count: KineFile.magic.count, at: 0)
        return head?.array == KineFile.magic
    }

    private static func convert(_ file: KineFile, _ progress: KineProgress) throws -> Store {
        let oldest = try file.oldestRevision()
        let image = DataDirectoryRestore.Image(
            clusterID: 0, memberID: .none, appliedIndex: .zero, appliedTerm: .zero, currentRevision: file.revision,
            compactRevision: oldest)
        let snapshot = SavedSnapshot(file: file.file, image: image, progress: progress.transfer) { backend, _ in
            try copy(file, since: oldest, into: backend)
        }
        return try snapshot.withStore(in: nil) { $0 }
    }

    private static func copy(_ file: KineFile, since oldest: Int64, into backend: any Backend) throws {
        var batch = PersistBatch()
        var versions: [Bytes: Int64] = [:]
        try file.forEachRow(since: oldest) { row in
            guard let encoded = try encode(row, counting: &versions) else { return }
            batch.imageRecords.append(
                ImageRecord(
                    revision: Revision(main: row.revision), isTombstone: row.isDeletion, frame: encoded, start: 0,
                    count: encoded.count))
            batch.recordBytes += encoded.count

            guard batch.recordBytes >= commitBytes else { return }
            try backend.commit(batch)
            batch = PersistBatch()
        }

        batch.meta = ImageRestart.firstEntries
        ImageRestart(appliedIndex: .zero, appliedTerm: .zero, currentRevision: file.revision, compactRevision: oldest)
            .apply(to: &batch.meta)
        try backend.commit(batch)
    }

    /// Returns nil for the deletion of a key that does not exist, with which kine fills a gap between revisions.
    ///
    /// - Parameter versions: The version of each key that exists, which kine does not record.
    private static func encode(_ row: KineFile.Row, counting versions: inout [Bytes: Int64]) throws -> Bytes? {
        if row.isDeletion {
            guard versions.removeValue(forKey: row.key) != nil else { return nil }
            return KeyValueCodec.encode(
                key: row.key, createRevision: 0, modRevision: row.revision, version: 0, value: Bytes(), lease: 0)
        }

        var version: Int64 = 1
        if row.createRevision != row.revision { version = versions[row.key, default: 1] + 1 }
        versions[row.key] = version

        let record = try KineRecord(
            key: row.key, value: row.value, createRevision: row.createRevision, revision: row.revision,
            version: version, lease: row.lease)
        return record.encoded
    }
}
