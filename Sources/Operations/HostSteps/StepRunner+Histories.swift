import MartletBackups
import MartletDataTransfer
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletKine
import MartletRestore

extension StepRunner {
    /// Records in the new store the backup histories whose data was moved aside on this host, and so is not lost. A
    /// failure only causes a needless warning from `doctor`.
    ///
    /// - Parameter settings: If given, all histories at their backup location are recorded too.
    func giveUpHistories(alsoAt settings: Settings?) {
        let listed = settings.flatMap { try? BackupInspector($0, keys: []).archive().histories } ?? []
        let histories =
            listed.sorted { $0.end.seconds > $1.end.seconds }.compactMap(\.id)
            + Self.movedAsideStores().flatMap(GivenUpHistories.histories(in:))
        guard !histories.isEmpty else { return }

        do {
            var plan = try KineImport.plan(
                dataDirectory: HostPath.data, name: SnapshotRestore.defaultName,
                peerURLs: SnapshotRestore.defaultPeerURL)
            plan.walDirectory = layout.log
            try GivenUpHistories.record(histories, in: plan)
        } catch {
            Line("warning", "`martletctl doctor` may mistake the old backups for a sign of a lost disk: \(error)")
                .print()
        }
    }

    /// Returns the stores that were moved aside, newest first. If the data directory is a symlink, they can be next to
    /// the symlink or next to its target.
    private static func movedAsideStores() -> [String] {
        var found: [(time: Substring, directory: String)] = []
        for data in Set([HostPath.data, HostFiles.resolved(HostPath.data)]) {
            let parent = parentDirectory(of: data)
            let prefix = data + ".before."
            for directory in HostFiles.names(in: parent).map({ "\(parent)/\($0)" }) where directory.hasPrefix(prefix) {
                found.append((directory.dropFirst(prefix.count), directory))
            }
        }
        return found.sorted(by: >).map(\.directory)
    }
}
