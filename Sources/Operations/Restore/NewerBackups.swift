import Glibc
import MartletBackups
import MartletHostPlans
import MartletPrimitives
import NIOPosix
import Synchronization

/// Searches the cluster's backup location for data that is newer than the file or directory that the user restores.
struct NewerBackups: Sendable {
    private final class Outcome: Sendable {
        let lines = Mutex<[Line]?>(nil)
    }

    /// The user may be restoring a copy because the location hangs.
    private static let patience = Duration.seconds(15)

    let settings: LocationSettings
    let identities: [AgeIdentity]
    /// The history and the last revision of the user's source.
    let history: UInt64
    let revision: Int64

    /// The lines for the plan. A location that fails or hangs gets a note, and never stops the restore.
    func lines() -> [Line] {
        let outcome = Outcome()
        NIOThreadPool.singleton.submit { _ in
            let lines = search()
            outcome.lines.withLock { $0 = lines }
        }

        let deadline = ContinuousClock.now + Self.patience
        while ContinuousClock.now < deadline {
            if let lines = outcome.lines.withLock({ $0 }) { return lines }
            usleep(10_000)
        }
        return [note("it did not respond in time")]
    }

    func search() -> [Line] {
        do {
            let location = try settings.openWaiting()
            let archive = try BackupArchive(location, address: settings.address, identities: identities)
            let later = archive.histories.filter { $0.end.revision > revision }
                .sorted { $0.end.revision > $1.end.revision }
            guard let newest = later.first(where: { continuesSource($0, at: location) }) else { return [] }

            let text =
                "\(settings.address) has newer data of this cluster, up to \(newest.end). To keep those writes, "
                + "restore that location instead"
            return [Line("warning", text)]
        } catch {
            return [note("\(error)")]
        }
    }

    /// True for the source's own history, and for one that was restored from it.
    private func continuesSource(_ other: BackupHistory, at location: any BackupLocation) -> Bool {
        if other.id == history { return true }
        guard let snapshot = other.chains.flatMap(\.snapshots).last,
            let identity = try? SnapshotIdentity(of: snapshot.text, at: location, identities: identities)
        else { return false }
        return identity.lineage.ancestors.prefix { !$0.isGivenUp }.contains { $0.history == history }
    }

    private func note(_ cause: String) -> Line {
        Line("backups", "\(settings.address) was not checked for newer data: \(cause)")
    }
}
