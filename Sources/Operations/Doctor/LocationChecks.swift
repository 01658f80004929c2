import MartletDiagnosis
import MartletHost
import MartletHostPlans
import MartletPrimitives

/// The rules for the disk that has this host's backups. They do not touch the location, which may hang.
struct LocationChecks {
    static let rules: [Rule] = [.backupOnOwnDisk, .backupSplit]

    let record: HostRecord
    let mounts: MountTable
    let memberCount: Int

    private var location: String { record.backupLocation }

    var findings: [Finding] { [missingMount ?? displacement ?? split].compactMap { $0 } }

    private var missingMount: Finding? {
        guard location.hasPrefix("/"), let point = mounts.missingMount(of: location, known: record.backupMount) else {
            return nil
        }
        let isListed = mounts.missingMount(of: location) != nil
        return Finding(
            .warning, .backupOnOwnDisk,
            "\(point) is not mounted, so the backups in \(location) do not reach their disk.",
            why: "The backups fail, or they go to this host's own disk and are lost if it fails.",
            remedy: isListed ? "Mount it:" : "Add it to /etc/fstab, so that it is there after a boot, and mount it:",
            command: "mount \(shellWord(point))")
    }

    private var displacement: Finding? {
        guard !record.meantLocation.isEmpty else { return nil }
        return Finding(
            .warning, .backupOnOwnDisk,
            "Since a restore, the backups go to \(location), and not to \(record.meantLocation).",
            why: "The backups are on this host's own disk, and are lost if it fails.",
            remedy: "Make that location usable, or name another one, which may also be the current one:",
            command: "martletctl setup --backup-to \(shellWord(record.meantLocation))")
    }

    private var split: Finding? {
        // The path may contain a symlink, so the recorded mount point is checked too.
        let paths = [location, record.backupMount].filter { !$0.isEmpty }
        guard memberCount > 1, paths.allSatisfy(mounts.isOfThisHost) else { return nil }
        return Finding(
            .note, .backupSplit,
            "The members share no backup location: \(HostPlan.textOfSplitBackups(in: location)).",
            why: "Each host can restore only some points in time, and the backups of a failed host are lost.",
            remedy: "Run this on every host, with one network share or bucket as LOCATION:",
            command: "martletctl setup --backup-to LOCATION")
    }
}
