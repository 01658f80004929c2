import ArgumentParser
import DataTransfer
import MemberCore
import Primitives
import StateMachine
import ToolSupport
import Transport
import TransportSecurity

struct SnapshotRestoreCommand: ParsableCommand {
    /// The default revision bump, which is more than a cluster writes between two backups. etcdutl's default is 0.
    private static let revisionBump: UInt64 = standsInForEtcd ? 0 : 1_000_000_000

    static let configuration = CommandConfiguration(
        commandName: "restore", abstract: "Make a data directory from a snapshot",
        usage: "martletctl snapshot restore FILE --data-dir DIRECTORY [<options>]",
        discussion: """
            Restore every member of the new cluster from the same file, each with its own --name, --data-dir and \
            --initial-advertise-peer-urls, and all other flags equal. The revision is bumped and everything before it \
            marked as compacted, so that clients that watch or cache start again; --bump-revision 0 leaves both out.

            Without a snapshot, use the data file of a stopped member: \
            DATA-DIR/member/snap/db, of Martlet or of etcd, with --skip-hash-check. \
            After a crash it may lack the writes of the last minute.
            """)

    @Argument(
        help: ArgumentHelp(
            "A snapshot in Martlet's format or in etcd's, or the data file of a stopped member.",
            valueName: "file"))
    var words: [String] = []

    @Option(help: "Path to the output data directory.")
    var dataDir = ""

    @Option(help: "Path to the WAL directory (use --data-dir if none given).")
    var walDir = ""

    @Option(help: "Human-readable name for this member.")
    var name = "default"

    @Option(help: "Initial cluster configuration for restore bootstrap.")
    var initialCluster = ""

    @Option(help: "Initial cluster token for the etcd cluster during restore bootstrap.")
    var initialClusterToken = "etcd-cluster"

    @Option(
        name: .customLong("initial-advertise-peer-urls"),
        help: "List of this member's peer URLs to advertise to the rest of the cluster.")
    var initialAdvertisePeerURLs = "http://localhost:2380"

    @Flag(help: "Ignore snapshot integrity hash value.")
    var skipHashCheck = false

    @Option(help: "How much to increase the latest revision after restore; \(Self.revisionBump) unless given.")
    var bumpRevision: UInt64?

    @Flag(inversion: .prefixedNo, help: "Mark everything before the latest revision after restore as compacted.")
    var markCompacted: Bool?

    @OptionGroup var global: GlobalOptions

    func run() throws {
        guard words.count == 1 else {
            throw CommandError.badArguments("snapshot restore requires exactly one argument")
        }
        let dataDir = dataDir.isEmpty && standsInForEtcd ? name + ".etcd" : dataDir
        guard !dataDir.isEmpty else { throw CommandError.failure("required flag(s) \"data-dir\" not set") }
        let bump = bumpRevision ?? Self.revisionBump
        let marks = markCompacted ?? (bump > 0)
        guard marks == (bump > 0) else {
            throw CommandError.badArguments("--mark-compacted required if --revision-bump > 0")
        }
        guard let bump = Int64(exactly: bump) else { throw CommandError.badArguments("--bump-revision is too large") }
        let cluster = try InitialCluster(
            parsing: initialCluster.isEmpty ? "\(name)=http://localhost:2380" : initialCluster)
        try cluster.validate(own: name, advertised: ServerURL.list(initialAdvertisePeerURLs))
        func member(_ name: String, _ urls: [ServerURL]) -> ClusterMember {
            let urls = urls.map(\.description).sorted()
            let id = ClusterIdentity.memberID(peerURLs: urls, token: initialClusterToken, sha1: Digest.sha1)
            return ClusterMember(id: id, name: name, peerURLs: urls)
        }
        let own = member(name, cluster.urls(of: name) ?? [])
        var random = SystemRandomNumberGenerator()
        var plan = DataDirectoryRestore.Plan(
            dataDirectory: Self.withoutSlashes(dataDir), members: cluster.members.map(member), memberID: own.id,
            revisionBump: bump, marksCompacted: marks, salt: random.next())
        plan.walDirectory = Self.withoutSlashes(walDir)
        let result = try global.showingProgress { progress in
            try failingCommand {
                try SavedSnapshot(path: words[0], checksHash: !skipHashCheck, progress: progress.transfer).restore(plan)
            }
        }
        var text =
            "Snapshot restored to \(plan.dataDirectory): member \(own.id.rawValue.hex()) of cluster "
            + "\(result.clusterID.hex()), revision \(result.currentRevision)"
        if result.compactRevision > 0 { text += ", compacted at \(result.compactRevision)" }
        Output.write(Array((text + "\n").utf8))
    }

    private static func withoutSlashes(_ path: String) -> String {
        var path = path
        while path.count > 1, path.hasSuffix("/") { path.removeLast() }
        return path
    }
}
