import ArgumentParser
import MartletBackups
import MartletPrimitives
import MartletToolSupport

struct BackupRemoveCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "remove", abstract: "Remove all backups of one history",
        usage: "martletctl backup remove LOCATION --history ID [<options>]",
        discussion: """
            Name the history with --history; `backup list --histories` shows the IDs. Without --yes, the command only \
            prints what it would remove. A cluster that is still running restarts its backups with a new snapshot.
            """)

    @Argument(help: ArgumentHelp("A directory, or s3://BUCKET/PREFIX.", valueName: "location"))
    var address: String

    @Flag(help: "Remove the files; without this flag, nothing is removed.")
    var yes = false

    @OptionGroup var options: LocationOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard let text = options.history, let id = UInt64(text, radix: 16) else {
            throw CommandError.badArguments("backup remove needs --history with an ID that `backup list` shows")
        }
        guard options.chain == nil else {
            throw CommandError.badArguments("backup remove takes a whole history: leave out --chain")
        }

        let location = try options.openLocation(address)
        let identities = try options.keys.read()
        let all = try failingCommand { try location.files(in: .all) }.map { file in
            // The name of an earlier release's snapshot lacks the history's ID, so the ID is read from the file.
            guard file.name.history == nil, !file.isPart,
                let identity = try? SnapshotIdentity(of: file.text, at: location, identities: identities)
            else { return file }
            return BackupFile(identity.completedName(file.name), sizeBytes: file.sizeBytes)
        }

        // The oldest files are removed first, so that the newest state stays restorable for as long as possible.
        let files = all.filter { $0.name.history == id }.sorted { BackupName.precedes($0.name, $1.name) }
        guard let history = BackupHistory.group(BackupChain.group(files.map(\.name))).first else {
            throw CommandError.failure("\(address) has no history \(text)")
        }
        let isLatest = !all.contains { $0.name.history != id && $0.name.end.seconds >= history.end.seconds }
        if isLatest {
            Output.error("Warning: \(history.title) has the latest backups at this location, so it may be in use")
        }

        let snapshotCount = files.count { $0.name.kind == .snapshot }
        let size = Wording.bytes(files.reduce(0) { $0 + ($1.sizeBytes ?? 0) })
        let summary =
            "\(history); snapshots: \(snapshotCount), incremental files: \(files.count - snapshotCount), \(size)"
        guard yes else {
            return Output.write(
                text: "Would remove \(summary)\nNothing was removed. Add --yes to remove these files.\n")
        }

        for (count, file) in files.enumerated() {
            do { try location.remove(file.text) } catch {
                throw CommandError.failure("\(error). \(count) of \(files.count) files were removed")
            }
        }
        Output.write(text: "Removed \(summary)\n")
    }
}
