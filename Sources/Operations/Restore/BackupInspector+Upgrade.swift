import MartletBackups
import MartletHostPlans
import MartletPrimitives
import MartletToolSupport

/// Finds the moment for `restore --before-upgrade`.
extension BackupInspector {
    /// Returns the request for the last moment before the latest upgrade of k3s.
    ///
    /// - Parameters:
    ///   - newest: The newest state of the backups.
    ///   - records: The saved server settings in that state.
    static func requestBeforeUpgrade(
        _ request: RestoreRequest, newest: BackupFacts, records: [ServerRecord], on host: HostFacts
    ) throws -> RestoreRequest {
        // The running store may know of an upgrade that has not reached the backups yet.
        let readsOwnBackups = request.history == nil && request.chain == nil && newest.location == host.backupLocation
        let known = records + (readsOwnBackups ? host.store?.contents?.servers ?? [] : [])

        let remedy = "Choose the moment with --to-time, or give no moment to restore the newest backup"
        guard let upgrade = K3sUpgrade.latest(in: known) else {
            throw CommandError.failure("the backups show no upgrade of k3s. \(remedy)")
        }
        guard !K3sUpgrade.isRelease(upgrade.newRelease, olderThan: host.k3s.version) else {
            throw CommandError.failure("the backups do not show the upgrade to k3s \(host.k3s.version). \(remedy)")
        }

        var request = request
        // Restored data notes the upgrade before the undone one. A repeated command must not go back to that.
        request.history = newest.choice.history
        if let seconds = upgrade.installedSeconds {
            request.toTime = UTCTime.text(seconds - 1)
        } else {
            request.toRevision = upgrade.revision
        }
        return request
    }
}
