import EtcdFormats
import Glibc
import IOInterfaces
import MVCC
import MemberCore
import Primitives
import StateMachine
import WriteAheadLog

/// Converts the data directory of a stopped member in place, so that etcd starts on it as the same member.
package enum EtcdExport {
    /// Returns nil if the directory is etcd's already.
    ///
    /// - Parameter logDirectory: `--wal-dir`; empty if the log is in the data directory.
    package static func run(
        directory: String, logDirectory: String, progress: TransferProgress = { _, _, _ in }
    ) throws -> Conversion? {
        let files = SystemFileSystem()
        let storePath = "\(directory)/store/\(SnapshotInstall.storeFileName)"
        let noData = TransferError("\(directory) is not a data directory of Martlet")
        guard try files.exists(storePath) || files.exists(directory + "/lock") else { throw noData }
        let lock = try files.lock(directory + "/lock")
        defer { lock.release() }
        try DirectorySwitch.recover(directory: directory, logDirectory: logDirectory)
        if try EtcdImport.isNeeded(directory: directory) { return nil }
        guard try files.exists(storePath) else { throw noData }
        // An empty directory would be taken for etcd's files.
        if try files.isDirectory(directory + "/member"), rmdir(directory + "/member") != 0 {
            throw IOError(.remove, directory + "/member", errno: errno)
        }
        let change = DirectorySwitch(.toEtcd, directory: directory, logDirectory: logDirectory)
        var result = Conversion()
        let kept = try change.run {
            progress("opening the store", 0, nil)
            let backend = try LMDBBackend.open(path: storePath)
            defer { backend.close() }
            let member = try open(backend, logDirectory: logDirectory.isEmpty ? directory + "/wal" : logDirectory)
            try EtcdDirectory.write(
                member.state, entries: member.undecided, hardState: member.hardState, snapDirectory: change.newStore,
                logDirectory: change.newLog, files, progress: { progress("writing", $0, $1) })
            for path in [parentDirectory(of: change.newStore), change.newLog] { try giveToOwner(of: storePath, path) }
            result.describe(member)
        }
        result.keptDirectory = kept
        return result
    }

    private static func open(_ backend: LMDBBackend, logDirectory: String) throws -> StoppedMember {
        let store = try Store.open(backend: backend)
        let (log, recovered) = try WriteAheadLog.open(in: logDirectory, SystemFileSystem(), after: store.appliedIndex)
        let continuesStore =
            log.lastIndex >= store.appliedIndex
            && log.term(at: store.appliedIndex) ?? store.appliedTerm == store.appliedTerm
            && store.meta(MetaKeys.cluster).flatMap(MetaKeys.parseBigEndian) == log.metadata.clusterID
        try log.close()
        guard continuesStore else {
            throw TransferError("\(logDirectory) does not continue \(backend.path): start and stop the member first")
        }
        return try StoppedMember(
            store: store, backend: backend,
            identity: StateMachine.Identity(clusterID: log.metadata.clusterID, memberID: log.metadata.memberID),
            hardState: recovered.hardState, entries: recovered.entries)
    }

    /// If this process runs as root, gives `path` to the owner of `model`, so that the server's user can open the
    /// files.
    private static func giveToOwner(of model: String, _ path: String) throws {
        var about = stat()
        guard geteuid() == 0, stat(model, &about) == 0, about.st_uid != 0 else { return }
        guard lchown(path, about.st_uid, about.st_gid) == 0 else {
            throw TransferError("chown \(path): \(errorText(errno))")
        }
        let files = SystemFileSystem()
        guard try files.isDirectory(path) else { return }
        for name in try files.list(path) { try giveToOwner(of: model, "\(path)/\(name)") }
    }
}
