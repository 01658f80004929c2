import MartletBackups
import MartletDataTransfer
import MartletHost
import MartletKine
import MartletMVCC
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// The files of a k3s without Martlet, as values of `--from`.
enum K3sSources {
    /// Opens k3s' `state.db`, and says how far its history reaches. Returns nil for a file of another kind.
    static func database(at path: String, _ progress: ProgressDisplay) throws(CommandError) -> UndeleteSource.Origin? {
        guard KineHistory.isDatabase(path) else { return nil }

        let history = try failingCommand { try KineHistory(path: path, progress: progress.kine) }
        let reach = try failingCommand { try describeReach(of: history.store) }

        // This erases the line of progress.
        progress.print("")
        for warning in history.warnings { Output.error(warning) }
        Output.error("\(path) has \(reach).")
        return .converted(history.store, name: path)
    }

    /// Names the file to read in a directory without backups; nil if it has backups, or no such file.
    static func advice(onDirectory directory: String) -> String? {
        guard HostFiles.names(in: directory).allSatisfy({ BackupName($0) == nil }) else { return nil }

        let database = directory + "/state.db"
        if KineHistory.isDatabase(database), !KineBlock.isBlock(database) {
            return "\(directory) has no backups, but k3s' database. Name that file: --from \(shellWord(database))"
        }
        return SavedSnapshot.newestFile(in: directory).map {
            "\(directory) has no backups, but snapshots. Name one, such as the newest: --from \(shellWord($0))"
        }
    }

    private static func describeReach(of store: Store) throws -> String {
        let revisions = store.readableRevisions
        var text = "the revisions \(revisions.lowerBound) to \(revisions.upperBound)"
        guard revisions.lowerBound > 1 else { return text + ", which are its whole history" }

        // kine records no times, but Kubernetes renews its Leases every few seconds.
        var renewals: [Int] = []
        try store.forEachKey(prefixes: ["/registry/leases/"], at: revisions.lowerBound) { record in
            guard let value = record.value, let seconds = ObjectRelations(value.array)?.renewSeconds else { return }
            renewals.append(seconds)
        }
        if let start = renewals.max() { text += ", since about \(LocalTime.text(start))" }
        return text + ". k3s has compacted the older ones"
    }
}
