import Backups
import DataTransfer
import Host
import HostPlans
import IOInterfaces
import Kine
import Restore

extension StepRunner {
    /// Tells the new store of the histories whose data were set aside on this host, and so are not lost. A failure costs
    /// only a needless warning of `doctor`.
    ///
    /// - Parameter settings: Name a location all of whose histories are given up too.
    func giveUpHistories(alsoAt settings: Settings?) {
        let data = HostFiles.resolved(HostPath.data)
        let parent = parentDirectory(of: data)
        let folders = HostFiles.names(in: parent).map { "\(parent)/\($0)" }.filter { $0.hasPrefix(data + ".before.") }
        let listed = settings.flatMap { try? BackupLook($0, keys: []).archive().histories } ?? []
        let histories =
            listed.sorted { $0.end.seconds > $1.end.seconds }.compactMap(\.id)
            + folders.sorted(by: >).flatMap(GivenUpHistories.histories(in:))
        guard !histories.isEmpty else { return }
        do {
            var plan = try KineImport.plan(
                dataDirectory: HostPath.data, name: SnapshotRestore.defaultName,
                peerURLs: SnapshotRestore.defaultPeerURL)
            plan.walDirectory = layout.log
            try GivenUpHistories.record(histories, in: plan)
        } catch {
            Line("warning", "`martletctl doctor` may take the old backups for the sign of a lost disk: \(error)")
                .print()
        }
    }
}
