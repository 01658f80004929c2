import MartletIOInterfaces
import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine
import MartletSystemIO
import MartletWriteAheadLog

extension StoreFile {
    /// Adds the writes that are only in the member's log, because a store commits minutes after it. They go into
    /// a temporary copy, so the member's files stay as they are.
    ///
    /// - Returns: The reason why the store may lack writes; nil if it lacks none that the log knows to be committed.
    mutating func applyLog(besideStoreAt path: String, orIn logDirectory: String) -> String? {
        let files: SystemFileSystem = SystemFileSystem()
        // In both layouts the directory `wal` lies beside the store's directory.
        let directories: [String] = [path, files.resolved(path)].map { parentDirectory(of: $0) }
            .flatMap { [parentDirectory(of: $0) + "/wal", $0 + "/../wal"] }
        let candidates: [String] = logDirectory.isEmpty ? directories : [logDirectory]
        guard let directory = candidates.first(where: { (try? WriteAheadLog.exists(in: $0, files)) == true }) else {
            return "its log is not beside it"
        }

        do {
            let header: SnapshotHeader = try makeWriter().header
            let log: WALExamination = try WriteAheadLog.examine(in: directory, files, after: header.appliedIndex)
            guard log.lastIndex >= header.appliedIndex, (log.term ?? header.appliedTerm) == header.appliedTerm else {
                return "\(directory) does not continue it"
            }
            if log.entries.allSatisfy(\.payload.isEmpty) { return nil }
            return try apply(log)
        } catch { return "its log cannot be applied: \(error)" }
    }

    private mutating func apply(_ log: WALExamination) throws -> String? {
        let directory: TemporaryDirectory = try TemporaryDirectory("store")
        defer { directory.remove() }
        var options: LMDBOptions = LMDBOptions()
        options.isSyncOff = true
        let copy: LMDBBackend = try LMDBBackend.open(
            path: directory.path(SnapshotInstall.storeFileName), options: options)
        // The open copy outlives its name, so it does not stay if the process is killed.
        directory.remove()

        let writer: SnapshotWriter = try makeWriter()
        let restore: SnapshotRestore = try SnapshotRestore(into: copy)
        while let chunk = try writer.nextChunk(compressing: false) { try restore.append(chunk) }
        _ = try restore.finish()

        let store: Store = try Store.open(backend: copy)
        guard store.meta(MetaKeys.cluster).flatMap(MetaKeys.parseBigEndian) == log.metadata.clusterID else {
            return "the log beside it belongs to another cluster"
        }

        let member: StoppedMember = try StoppedMember(
            store: store, backend: copy,
            identity: StateMachine.Identity(clusterID: log.metadata.clusterID, memberID: log.metadata.memberID),
            hardState: log.hardState, entries: log.entries)
        backend = copy
        return member.undecided.allSatisfy(\.payload.isEmpty)
            ? nil
            : "only the cluster can tell whether the last \(member.undecided.count) entries of its log are committed"
    }
}
