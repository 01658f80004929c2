import ArgumentParser
import MartletBackups
import MartletIOInterfaces
import MartletPrimitives
import MartletSystemIO
import MartletToolSupport
import MartletUndelete

/// The flags that name the source of old versions.
struct OriginOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A directory or s3://BUCKET/PREFIX with backups, a snapshot of Martlet or etcd, or k3s' state.db; the "
                + "store's own history by default.", valueName: "source"), completion: .file())
    var from: String?

    @Flag(help: "Accept a snapshot without its hash, such as a copy of a member's data file.")
    var skipHashCheck = false

    @OptionGroup var location: LocationOptions

    /// True if `--from` names a backup location, and not a snapshot file.
    private var isLocation: Bool {
        from.map { location.settings($0).isURL || (try? SystemFileSystem().isDirectory($0)) == true } ?? false
    }

    /// The given flags, quoted for a shell, to be repeated in suggested commands. Each has a space before it.
    private var words: String {
        guard let from else { return "" }

        var options: [(name: String, value: String?)] = [("from", from)]
        for file in location.keys.identity { options.append(("identity", file)) }
        options += [
            ("chain", location.chain), ("history", location.history), ("backup-s3-endpoint", location.endpoint),
            ("backup-s3-region", location.region), ("backup-s3-ca-file", location.caFile),
            ("backup-s3-credentials-file", location.credentialsFile),
        ]

        let given = options.compactMap { option in option.value.map { " --\(option.name) \(shellWord($0))" } }
        return given.joined() + (location.usesVirtualHost ? " --backup-s3-virtual-host" : "")
            + (skipHashCheck ? " --skip-hash-check" : "")
    }

    func check(needsTimes: Bool = false) throws(CommandError) {
        guard from != "" else { throw .badArguments("--from names no source") }
        if let from, !isLocation, (try? SystemFileSystem().exists(from)) == false {
            throw .failure("\(from) does not exist")
        }

        let needsBackups = needsTimes || location.chain != nil || location.history != nil
        guard isLocation || !needsBackups else {
            throw .badArguments(
                "--to-time, --chain and --history need --from with a directory or a bucket. A store and a snapshot "
                    + "have no times: use --to-revision")
        }
    }

    /// Opens the source: the store's own history, a snapshot, or a backup location.
    ///
    /// - Parameter relativeTime: A time that the user has given. If it is relative, as "2h ago" is, this machine's
    ///   clock must not be behind the backups.
    func open(_ progress: ProgressDisplay, relativeTime: String?) throws(CommandError) -> UndeleteSource {
        guard let from else { return UndeleteSource(.history, flags: words) }
        guard isLocation else {
            if let database = try K3sSources.database(at: from, progress) {
                return UndeleteSource(database, flags: words)
            }

            let identities = try location.keys.read()
            return UndeleteSource(
                .snapshot(path: from, identities: identities, checksHash: !skipHashCheck), flags: words)
        }

        let archive: BackupArchive
        do throws(CommandError) {
            archive = try location.open(from)
        } catch {
            guard let advice = K3sSources.advice(onDirectory: from) else { throw error }
            throw .failure(advice)
        }

        archive.progress = progress.transfer
        if location.keys.identity.isEmpty, archive.chains.allSatisfy({ $0.snapshots.allSatisfy(\.isEncrypted) }),
            archive.chains.contains(where: { !$0.snapshots.isEmpty })
        {
            throw .failure("the backups are encrypted: name the private key with --identity")
        }

        try LocationOptions.checkClock(for: relativeTime, against: archive)
        return UndeleteSource(.backups(archive, address: from), flags: words)
    }
}

/// The flags that name a moment in the source. They do not contain `OriginOptions`, because each level of groups
/// doubles the time for parsing a command line.
struct MomentOptions: ParsableArguments {
    @Option(help: "Take the state right after this revision.")
    var toRevision: Int64?

    @Option(help: ArgumentHelp("Take the state of backups at this time, such as \(GivenTime.examples)."))
    var toTime: String?

    func check(_ origin: OriginOptions) throws(CommandError) {
        guard toRevision == nil || toTime == nil else {
            throw .badArguments("--to-revision and --to-time are mutually exclusive")
        }
        guard (toRevision ?? 1) > 0 else { throw .badArguments("--to-revision must be positive") }
        if let toTime { _ = try GivenTime(toTime, flag: "--to-time", now: UTCTime.now) }
        try origin.check(needsTimes: toTime != nil)
    }

    func open(_ origin: OriginOptions, _ progress: ProgressDisplay) throws(CommandError) -> UndeleteSource {
        var source = try origin.open(progress, relativeTime: toTime)
        source.toRevision = toRevision
        if let toTime { source.toSeconds = try LocationOptions.time(toTime, flag: "--to-time") }
        return source
    }
}

/// The value of `--since`.
struct SinceTime {
    /// The time as `OriginOptions.open` takes it.
    let text: String
    let seconds: Int

    init(_ given: String) throws(CommandError) {
        // This flag has always counted Go's durations back from now, even with a plus sign.
        let isGoDuration = (GoDuration(given)?.nanoseconds ?? -1) >= 0
        text = if isGoDuration { given + " ago" } else { given }
        seconds = try LocationOptions.time(text, flag: "--since")
    }
}

extension UndeleteSource {
    /// The time one day before the end of the backups or before now, whichever is earlier; nil without times.
    var startOfLastDay: Int? { times.map { min($0.newest, UTCTime.now) - 86_400 } }

    /// Repeats `--storage-prefix` in suggested commands, unless it has Kubernetes' default value.
    mutating func addFlag(forRoot root: String) {
        if root != "/registry/" { flags += " --storage-prefix \(shellWord(root))" }
    }
}
