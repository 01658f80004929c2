import MartletBackups
import MartletDataTransfer
import MartletHost
import MartletHostPlans
import MartletIOInterfaces
import MartletKine
import MartletRestore

extension StepRunner {
    /// Tells the new store of the histories whose data were moved aside on this host, and so are not lost. A failure
    /// costs only a needless warning of `doctor`.
    ///
    /// - Parameter settings: Name a location all of whose histories are given up too.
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

    /// The newest first. A store that has moved to another disk has left older ones beside its link.
    private static func movedAsideStores() -> [String] {
        var found: [(time: Substring, directory: String)] = []
        for data in Set([HostPath.data, HostFiles.resolved(HostPath.data)]) {
            let (parent, prefix): (String, String) = (parentDirectory(of: data), data + ".before.")
            for directory in HostFiles.names(in: parent).map({ "\(parent)/\($0)" }) where directory.hasPrefix(prefix) {
                found.append((directory.dropFirst(prefix.count), directory))
            }
        }
        return found.sorted(by: >).map(\.directory)
    }
}
