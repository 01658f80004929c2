import MartletBackupCore
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO

/// Records in a new store that the operator has given up other histories for it. Their backups stay, but neither a
/// member nor a restore treats them as the sign of a lost disk.
package enum GivenUpHistories {
    /// The history of a stopped member's data, and those before it. Empty if the store cannot be read.
    package static func histories(in dataDirectory: String) -> [UInt64] {
        var options = LMDBOptions()
        options.isReadOnly = true
        options.defersPageCheck = true
        guard let backend = try? LMDBBackend.open(path: DataLayout(dataDirectory).store, options: options) else {
            return []
        }
        defer { backend.close() }

        guard let reader = try? backend.makeReader(), (try? reader.begin()) != nil else { return [] }
        defer { reader.end() }

        let lineage = BackupLineage(at: .zero) { try? reader.meta($0) }
        return (lineage.history.map { [$0] } ?? []) + lineage.ancestors.map(\.history) + lineage.ended.map(\.history)
    }

    /// Records the histories before the member's first start, so that its first snapshot has them.
    ///
    /// - Parameter plan: Names the data directory. An empty store is created from it if the directory has none.
    package static func record(_ histories: [UInt64], in plan: DataDirectoryRestore.Plan) throws {
        let files = SystemFileSystem()
        let layout = DataLayout(plan.dataDirectory)
        if try !files.exists(layout.store) { try makeEmptyStore(plan) }

        var seen: Set<UInt64> = []
        let ancestors: Bytes = Ancestor.encode(histories.filter { seen.insert($0).inserted }.map(Ancestor.givenUp))
        let directory = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory)
        try DirectoryOwner(of: directory).act { try write(ancestors, to: layout) }
    }

    private static func makeEmptyStore(_ plan: DataDirectoryRestore.Plan) throws {
        var plan = plan
        plan.marksCompacted = false
        plan.saltsClusterID = true

        let image = DataDirectoryRestore.Image(
            clusterID: 0, memberID: .none, appliedIndex: .zero, appliedTerm: .zero, currentRevision: 1,
            compactRevision: -1)

        let nothing = try SystemFileSystem().open("/dev/null", .readOnly)
        let empty = SavedSnapshot(file: nothing, image: image, progress: { _, _, _ in }) { backend, adjust in
            var batch = PersistBatch()
            batch.meta = ImageRestart.firstEntries
            adjust(&batch.meta)
            try backend.commit(batch)
        }
        _ = try empty.restore(plan)
    }

    private static func write(_ ancestors: Bytes, to layout: DataLayout) throws {
        let lock = try AdvisoryLock(layout.snap, isShared: false)
        let backend = try LMDBBackend.open(path: layout.store)
        defer { withExtendedLifetime(lock) { backend.close() } }

        var batch = PersistBatch()
        batch.meta = [MetaChange(key: Ancestor.metaKey, value: ancestors)]
        try backend.commit(batch)
    }
}
