package import EtcdFormats
import Glibc
import IOInterfaces
import MVCC
import MemberCore
import Primitives
import StateMachine
import WriteAheadLog

/// Converts the data directory of a stopped etcd in place. The member keeps its identity, its votes and its log.
package struct EtcdImport {
    package let source: EtcdDirectory
    private let directory: String
    private let logDirectory: String
    private let lock: EtcdLock

    /// Returns whether a data directory has etcd's files. Throws if it has Martlet's too.
    package static func isNeeded(directory: String) throws -> Bool {
        let files = SystemFileSystem()
        guard try files.isDirectory(directory + "/member/snap") || files.isDirectory(directory + "/member/wal") else {
            return false
        }
        guard try !files.exists(directory + "/store") else {
            throw TransferError(
                "\(directory) holds data of both etcd (member) and Martlet (store, wal): move away those that you do "
                    + "not want")
        }
        return true
    }

    /// Reads etcd's files, and keeps etcd from opening them. Returns nil while an etcd runs on them.
    package init?(directory: String, logDirectory: String, options: EtcdDirectory.Options) throws {
        if !logDirectory.isEmpty, Self.resolved(logDirectory).hasPrefix(Self.resolved(directory + "/member") + "/") {
            throw TransferError("--wal-dir is inside \(directory)/member: omit the flag, with the log in member/wal")
        }
        let (snap, log) = (directory + "/member/snap", logDirectory.isEmpty ? directory + "/member/wal" : logDirectory)
        guard let lock = try EtcdLock(store: snap + "/db", logDirectory: log) else { return nil }
        self.lock = lock
        self.directory = directory
        self.logDirectory = logDirectory
        source = try EtcdDirectory(snapDirectory: snap, logDirectory: log, SystemFileSystem(), options: options)
    }

    /// Converts the directory. The caller holds its lock, and has called `DirectorySwitch.recover`.
    ///
    /// - Parameter progress: Called from time to time with the size of the records that were copied.
    package func run(progress: (Int) -> Void) throws -> Conversion {
        defer { withExtendedLifetime(lock) {} }
        let change = DirectorySwitch(.fromEtcd, directory: directory, logDirectory: logDirectory)
        var result = Conversion()
        let kept = try change.run {
            let backend = try LMDBBackend.open(path: "\(change.newStore)/\(SnapshotInstall.storeFileName)")
            defer { backend.close() }
            try source.store.copy(into: backend, progress: progress) { meta in
                for (key, number) in [(MetaKeys.cluster, source.identity.clusterID), (MetaKeys.founding, 0)] {
                    meta.append(MetaChange(key: key, value: Bytes(MetaKeys.bigEndian(number))))
                }
            }
            let member = try StoppedMember(
                store: try Store.open(backend: backend), backend: backend, identity: source.identity,
                hardState: source.hardState, entries: source.entries)
            try SystemFileSystem().syncDirectory(change.newStore)
            try writeLog(of: member, in: change.newLog)
            result.describe(member)
        }
        result.keptDirectory = kept
        return result
    }

    private func writeLog(of member: StoppedMember, in directory: String) throws {
        let store = member.state.store
        let log = try WriteAheadLog.create(
            in: directory, SystemFileSystem(),
            metadata: WALMetadata(clusterID: source.identity.clusterID, memberID: source.identity.memberID),
            salt: .random(in: 0...UInt64.max), start: EntryID(term: store.appliedTerm, index: store.appliedIndex),
            hardState: member.hardState)
        for entry in member.undecided { try log.append([entry], hardState: member.hardState) }
        try log.sync()
        try log.close()
    }

    private static func resolved(_ path: String) -> String {
        guard let result = realpath(path, nil) else { return path }
        defer { free(result) }
        return String(cString: result)
    }
}

/// The lock that etcd takes on its store.
private final class EtcdLock {
    private let descriptor: Int32

    /// Returns nil while etcd runs.
    init?(store: String, logDirectory: String) throws {
        descriptor = open(store, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw IOError(.open, store, errno: errno) }
        guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
            if errno == EWOULDBLOCK { return nil }
            throw IOError(.lock, store, errno: errno)
        }
        // etcd releases its store for a moment when it replaces the file, but it keeps a lock on its log.
        for name in (try? SystemFileSystem().list(logDirectory)) ?? [] where name.hasSuffix(".wal") {
            let segment = open("\(logDirectory)/\(name)", O_RDONLY | O_CLOEXEC)
            guard segment >= 0 else { continue }
            defer { close(segment) }
            if lockf(segment, F_TEST, 0) != 0, errno == EACCES || errno == EAGAIN { return nil }
        }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }
}
