import ArgumentParser
import Backups
import IOInterfaces
import SystemIO
import ToolSupport
import Undelete

/// The flags that name the source of old versions.
struct SourceOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A folder or s3://BUCKET/PREFIX with backups, or a snapshot of Martlet or etcd; the store's own history "
                + "unless given.", valueName: "source"), completion: .file())
    var from: String?

    @Option(help: "Take the state right after this revision.")
    var toRevision: Int64?

    @Option(help: "Take the state of backups at this time: RFC 3339, or a duration such as \"2h ago\".")
    var toTime: String?

    @Flag(help: "Accept a snapshot without its hash, such as a copy of a member's data file.")
    var skipHashCheck = false

    @OptionGroup var place: PlaceOptions

    private var isPlace: Bool {
        from.map { place.settings($0).isURL || (try? SystemFileSystem().isDirectory($0)) == true } ?? false
    }

    func check() throws(CommandError) {
        guard toRevision == nil || toTime == nil else {
            throw .badArguments("--to-revision and --to-time exclude each other")
        }
        guard toRevision ?? 1 > 0 else { throw .badArguments("--to-revision must be positive") }
        guard from != "" else { throw .badArguments("--from names no source") }
        if let toTime { _ = try PlaceOptions.time(toTime, flag: "--to-time") }
        if let from, !isPlace, (try? SystemFileSystem().exists(from)) == false {
            throw .failure("\(from) does not exist")
        }
        guard isPlace || toTime == nil && place.chain == nil && place.history == nil else {
            throw .badArguments(
                "--to-time, --chain and --history need --from with a folder or a bucket. A store and a snapshot have no times: "
                    + "use --to-revision")
        }
    }

    func open(progress: ProgressDisplay) throws(CommandError) -> UndeleteSource {
        guard let from else { return UndeleteSource(.history, toRevision: toRevision) }
        guard isPlace else {
            let snapshot = UndeleteSource.Origin.snapshot(
                path: from, identities: try place.keys.read(), checksHash: !skipHashCheck)
            return UndeleteSource(snapshot, toRevision: toRevision)
        }
        let archive = try place.open(from)
        archive.progress = progress.transfer
        if place.keys.identity.isEmpty, archive.chains.allSatisfy({ $0.snapshots.allSatisfy(\.isEncrypted) }),
            archive.chains.contains(where: { !$0.snapshots.isEmpty })
        {
            throw .failure("the backups are encrypted: name the private key with --identity")
        }
        var source = UndeleteSource(.backups(archive, address: from), toRevision: toRevision)
        if let toTime { source.toSeconds = try PlaceOptions.time(toTime, flag: "--to-time") }
        try PlaceOptions.checkClock(for: toTime, against: archive)
        return source
    }
}
