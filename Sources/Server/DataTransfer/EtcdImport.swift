import Glibc
package import MartletEtcdFormats
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
package import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog

/// Converts the data directory of a stopped etcd in place. The member keeps its identity, its votes and its log.
package struct EtcdImport {
    package let source: EtcdDirectory
    private let directory: DataDirectory
    private let lock: EtcdLock

    /// Reads etcd's files, and keeps etcd from opening them. Returns nil while an etcd runs on them.
    package init?(_ directory: DataDirectory, options: EtcdDirectory.Options) throws {
        let layout = directory.layout
        let log = directory.log
        guard let lock = try EtcdLock(store: layout.store, logDirectory: log) else { return nil }

        // Only a whole header shows a log of Martlet. The log that `migrate to-etcd` writes can be shorter than one.
        guard try directory.holdsLog(log), (try? WriteAheadLog.origin(in: log, directory.files)) == nil else {
            throw TransferError(
                "\(layout.store) is a store of etcd, but \(log) holds no log of etcd: if etcd ran with --wal-dir, "
                    + "give that flag here too. To use the store alone, without the writes that only its log had: "
                    + "martletctl snapshot restore \(shellWord(layout.store)) --skip-hash-check --data-dir NEW")
        }

        self.lock = lock
        self.directory = directory
        source = try EtcdDirectory(snapDirectory: layout.snap, logDirectory: log, SystemFileSystem(), options: options)
    }

    /// Reads and checks all files of a stopped etcd, and changes nothing. Returns nil while an etcd runs on them.
    package static func examine(_ directory: DataDirectory) throws -> (member: MemberID, revision: Int64, records: Int)?
    {
        let options = EtcdDirectory.Options(learnersMax: .max) { $0 }
        guard let opened = try EtcdImport(directory, options: options) else { return nil }
        defer { withExtendedLifetime(opened) {} }

        var records = 0
        try opened.source.store.forEachRecord { _, _ in records += 1 }
        return (opened.source.identity.memberID, opened.source.store.currentRevision, records)
    }

    /// Converts the directory. The caller holds its lock, and has called `DataDirectory.settle`.
    ///
    /// - Parameter progress: Called from time to time with the size of the records that were copied.
    package func run(progress: (Int) -> Void) throws -> Conversion {
        defer { withExtendedLifetime(lock) {} }

        let change = DirectorySwitch(.fromEtcd, directory)
        var result = Conversion()
        let kept = try change.run {
            let backend = try LMDBBackend.open(path: "\(change.newStore)/\(SnapshotInstall.storeFileName)")
            defer { backend.close() }
            try source.store.copy(into: backend, progress: progress) { meta in
                for (key, number) in [(MetaKeys.cluster, source.identity.clusterID), (MetaKeys.bootstrap, 0)] {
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

    deinit { if descriptor >= 0 { closeUnlocked(descriptor) } }
}
