import MartletBackups
import MartletDataTransfer
import MartletPrimitives
import MartletToolSupport

/// Keeps a restored cluster from repeating the revisions or the ID of the data that it replaces. It has no I/O.
///
/// A member that is restored alone can choose both. Several members must agree on them, although each has different old
/// data. So they follow the flags, and a member refuses flags that do not suffice.
struct RestoreNumbering {
    let old: ReplacedData
    let isAlone: Bool
    /// `--bump-revision`, or its default.
    let bump: Int64

    /// Returns the number of revisions to skip besides `bump`.
    ///
    /// - Parameter newest: The newest revision that the backups know.
    func skippedRevisions(after newest: Int64) throws(CommandError) -> Int64 {
        guard bump > 0, let revision = old.revision, revision > newest else { return 0 }

        let lead = revision - newest
        if isAlone { return lead }
        // The same command may run twice on a host.
        let isRepeatedRestore = lead == bump && old.isUnused
        if lead < bump || isRepeatedRestore { return 0 }

        // A round number with a margin also suffices on the other hosts.
        let step = BackupRetention.revisionBump
        let enough = (UInt64(lead) + UInt64(step / 2)) / UInt64(step) * UInt64(step) + UInt64(step)
        throw .failure(
            "the old data has reached revision \(revision), but the restored cluster would begin at \(newest + bump) "
                + "and reuse revisions. Restore every member with --bump-revision \(enough), including those that "
                + "are already restored")
    }

    /// Throws if members of the old cluster would pass for members of the new one.
    func check(clusterID: UInt64) throws(CommandError) {
        guard clusterID == old.clusterID, !old.isUnused else { return }
        throw .failure(
            "the restored cluster would have the ID \(clusterID.hex()) of the old one, and accept its members. Restore "
                + "every member with a new --initial-cluster-token, including those that are already restored")
    }

    /// Describes what the restore has replaced; nil if the directory held nothing.
    func account(of backupRevision: Int64) -> String? {
        old.exists || old.revision != nil ? "Replaced \(replaced) by revision \(backupRevision) of the backup" : nil
    }

    /// Warns that the newest backup is behind the replaced data; nil if it is not. An operator who has named no moment
    /// expects to lose nothing.
    func warning(ofNewestBackup backupRevision: Int64) -> String? {
        guard let revision = old.revision, revision > backupRevision, !old.isUnused else { return nil }
        return "the newest backup, of revision \(backupRevision), \(old.isRevisionUpperBound ? "may be" : "is") behind "
            + "the replaced data, which had \(replaced). If you expected more, check that the location is mounted "
            + "and is the right one, and restore again. The replaced data is kept"
    }

    private var replaced: String {
        old.revision.map { (old.isRevisionUpperBound ? "at most " : "") + "revision \($0)" } ?? "an unknown revision"
    }

    /// Warns that revisions or the cluster ID may still be reused; nil if they are not.
    func warning(restoredRevision: Int64) -> String? {
        guard let revision = old.revision else {
            guard old.exists else { return nil }
            let unchecked = isAlone || old.clusterID != nil ? "" : ", nor that the cluster's ID is new"
            return
                "the old store cannot be read, so it was not checked that revision \(restoredRevision) is above those "
                + "that clients have seen\(unchecked). If this cluster was restored before, restore again with a "
                + "--bump-revision above its last revision"
        }

        guard revision > restoredRevision else { return nil }
        return
            "the old data may have reached revision \(revision), so the revisions after \(restoredRevision) will be "
            + "reused. Restart all clients that watch or cache, or restore again with a --bump-revision above 0"
    }
}
