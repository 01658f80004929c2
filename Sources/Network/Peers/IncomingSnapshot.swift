import MartletIOInterfaces
package import MartletLMDBStore
package import MartletMVCC
package import MartletPrimitives
package import MartletSnapshots
import MartletSystemIO

/// Writes a received snapshot into a new database file: creates the file, fills, verifies, syncs and closes it. The
/// caller then renames it. Used by one thread at a time; every method may block on the disk.
package final class IncomingSnapshot {
    package let path: String
    private let files: any FileSystem = SystemFileSystem()
    private var backend: LMDBBackend?
    private var restore: SnapshotRestore?

    /// Creates an empty store at `path`, replacing a file left by an earlier attempt. Throws `.store`.
    package init(path: String, options: LMDBOptions = LMDBOptions()) throws(SnapshotError) {
        self.path = path
        var options = options
        // An incomplete file is useless after a crash, so it is synced only once, at the end. Early writeback shortens
        // that sync.
        options.isSyncOff = true
        options.isWritebackEager = true

        try Self.remove(path, files)
        let backend: LMDBBackend
        do throws(StoreError) { backend = try LMDBBackend.open(path: path, options: options) } catch {
            throw .store(error)
        }
        self.backend = backend
        restore = try SnapshotRestore(into: backend)
    }

    /// The snapshot's header; nil until it has been received.
    package var header: SnapshotHeader? { restore?.header }

    /// Writes the next bytes of the stream. Throws the fault found in the bytes, or `.store`. After an error only
    /// `abort` may be called.
    package func append(_ bytes: Bytes) throws(SnapshotError) {
        guard let restore else { throw .store(.closed) }
        try restore.append(bytes)
    }

    /// Verifies that the snapshot is complete, writes the meta entries after `adjust` has changed them, syncs the file
    /// and its directory entry, and closes it. Throws the same errors as `append`.
    package func finish(
        adjusting adjust: (inout [MetaChange]) -> Void = { _ in }
    ) throws(SnapshotError) -> SnapshotStatus {
        guard let restore else { throw .store(.closed) }
        let status = try restore.finish(adjusting: adjust)
        close()

        do throws(IOError) {
            let file = try files.open(path, .readWrite)
            try file.syncData()
            try file.close()
            // The lock file belongs to the temporary name. LMDB creates another one for the final name.
            if try files.exists(path + "-lock") { try files.remove(path + "-lock") }
            try files.syncDirectory(parentDirectory(of: path))
        } catch { throw Self.failure(error) }
        return status
    }

    /// Closes and removes the file. Does nothing after `finish`.
    package func abort() {
        guard backend != nil else { return }
        close()
        // If the file cannot be removed, the next `init` for this path tries again and throws the error.
        try? Self.remove(path, files)
    }

    /// Removes the file after `finish`, because it is not to be used.
    package func discard() { try? Self.remove(path, files) }

    private func close() {
        backend?.close()
        restore = nil
        backend = nil
    }

    private static func remove(_ path: String, _ files: any FileSystem) throws(SnapshotError) {
        do throws(IOError) {
            for name in [path, path + "-lock"] where try files.exists(name) { try files.remove(name) }
        } catch { throw failure(error) }
    }

    private static func failure(_ error: IOError) -> SnapshotError {
        .store(.system(code: error.errno, operation: "\(error)"))
    }
}
