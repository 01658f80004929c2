import Glibc
import IOInterfaces
import Logging
import MVCC
import MemberCore
import Primitives
import Transport

/// An open data directory.
struct StoreDirectory {
    private static let lockPollMilliseconds: UInt64 = 100
    private static let lockReportSeconds: UInt64 = 60

    let backend: LMDBBackend
    /// True if the store has no applied entry: at the first start, or while a member waits for its snapshot.
    let isEmpty: Bool
    /// Warnings about the directory for the operator.
    let notes: [String]

    /// The directory of the backend's files.
    static func storePath(_ configuration: ServerConfiguration) -> String {
        configuration.effectiveDataDirectory + "/store"
    }

    /// Locks the data directory, and creates it where it is missing.
    ///
    /// - Throws: `StartError`, also when another process holds the lock.
    static func lock(_ configuration: ServerConfiguration) throws(StartError) -> any FileLock {
        do throws(IOInterfaces.IOError) { return try attemptLock(configuration) } catch { throw StartError("\(error)") }
    }

    /// Locks the data directory, and waits while another process holds the lock. So a new process can start while the
    /// old one is still shutting down. etcd does the same.
    static func waitForLock(
        _ configuration: ServerConfiguration, logger: Logger
    ) async throws(StartError) -> any FileLock {
        var polls: UInt64 = 0
        while true {
            do throws(IOInterfaces.IOError) { return try attemptLock(configuration) } catch {
                guard error.errno == EWOULDBLOCK else { throw StartError("\(error)") }
                if polls % (lockReportSeconds * 1000 / lockPollMilliseconds) == 0 {
                    logger.warning(
                        "waiting for another process to release the data directory",
                        metadata: ["data-dir": "\(configuration.effectiveDataDirectory)", "reason": "\(error)"])
                }
            }
            polls += 1
            try? await Task.pause(for: .milliseconds(lockPollMilliseconds))
        }
    }

    private static func attemptLock(
        _ configuration: ServerConfiguration
    ) throws(IOInterfaces.IOError) -> any FileLock {
        let fileSystem = SystemFileSystem()
        let directory = configuration.effectiveDataDirectory
        try fileSystem.createDirectoryAndParents(directory)
        return try fileSystem.lock(directory + "/lock")
    }

    /// Opens the backend in a directory that is locked.
    ///
    /// - Parameter checksAllPages: checks the pages of records now, instead of before their first use.
    /// - Throws: `StartError`.
    static func open(_ configuration: ServerConfiguration, checksAllPages: Bool) throws(StartError) -> StoreDirectory {
        let fileSystem = SystemFileSystem()
        let store = storePath(configuration)
        try DataDirectoryRestore.checkFinished(in: configuration.effectiveDataDirectory, fileSystem)
        do {
            if let slash = configuration.walDirectory.lastIndex(of: "/") {
                try fileSystem.createDirectoryAndParents(String(configuration.walDirectory[..<slash]))
            }
            try fileSystem.createDirectory(store)
            try SnapshotInstall.removeLeftover(in: store, fileSystem)
            var options = LMDBOptions()
            options.isSyncOff = configuration.unsafeNoFsync
            options.defersPageCheck = !checksAllPages
            options.addsCatalog = true
            let backend = try LMDBBackend.open(path: store + "/" + SnapshotInstall.storeFileName, options: options)
            try fileSystem.syncDirectory(store)
            let image = try backend.makeReader()
            try image.begin()
            defer { image.end() }
            return StoreDirectory(
                backend: backend, isEmpty: try image.summary().appliedIndex == .zero,
                notes: notes(on: configuration.effectiveDataDirectory))
        } catch let error as StoreError {
            throw StartError("\(store): \(error)")
        } catch { throw StartError("\(error)") }
    }

    /// Warns if other users can open the directory. Its permissions are not changed, because an operator or a volume's
    /// group may need them. A new directory is accessible only to its owner.
    private static func notes(on directory: String) -> [String] {
        var about = stat()
        guard stat(directory, &about) == 0, about.st_mode & 0o077 != 0 else { return [] }
        let mode = String(about.st_mode & 0o7777, radix: 8)
        return [
            "the data directory \(directory) has mode \(mode): other users may read or change the data; 700 is recommended"
        ]
    }

    /// Replaces the store by a received snapshot, unless the store has reached a later entry meanwhile. The member must
    /// be stopped.
    ///
    /// - Parameter applied: the last applied entry of the store.
    static func install(
        snapshotAt index: LogIndex, over applied: LogIndex, _ configuration: ServerConfiguration
    ) throws(StartError) {
        let fileSystem = SystemFileSystem()
        do throws(IOInterfaces.IOError) {
            // The next start removes a snapshot that was not installed.
            if index > applied { try SnapshotInstall.publish(in: storePath(configuration), fileSystem) }
        } catch { throw StartError("\(error)") }
    }
}
