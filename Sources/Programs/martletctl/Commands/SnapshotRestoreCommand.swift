import ArgumentParser
import Backups
import DataTransfer
import Glibc
import IOInterfaces
import MemberCore
import Primitives
import StateMachine
import SystemIO
import ToolSupport
import Transport
import TransportSecurity

struct SnapshotRestoreCommand: ParsableCommand {
    /// The default revision bump, which is more than a cluster writes between two backups. etcdutl's default is 0.
    private static let revisionBump: UInt64 = standsInForEtcd ? 0 : UInt64(BackupRetention.revisionBump)

    /// What a restore has made. Nothing is printed before the work is done, because a closed pipe ends the process.
    struct Outcome {
        var memberID: MemberID
        let result: DataDirectoryRestore.Result
        /// The lines about the source.
        var report = ""
        /// The lines that say what is left to do.
        var notes: [String] = []
        /// True if the source is the newest state of a backup location, and the operator has named no moment.
        var isNewestOfLocation = false
    }

    static let defaultName = "default"
    static let defaultPeerURL = "http://localhost:2380"

    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Make a data directory from a snapshot, or from a backup location",
        usage: "martletctl snapshot restore FILE|LOCATION --data-dir DIRECTORY [<options>]",
        discussion: """
            Restore every member of the new cluster from the same file, each with its own --name, --data-dir and \
            --initial-advertise-peer-urls, and all other flags equal. The revision is bumped and everything before it \
            marked as compacted, so that clients that watch or cache start again; --bump-revision 0 leaves both out.

            With --replace, the data directory may be that of a stopped member. The member keeps its name, its URLs \
            and its certificates, and the files keep their owner. The old data are set aside, and a failure changes nothing. \
            Their history ends, so its backups age out as the older ones of the restored cluster.

            LOCATION is the folder or s3://BUCKET/PREFIX that the server has as --backup-to. Its \
            newest state is restored, or that of --to-revision or --to-time. That needs room for a second copy of the \
            store, in TMPDIR if it is set, and else beside the data directory.

            Without a snapshot, use the data file of a stopped member: \
            DATA-DIR/member/snap/db, of Martlet or of etcd, with --skip-hash-check. \
            Keep member/wal in its place: it has the writes of the last minute.

            If that member's files are damaged, give its data directory and --salvage. This rescues what is intact \
            in its store and log, lists the keys that are lost or have an older value, and changes no file of it.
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

    @Flag(help: "Replace the data of the stopped member in --data-dir, and keep the old data beside them.")
    var replace = false

    @Option(
        help: "The member's name. Without it, --replace keeps the old name; otherwise it is \"\(Self.defaultName)\".")
    var name: String?

    @Option(help: "The names and peer URLs of all members of the new cluster, as NAME=URL,...")
    var initialCluster = ""

    @Option(help: "A word that tells the new cluster apart from others; the same for all its members.")
    var initialClusterToken = "etcd-cluster"

    @Option(
        name: .customLong("initial-advertise-peer-urls"),
        help:
            "List of this member's peer URLs to advertise to the rest of the cluster; \(Self.defaultPeerURL) unless given or kept by --replace."
    )
    var initialAdvertisePeerURLs: String?

    @Flag(help: "Do not check the snapshot's hash. A member's data file needs this, because it has none.")
    var skipHashCheck = false

    @Option(help: "How much to increase the latest revision after restore; \(Self.revisionBump) unless given.")
    var bumpRevision: UInt64?

    @Flag(inversion: .prefixedNo, help: "Mark everything before the latest revision after restore as compacted.")
    var markCompacted: Bool?

    @Option(help: "From a backup location, restore the state right after this revision.")
    var toRevision: Int64?

    @Option(
        help: "From a backup location, restore the state at this time: RFC 3339, or a duration such as \"10m ago\".")
    var toTime: String?

    @Flag(
        help: """
            The cluster that made the backup will not run again, and no store of it is left to --replace. Its backups then \
            age out as the older ones of the restored cluster.
            """)
    var endHistory = false

    @Flag(help: "With --replace: go on although other members of the old cluster still answer.")
    var ignoreRunningMembers = false

    @Flag(help: "Rescue what is intact in the damaged data directory of a stopped member.")
    var salvage = false

    @Option(help: "With --salvage: the --wal-dir of the damaged member.", completion: .directory)
    var salvageWalDir = ""

    @OptionGroup var place: PlaceOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("snapshot restore requires exactly one argument")
        }
        let name = name ?? Self.defaultName
        // An unset variable in `--name $NAME` makes the next flag the name.
        guard !name.hasPrefix("--") else {
            throw CommandError.badArguments("--name has no value: \(name) is another flag")
        }
        let dataDir = dataDir.isEmpty && standsInForEtcd ? name + ".etcd" : dataDir
        guard !dataDir.isEmpty else { throw CommandError.failure("required flag(s) \"data-dir\" not set") }
        let bump = bumpRevision ?? Self.revisionBump
        let marks = markCompacted ?? (bump > 0)
        guard marks == (bump > 0) else {
            throw CommandError.badArguments("--mark-compacted required if --revision-bump > 0")
        }
        guard let bump = Int64(exactly: bump) else { throw CommandError.badArguments("--bump-revision is too large") }
        var random = SystemRandomNumberGenerator()
        var plan = DataDirectoryRestore.Plan(
            dataDirectory: Self.withoutSlashes(dataDir), members: [], memberID: .none, revisionBump: bump,
            marksCompacted: marks, salt: random.next())
        plan.walDirectory = Self.withoutSlashes(walDir)
        plan.ending.endsRestored = endHistory
        guard replace || !ignoreRunningMembers else {
            throw CommandError.badArguments("--ignore-running-members needs --replace")
        }
        if !replace {
            let directory = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory)
            UnfinishedStore.removeOnSignal(DataLayout(plan.dataDirectory), logDirectory: directory.log)
            (plan.members, plan.memberID) = try members(
                initialCluster.isEmpty ? "\(name)=\(Self.defaultPeerURL)" : initialCluster, own: name,
                advertised: initialAdvertisePeerURLs ?? Self.defaultPeerURL)
        }
        let outcome = try global.showingProgress { progress in
            replace ? try replaceData(from: words[0], plan, progress) : try restore(words[0], plan, progress)
        }
        let result = outcome.result
        var text =
            "Snapshot restored to \(plan.dataDirectory): member \(outcome.memberID.rawValue.hex()) of cluster "
            + "\(result.clusterID.hex()), revision \(result.currentRevision)"
        if result.compactRevision > 0 { text += ", compacted at \(result.compactRevision)" }
        Output.write(text: outcome.report)
        Output.write(Array((text + "\n").utf8))
        for note in outcome.notes { Output.write(text: note + "\n") }
    }

    /// The members of `--initial-cluster`, and the ID of this one.
    ///
    /// - Parameter advertised: Nil for the URLs that the list has for this member.
    func members(_ list: String, own name: String, advertised: String?) throws -> ([ClusterMember], MemberID) {
        let cluster = try InitialCluster(parsing: list)
        try cluster.validate(
            own: name, advertised: advertised.map { try ServerURL.list($0) } ?? cluster.urls(of: name) ?? [])
        func member(_ name: String, _ urls: [ServerURL]) -> ClusterMember {
            let urls = urls.map(\.description).sorted()
            let id = ClusterIdentity.memberID(peerURLs: urls, token: initialClusterToken, sha1: Digest.sha1)
            return ClusterMember(id: id, name: name, peerURLs: urls)
        }
        return (cluster.members.map(member), member(name, cluster.urls(of: name) ?? []).id)
    }

    /// - Parameter complete: Can change the plan once the snapshot is open.
    func restore(
        _ source: String, _ plan: DataDirectoryRestore.Plan, _ progress: ProgressDisplay,
        complete: (SavedSnapshot, inout DataDirectoryRestore.Plan) throws -> Void = { _, _ in }
    ) throws -> Outcome {
        let target = try target()
        // The system's folder for temporary files may be small, or in memory.
        let parent = parentDirectory(of: plan.dataDirectory)
        let scratch = Environment.value("TMPDIR") == nil && access(parent, W_OK) == 0 ? parent : nil
        let log = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory).log
        try failingCommand { try TargetDisk(log).checkRoom(for: TargetDisk.logBytesMin) }
        if salvage { return try rescue(source, plan, scratch: scratch, progress, complete: complete) }
        guard salvageWalDir.isEmpty else { throw CommandError.badArguments("--salvage-wal-dir needs --salvage") }
        guard place.settings(source).isURL || (try? SystemFileSystem().isDirectory(source)) == true else {
            guard target == .newest, place.chain == nil, place.history == nil else {
                throw CommandError.badArguments(
                    "--to-revision, --to-time, --chain and --history need a backup location (a folder or a bucket), "
                        + "not a single file")
            }
            return try place.keys.withContent(of: source, in: scratch) {
                let saved = try SavedSnapshot(path: $0, checksHash: !skipHashCheck, progress: progress.transfer)
                if let reason = saved.reasonForGap {
                    Output.error(
                        "Warning: the store \(source) ends at revision \(saved.image.currentRevision), and may lack "
                            + "up to a minute of writes: \(reason)")
                }
                var plan = plan
                try complete(saved, &plan)
                return Outcome(memberID: plan.memberID, result: try saved.restore(plan))
            }
        }
        let store = DataLayout(source).store
        if access(store, F_OK) == 0, (try? place.open(source)) == nil {
            throw CommandError.failure(
                "\(source) is a data directory: give \(store) and --skip-hash-check, or --salvage if it is damaged")
        }
        let archive = try place.open(source)
        try PlaceOptions.checkClock(for: toTime, against: archive)
        (archive.scratchParent, archive.progress) = (scratch, progress.transfer)
        if place.chain == nil, place.history == nil, let old = plan.ending.replaced {
            archive.replacedHistories = (old.history.map { [$0] } ?? []) + old.ancestors.map(\.history)
        }
        return try failingCommand {
            try archive.withState(at: target, warn: { Output.error("Warning: \($0)") }) { saved, moment, title in
                var plan = plan
                plan.ending.locationEnds = archive.ends
                // Clients may have seen the revisions after the restored one.
                let later = plan.revisionBump > 0 ? max(0, archive.newestRevision - moment.revision) : 0
                plan.revisionBump = min(plan.revisionBump, .max - later) + later
                try complete(saved, &plan)
                return Outcome(
                    memberID: plan.memberID, result: try saved.restore(plan),
                    report: "Restored \(moment) from \(title)\n", isNewestOfLocation: target == .newest)
            }
        }
    }

    private func target() throws(CommandError) -> BackupTarget {
        guard let toRevision else {
            guard let toTime else { return .newest }
            return .time(try PlaceOptions.time(toTime, flag: "--to-time"))
        }
        guard toTime == nil else { throw .badArguments("--to-revision and --to-time exclude each other") }
        guard toRevision > 0 else { throw .badArguments("--to-revision must be positive") }
        return .revision(toRevision)
    }

    private static func withoutSlashes(_ path: String) -> String {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }
}
