import ArgumentParser
import Glibc
import MartletBackups
import MartletDataTransfer
import MartletHost
import MartletIOInterfaces
import MartletPrimitives
import MartletSnapshots
import MartletSystemIO
import MartletToolSupport
import MartletTransport

/// `martletctl backup save`, which martlet-backup.timer runs.
struct BackupSaveCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "save", abstract: "Save a Martlet snapshot to a directory, verify it, and remove old ones",
        usage: "martletctl backup save DIRECTORY [<options>]",
        discussion: """
            The command removes only snapshots that it has saved itself, either of this cluster's history or of one \
            that its restore has ended. A failed backup removes nothing, except that a full directory is pruned to the \
            limits of --keep, --keep-daily and --keep-weekly.
            """)

    @Argument(help: "The directory for the snapshots. It is created if it is missing.", completion: .directory)
    var directory: String

    @Option(help: "The number of most recent snapshots to keep.")
    var keep = 24

    @Option(help: "The number of days whose first snapshot is also kept.")
    var keepDaily = 0

    @Option(help: "The number of weeks whose first snapshot is also kept.")
    var keepWeekly = 0

    @Option(
        help: """
            The member's data directory. If it is on the same disk as the snapshots, the command leaves space there \
            for the member's writes.
            """, completion: .directory
    )
    var spare: String?

    @Option(help: "Read the data directory of a stopped member instead of asking an endpoint.", completion: .directory)
    var dataDir: String?

    @OptionGroup var global: GlobalOptions

    func run() async throws {
        guard keep > 0, keepDaily >= 0, keepWeekly >= 0 else {
            throw CommandError.badArguments("--keep must be at least 1, and --keep-daily and --keep-weekly at least 0")
        }

        var settings = LocationSettings()
        settings.address = directory
        guard !settings.isURL else { throw CommandError.badArguments("backup save needs a directory") }
        settings.sparedDirectories = spare.map { [$0] } ?? []
        try createDirectory()
        let location = try failingCommand { try settings.open(createsDirectory: false) { _ in false } }

        let lock = try await lockDirectory()
        defer {
            withExtendedLifetime(lock) {
                _ = try? SystemFileSystem().remove("\(directory)/\(TimerSnapshot.uncheckedName)")
            }
        }

        // If the disk is full, expired snapshots are removed and the save is repeated, until none is left to remove.
        while true {
            let snapshot = try failingCommand { try TimerSnapshot(in: settings) }
            try await receive(into: snapshot)
            guard let full = snapshot.full else { return try failingCommand { try adopt(at: location) } }
            guard try failingCommand({ try prune(location, newest: nil, try checked(snapshot.identity())) }) else {
                throw CommandError.failure("\(full). Free some space, or lower --keep, --keep-daily or --keep-weekly")
            }
        }
    }

    private func createDirectory() throws {
        guard !HostFiles.exists(directory) else { return }
        if directory.hasPrefix("/"), let problem = BackupDirectories.problemOfMount(at: directory) {
            throw CommandError.failure(problem)
        }
        try failingCommand { try SystemFileSystem().createDirectoryAndParents(directory) }
    }

    /// The time of a stopped member's data, which may be months old. A failure to find it must not stop a rescue.
    private func secondsOfStoppedData() -> Int {
        let snapshot = try? SavedSnapshot(path: "\(directory)/\(TimerSnapshot.uncheckedName)", checksHash: true)
        let seconds = try? snapshot?.withStore(in: nil) { try $0.lastRenewalSeconds() }
        return seconds ?? BackupMoment.unknownSeconds
    }

    private func receive(into snapshot: TimerSnapshot) async throws {
        guard let dataDir else { return try await SnapshotSaveCommand.receive(.martlet, global) { snapshot } }
        let gap: String? = try failingCommand {
            try DataDirectory(dataDir, logDirectory: "").writeSnapshot(to: snapshot)
        }
        if let gap { Output.error("Warning: the snapshot may lack the last writes, because \(gap)") }
    }

    /// Waits for other runs on this directory, because all of them write the same unchecked file.
    private func lockDirectory() async throws -> AdvisoryLock {
        var hasReportedWait = false
        while true {
            do { return try AdvisoryLock(directory) } catch {
                guard error.errno == EWOULDBLOCK else { throw CommandError.failure("\(error)") }
            }

            if !hasReportedWait { Output.error("Waiting for another process that has locked \(directory)") }
            hasReportedWait = true
            try await Task.pause(for: .milliseconds(100))
        }
    }

    /// Throws if the snapshot comes from a member with the alarm CORRUPT, because it must not displace sound snapshots.
    private func checked(_ identity: SnapshotIdentity) throws -> SnapshotIdentity {
        guard identity.isCorrupt else { return identity }
        throw TransferError(
            "the alarm CORRUPT applies to member \(identity.header.memberID), so no snapshot was saved and none was "
                + "removed. `martletctl doctor` says how to repair the member")
    }

    /// Verifies the new file, renames it to its final name, and removes the snapshots that have expired.
    private func adopt(at location: any BackupLocation) throws {
        let identity = try checked(SnapshotIdentity(of: TimerSnapshot.uncheckedName, at: location))
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        let dataEnd = identity.header.moment(at: dataDir == nil ? now.tv_sec : secondsOfStoppedData())

        // The retention by days, and scripts that sort the names, need a time even if the data tells none.
        var end = dataEnd
        if !end.hasTime { end.seconds = now.tv_sec }
        let name = BackupName(history: identity.history, end: end, milliseconds: now.tv_nsec / 1_000_000)

        let files = SystemFileSystem()
        try files.rename("\(directory)/\(TimerSnapshot.uncheckedName)", to: "\(directory)/\(name.text)")
        try? files.syncDirectory(directory)
        Output.write(text: "Snapshot saved at \(directory)/\(name.text)\n")
        if dataDir != nil { Output.error("The member's data ends at \(dataEnd)") }

        try prune(location, newest: name, identity)
    }

    /// Removes the snapshots that the retention flags do not keep, and warns of those from other histories or branches.
    /// Returns whether it has removed any.
    @discardableResult
    private func prune(_ location: any BackupLocation, newest: BackupName?, _ identity: SnapshotIdentity) throws -> Bool
    {
        let files = try location.files(in: .all).filter(\.name.isOfTimer).map { file in
            var file = file
            // A snapshot from before the cluster's first request is named after the cluster's ID, because the history
            // has no ID yet. It counts as part of this history if it has no keys, or if a restore has created the
            // cluster and so has given it a unique ID.
            if file.name.history == identity.header.clusterID,
                file.name.end.revision == 1 || !identity.lineage.ancestors.isEmpty
            {
                file.name.history = identity.history
            }

            guard file.name.history == nil else { return file }
            // The name of an earlier release's snapshot lacks the history's ID, so the ID is read from the file.
            file.name = (try? SnapshotIdentity(of: file.text, at: location))?.completedName(file.name) ?? file.name
            return file
        }

        // Before its first request, a cluster has the same history ID as one that version 0.1 or 0.2 bootstrapped with
        // the same flags. The older cluster's snapshots are then ahead of this cluster's few entries, so none of them
        // expires.
        let survey = BackupSurvey(files, for: .timer, history: identity.history, lineage: identity.lineage)
        warnOfForeignSnapshots(among: files, survey, identity)

        let rule = RetentionRule(.init(newest: keep, daily: keepDaily, weekly: keepWeekly), intervalSeconds: 0)
        var expired = survey.expired(by: rule, newest: newest)

        // Version 0.8.0 has saved snapshots without a time. Each may be the only one of its day or week.
        let keepsPeriods = keepDaily > 0 || keepWeekly > 0
        if keepsPeriods, expired.contains(where: { !$0.end.hasTime }) {
            expired.removeAll { !$0.end.hasTime }
            Output.error("Warning: --keep-daily and --keep-weekly keep all snapshots whose time is unknown")
        }

        for name in expired { try location.remove(name.text) }
        return !expired.isEmpty
    }

    private func warnOfForeignSnapshots(among files: [BackupFile], _ survey: BackupSurvey, _ identity: SnapshotIdentity)
    {
        for other in survey.others {
            Output.error(
                "Warning: the directory contains snapshots of another history, which are kept: \(other.history)")
        }

        let forked = files.map(\.name).filter {
            $0.history == identity.history && identity.lineage.branch.contradicts($0)
        }
        if let files = Branch.describe(forked) {
            Output.error(
                "Warning: the directory contains snapshots with changes that this member lacks, as after a start from "
                    + "a clone or an old copy of a disk. They are kept: \(files)")
        }
    }
}
