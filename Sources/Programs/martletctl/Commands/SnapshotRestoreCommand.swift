import ArgumentParser
import MartletBackups
import MartletDataTransfer
import MartletPrimitives
import MartletRestore
import MartletToolSupport

struct SnapshotRestoreCommand: ParsableCommand {
    /// The default revision bump, which is more than a cluster writes between two backups. etcdutl's default is 0.
    private static let revisionBump: UInt64 = standsInForEtcd ? 0 : UInt64(BackupRetention.revisionBump)

    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Create a data directory from a snapshot, or from a backup location",
        usage: "martletctl snapshot restore FILE|LOCATION --data-dir DIRECTORY [<options>]",
        discussion: """
            Restore every member of the new cluster from the same file, each with its own --name, --data-dir and \
            --initial-advertise-peer-urls, and all other flags equal. The revision is bumped and everything before it \
            marked as compacted, so that clients that watch or cache start again; --bump-revision 0 disables both.

            With --replace, the data directory may be that of a stopped member. The member keeps its name, its URLs \
            and its certificates, and the files keep their owner. The old data is moved aside, and a failure changes \
            nothing. The old history ends, so its backups expire like older backups of the restored cluster.

            LOCATION is the directory or s3://BUCKET/PREFIX in the server's --backup-to. Its \
            newest state is restored, or that of --to-revision or --to-time. That needs space for a second copy of the \
            store, in TMPDIR if it is set, and otherwise beside the data directory.

            Without a snapshot, use the data file of a stopped member: \
            DATA-DIR/member/snap/db, of Martlet or of etcd, with --skip-hash-check. \
            Leave member/wal where it is, because only the log has the writes of the last minutes.

            If that member's files are damaged, give its data directory and --salvage. This rescues what is intact \
            in its store and log, lists the keys that are lost or have an older value, and changes none of its files.
            """)

    @Argument(
        help: ArgumentHelp(
            "A snapshot in Martlet's format or in etcd's, a backup location, or the data file of a stopped member.",
            valueName: "file"), completion: .file())
    var words: [String] = []

    @Option(help: "Path to the output data directory.", completion: .directory)
    var dataDir = ""

    @Option(
        help: "The member's --wal-dir, if its write-ahead log is outside the data directory.", completion: .directory)
    var walDir = ""

    @Flag(help: "Replace the data of the stopped member in --data-dir, and keep the old data beside it.")
    var replace = false

    @Option(
        help:
            """
            The member's name. Without it, --replace keeps the old name; otherwise it is \
            "\(SnapshotRestore.defaultName)".
            """
    )
    var name: String?

    @Option(help: "The names and peer URLs of all members of the new cluster, as NAME=URL,...")
    var initialCluster = ""

    @Option(help: "A token that distinguishes the new cluster from others; the same for all its members.")
    var initialClusterToken = "etcd-cluster"

    @Option(
        name: .customLong("initial-advertise-peer-urls"),
        help:
            """
            List of this member's peer URLs to advertise to the rest of the cluster; by default \
            \(SnapshotRestore.defaultPeerURL), or with --replace the old URLs.
            """
    )
    var initialAdvertisePeerURLs: String?

    @Flag(help: "Do not check the snapshot's hash. A member's data file needs this, because it has none.")
    var skipHashCheck = false

    @Option(help: "How much to increase the latest revision after restore; \(Self.revisionBump) by default.")
    var bumpRevision: UInt64?

    @Flag(
        inversion: .prefixedNo,
        help: "Mark all revisions before the latest as compacted. This is the default unless --bump-revision is 0.")
    var markCompacted: Bool?

    @Option(help: "From a backup location, restore the state right after this revision.")
    var toRevision: Int64?

    @Option(
        help: ArgumentHelp("From a backup location, restore the state at this time, such as \(GivenTime.examples)."))
    var toTime: String?

    @Flag(
        help: """
            Declare that the cluster that wrote the backup will not run again, if it has no store left to --replace. \
            Its backups then expire like older backups of the restored cluster.
            """)
    var endHistory = false

    @Flag(help: "With --replace: continue even if other members of the old cluster respond. They are not stopped.")
    var ignoreRunningMembers = false

    @Flag(help: "Rescue what is intact in the damaged data directory of a stopped member.")
    var salvage = false

    @Option(help: "With --salvage: the --wal-dir of the damaged member.", completion: .directory)
    var salvageWalDir = ""

    @OptionGroup var location: LocationOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("snapshot restore requires exactly one argument")
        }

        let name = name ?? SnapshotRestore.defaultName
        // An unset variable in `--name $NAME` makes the next flag the name.
        guard !name.hasPrefix("--") else {
            throw CommandError.badArguments("--name has no value: \(name) is another flag")
        }
        let dataDir = dataDir.isEmpty && standsInForEtcd ? name + ".etcd" : dataDir
        guard !dataDir.isEmpty else { throw CommandError.failure("required flag(s) \"data-dir\" not set") }

        let bump = bumpRevision ?? Self.revisionBump
        let marksCompacted = markCompacted ?? (bump > 0)
        guard marksCompacted == (bump > 0) else {
            throw CommandError.badArguments("--mark-compacted required if --revision-bump > 0")
        }
        guard let bump = Int64(exactly: bump) else { throw CommandError.badArguments("--bump-revision is too large") }
        guard replace || !ignoreRunningMembers else {
            throw CommandError.badArguments("--ignore-running-members needs --replace")
        }

        var restore = SnapshotRestore(source: location.settings(words[0]), dataDirectory: Self.withoutSlashes(dataDir))
        restore.logDirectory = Self.withoutSlashes(walDir)
        restore.revisionBump = bump
        restore.target = try target()
        restore.isTimeRelative = LocationOptions.isRelative(toTime)
        restore.history = location.history
        restore.chain = location.chain
        restore.identities = salvage ? [] : try location.keys.read()
        restore.checksHash = !skipHashCheck
        restore.replaces = replace
        restore.salvages = salvage
        restore.salvageLogDirectory = salvageWalDir
        restore.name = self.name
        restore.initialCluster = initialCluster
        restore.initialClusterToken = initialClusterToken
        restore.peerURLs = initialAdvertisePeerURLs
        restore.endsHistory = endHistory
        restore.ignoresRunningMembers = ignoreRunningMembers

        let outcome = try global.showingProgress { progress in
            try restore.run(progress: progress.transfer) { Output.error("Warning: \($0)") }
        }

        report(outcome, dataDir: dataDir)
    }

    private func report(_ outcome: SnapshotRestore.Outcome, dataDir: String) {
        if let replacement = outcome.replacement { Output.error(replacement) }
        for warning in outcome.warnings { Output.error("Warning: \(warning)") }

        let result = outcome.result
        var text =
            "Snapshot restored to \(Self.withoutSlashes(dataDir)): member \(outcome.memberID.rawValue.hex()) of "
            + "cluster \(result.clusterID.hex()), revision \(result.currentRevision)"
        if result.compactRevision > 0 { text += ", compacted at \(result.compactRevision)" }
        Output.write(text: outcome.report)
        Output.write(Array((text + "\n").utf8))
        for note in outcome.notes { Output.write(text: note + "\n") }
    }

    private func target() throws(CommandError) -> BackupTarget {
        guard let toRevision else {
            guard let toTime else { return .newest }
            return .time(try LocationOptions.time(toTime, flag: "--to-time"))
        }
        guard toTime == nil else { throw .badArguments("--to-revision and --to-time are mutually exclusive") }
        guard toRevision > 0 else { throw .badArguments("--to-revision must be positive") }
        return .revision(toRevision)
    }

    private static func withoutSlashes(_ path: String) -> String {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }
}
