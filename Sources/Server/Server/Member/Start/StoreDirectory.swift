import CMartletPlatform
import Glibc
import Logging
import MartletDataTransfer
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO
import MartletTransport

/// An open data directory.
struct StoreDirectory {
    private static let lockPollMilliseconds: UInt64 = 100
    private static let lockReportSeconds: UInt64 = 60

    let backend: LMDBBackend
    /// True if the store has no applied entry: at the first start, or while a member waits for its snapshot.
    let isEmpty: Bool
    /// Warnings about the directory for the operator.
    let notes: [String]

    /// Locks the data directory, and creates it where it is missing.
    ///
    /// - Throws: `StartError`, also when another process holds the lock.
    static func lock(_ configuration: ServerConfiguration) throws(StartError) -> DirectoryLock {
        do throws(MartletIOInterfaces.IOError) { return try attemptLock(configuration) } catch {
            throw StartError("\(error)")
        }
    }

    /// Locks the data directory, and waits while another process holds the lock. So a new process can start while the
    /// old one is still shutting down. etcd does the same.
    static func waitForLock(
        _ configuration: ServerConfiguration, logger: Logger
    ) async throws(StartError) -> DirectoryLock {
        var polls: UInt64 = 0
        while true {
            do throws(MartletIOInterfaces.IOError) { return try attemptLock(configuration) } catch {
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
    ) throws(MartletIOInterfaces.IOError) -> DirectoryLock {
        try SystemFileSystem().createDirectoryAndParents(configuration.effectiveDataDirectory)
        return try configuration.directory.lock()
    }

    /// Opens the backend in a directory that is locked.
    ///
    /// - Parameter checksAllPages: checks the pages of records now, instead of before their first use.
    /// - Throws: `StartError`.
    static func open(
        _ configuration: ServerConfiguration, lock: DirectoryLock, checksAllPages: Bool
    ) throws(StartError) -> StoreDirectory {
        let fileSystem = SystemFileSystem()
        let directory = configuration.directory
        let store = directory.layout.snap

        do {
            try directory.refuseLogWithoutStore()
            try fileSystem.createDirectoryAndParents(parentDirectory(of: directory.log))
            try fileSystem.createDirectoryAndParents(store)
            try lock.coverStore()
            try SnapshotInstall.removeLeftover(in: store, fileSystem)

            var options = LMDBOptions()
            options.isSyncOff = configuration.unsafeNoFsync
            options.defersPageCheck = !checksAllPages
            options.rereadsDisk = checksAllPages
            options.addsCatalog = true
            let backend = try LMDBBackend.open(path: directory.layout.store, options: options)
            try fileSystem.syncDirectory(store)

            // A rewrite renames a symlinked store in its own directory, and may have exited before it synced that.
            let realDirectory = parentDirectory(of: fileSystem.resolved(directory.layout.store))
            if realDirectory != fileSystem.resolved(store) { try? fileSystem.syncDirectory(realDirectory) }

            let image = try backend.makeReader()
            try image.begin()
            defer { image.end() }
            return StoreDirectory(
                backend: backend, isEmpty: try image.summary().appliedIndex == .zero,
                notes: notes(on: configuration.effectiveDataDirectory) + networkNotes(on: directory))
        } catch let error as StoreError {
            throw StartError(error, context: "\(store): ")
        } catch let error as StartError {
            throw error
        } catch { throw StartError("\(error)") }
    }

    /// Warns if other users can open the directory. Its permissions are not changed, because an operator or a volume's
    /// group may need them. A new directory is accessible only to its owner.
    private static func notes(on directory: String) -> [String] {
        var fileStatus = stat()
        guard stat(directory, &fileStatus) == 0, fileStatus.st_mode & 0o077 != 0 else { return [] }

        let mode = String(fileStatus.st_mode & 0o7777, radix: 8)
        return [
            "the data directory \(directory) has mode \(mode): other users may read or change the "
                + "data; 700 is recommended"
        ]
    }

    /// Warns of a network file system: its locks, syncs and mapped files may not do what a local one does.
    private static func networkNotes(on directory: DataDirectory) -> [String] {
        let log =
            (try? SystemFileSystem().exists(directory.log)) == true ? directory.log : parentDirectory(of: directory.log)
        let found = [directory.layout.snap, log].compactMap { (path: String) -> String? in
            martlet_network_file_system(path).map { "\(path) is on \(String(cString: $0))" }
        }

        guard !found.isEmpty else { return [] }
        return [
            found.joined(separator: " and ")
                + ": a network file system is not supported, and may lose or damage data; use ext4, XFS or btrfs"
        ]
    }
}

extension ServerConfiguration {
    /// The member's directories.
    var directory: DataDirectory { DataDirectory(effectiveDataDirectory, logDirectory: walDirectory) }
    /// The paths in the data directory.
    var layout: DataLayout { DataLayout(effectiveDataDirectory) }
}
