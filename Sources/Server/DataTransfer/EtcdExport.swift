import MartletEtcdFormats
import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog

/// Converts the data directory of a stopped member in place, so that etcd starts on it as the same member.
package enum EtcdExport {
    /// Returns nil if the directory is etcd's already.
    ///
    /// - Parameter logDirectory: `--wal-dir`; empty if the log is in the data directory.
    package static func run(
        directory: String, logDirectory: String, progress: TransferProgress = { _, _, _ in }
    ) throws -> Conversion? {
        let data = DataDirectory(directory, logDirectory: logDirectory)
        return try DirectoryOwner(of: data).act { try convert(data, progress) }
    }

    private static func convert(_ data: DataDirectory, _ progress: TransferProgress) throws -> Conversion? {
        let files = SystemFileSystem()
        let storePath = data.layout.store
        let noData = TransferError("\(data.layout.directory) is not a data directory of Martlet")
        guard try files.exists(data.layout.lock) || data.content() != .nothing else { throw noData }

        let lock = try data.lock()
        defer { lock.release() }

        try data.settle()
        if try data.content() == .etcd {
            try data.unlinkEarlierPaths()
            return nil
        }

        guard try files.isReachable(storePath) else { throw noData }
        let change = DirectorySwitch(.toEtcd, data)
        var result = Conversion()
        guard try data.holdsLog(data.log) else {
            throw TransferError("\(data.log) holds no log: if the member has --wal-dir, give that flag here too")
        }

        let kept = try change.run {
            progress("opening the store", 0, nil)
            let backend = try LMDBBackend.open(path: storePath)
            defer { backend.close() }
            let member = try open(backend, logDirectory: data.log)
            try EtcdDirectory.write(
                member.state, entries: member.undecided, hardState: member.hardState, snapDirectory: change.newStore,
                logDirectory: change.newLog, files, progress: { progress("writing", $0, $1) })
            result.describe(member)
        }

        try data.unlinkEarlierPaths()
        result.keptDirectory = kept
        return result
    }

    private static func open(_ backend: LMDBBackend, logDirectory: String) throws -> StoppedMember {
        let store = try Store.open(backend: backend)
        let (log, recovered) = try WriteAheadLog.open(in: logDirectory, SystemFileSystem(), after: store.appliedIndex)

        let continuesStore =
            log.lastIndex >= store.appliedIndex
            && (log.term(at: store.appliedIndex) ?? store.appliedTerm) == store.appliedTerm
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
}
