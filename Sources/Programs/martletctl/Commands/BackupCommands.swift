import ArgumentParser
import MartletBackups
import MartletPrimitives
import MartletToolSupport

struct BackupCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup", abstract: "Inspect the backups in a directory or a bucket",
        discussion:
            "LOCATION is the directory or s3://BUCKET/PREFIX in the server's --backup-to. `snapshot restore LOCATION` "
            + "restores the backups.",
        subcommands: [
            BackupListCommand.self, BackupVerifyCommand.self, BackupLogCommand.self, BackupSaveCommand.self,
            BackupRemoveCommand.self,
        ])
}

struct BackupListCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the time ranges that can be restored",
        usage: "martletctl backup list LOCATION [<options>]",
        discussion: "The list is based only on file names. `backup verify` reads the files' contents. "
            + "--histories restores the newest state of each history, and needs space for it in TMPDIR.")

    @Argument(help: ArgumentHelp("A directory, or s3://BUCKET/PREFIX.", valueName: "location"))
    var address: String

    @Flag(
        name: .customLong("histories"),
        help: "List the histories, with the members and the number of keys in the newest state of each.")
    var listsHistories = false

    @OptionGroup var options: LocationOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        let printer = try global.printer()
        guard [.simple, .table, .json].contains(printer.format) else { throw printer.unsupported }

        let archive = try options.open(address)
        if listsHistories { return Self.list(archive.histories.map(archive.summary), isJSON: printer.format == .json) }

        let histories = archive.histories
        // Snapshots that belong to no chain are sorted and listed first. A history's chains are in order already.
        let chains = histories.flatMap { history in
            history.chains.filter { $0.id == nil }.sorted { BackupName.precedes($0.snapshots[0], $1.snapshots[0]) }
                + history.chains.filter { $0.id != nil }
        }
        let spans = chains.flatMap { chain in chain.spans.map { (chain: chain, span: $0) } }

        func revision(_ moment: BackupMoment) -> String { moment.revision > 0 ? "\(moment.revision)" : "-" }
        func time(_ moment: BackupMoment) -> String { moment.hasTime ? UTCTime.text(moment.seconds) : "-" }
        var table = TableWriter(headings: [
            "CHAIN OR FILE", "FROM", "TO", "FROM REVISION", "TO REVISION", "SNAPSHOTS", "PIECES", "HISTORY",
        ])
        for (chain, span) in spans {
            table.append([
                chain.id?.description ?? chain.title, time(span.start), time(span.end),
                revision(span.start), revision(span.end), "\(span.snapshots.count)", "\(span.incrementalFileCount)",
                chain.history?.hex(width: 16) ?? "-",
            ])
        }

        var json = JSONText()
        json.array { json in
            for (chain, span) in spans {
                json.object { json in
                    json.field(chain.id == nil ? "file" : "chain", chain.id?.description ?? chain.title)
                    json.field("from", UTCTime.text(span.start.seconds))
                    json.field("to", UTCTime.text(span.end.seconds))
                    json.field("fromRevision", unlessZero: span.start.revision)
                    json.field("toRevision", unlessZero: span.end.revision)
                    json.field("snapshots", span.snapshots.count)
                    json.field("pieces", span.incrementalFileCount)
                    json.field("gap", unlessEmpty: span.gap ?? "")
                    json.field("history", unlessEmpty: chain.history?.hex(width: 16) ?? "")
                }
            }
        }

        Output.write(Array((printer.format == .json ? json.text + "\n" : table.render()).utf8))

        let holes = chains.compactMap(\.missingStart) + spans.compactMap { $0.span.gap }
        for gap in holes + histories.flatMap(\.gaps).map(\.description) {
            Output.error("Warning: \(gap)")
        }
        for chain in chains where chain.snapshots.isEmpty { Output.error("Warning: \(chain.title) has no snapshot") }
    }

    private static func list(_ summaries: [HistorySummary], isJSON: Bool) {
        var table = TableWriter(headings: ["HISTORY", "MEMBERS", "FROM", "TO", "TO REVISION", "KEYS", "SIZE"])
        var json = JSONText()
        json.array { json in
            for summary in summaries {
                let history = summary.history
                let members = summary.memberNames.joined(separator: ",")
                table.append([
                    history.id?.hex(width: 16) ?? "-", members.isEmpty ? "-" : members,
                    UTCTime.text(history.start.seconds), UTCTime.text(history.end.seconds), "\(history.end.revision)",
                    summary.keyCount.map { "\($0)" } ?? "-", Wording.bytes(summary.sizeBytes),
                ])
                json.object { json in
                    json.field("history", unlessEmpty: history.id?.hex(width: 16) ?? "")
                    json.field("members", unlessEmpty: members)
                    json.field("from", UTCTime.text(history.start.seconds))
                    json.field("to", UTCTime.text(history.end.seconds))
                    json.field("toRevision", unlessZero: history.end.revision)
                    if let count = summary.keyCount { json.field("keys", count) }
                    json.field("bytes", summary.sizeBytes)
                }
            }
        }

        Output.write(Array((isJSON ? json.text + "\n" : table.render()).utf8))
        for summary in summaries {
            guard let problem = summary.problem else { continue }
            Output.error("Warning: the keys of \(summary.history.title) were not counted: \(problem)")
        }
    }
}

/// The arguments of the commands that read whole chains.
struct WalkOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("A directory, or s3://BUCKET/PREFIX.", valueName: "location"))
    var address: String

    @Option(help: ArgumentHelp("Skip everything before this time, such as \(GivenTime.examples)."))
    var since: String?

    @OptionGroup var options: LocationOptions

    /// Calls `body` for each chain, with the time of `--since` and a function that reports a problem. Throws at the end
    /// if any problem was reported.
    func forEachChain(
        _ body: (BackupArchive, BackupChain, Int, (String) -> Void) throws -> Void
    ) throws -> BackupArchive {
        let seconds = try since.map { try LocationOptions.time($0, flag: "--since") } ?? 0
        let archive = try options.open(address)
        try LocationOptions.checkClock(for: since, against: archive)
        for warning in archive.warnings(since: seconds) { Output.error("Warning: \(warning)") }

        var problemCount = 0
        for chain in archive.chains {
            try failingCommand {
                try body(archive, chain, seconds) { problem in
                    Output.error(problem)
                    problemCount += 1
                }
            }
        }

        guard problemCount == 0 else {
            throw CommandError.failure("the backups have \(counted(problemCount, "problem"))")
        }
        return archive
    }
}

struct BackupVerifyCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "verify", abstract: "Restore the backups into a temporary directory, and compare their hashes",
        usage: "martletctl backup verify LOCATION [<options>]",
        discussion: "The command needs space for a temporary copy of the store in TMPDIR.")

    @OptionGroup var walk: WalkOptions
    @OptionGroup var global: GlobalOptions

    func run() throws {
        var verifiedCount = 0
        _ = try walk.forEachChain { archive, chain, since, onProblem in
            try archive.verify(
                chain, since: since,
                onVerified: { start, end, hash in
                    let span = start == end ? "\(end)" : "\(start) to \(end)"
                    Output.write(Array("\(chain.title): \(span) is sound, hash \(hash)\n".utf8))
                    verifiedCount += 1
                }, onProblem: onProblem)
        }
        guard verifiedCount > 0 else { throw CommandError.failure("no backup is as new as --since") }
    }
}

struct BackupLogCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "log", abstract: "Show when keys were created, changed and deleted",
        usage: "martletctl backup log LOCATION [<options>]",
        discussion: """
            Each line has the time, the revision, the kind of change and the key. To undo a change, restore the \
            revision before it. If a change was backed up only after a restart, its exact time is unknown, and its \
            line shows the earliest and the latest possible time as FROM/TO. The command needs space for a temporary \
            copy of the store in TMPDIR.
            """)

    @OptionGroup var walk: WalkOptions

    @Option(help: "Show only the keys that begin with this prefix.")
    var prefix = ""

    @OptionGroup var global: GlobalOptions

    func run() throws {
        let printer = try global.printer()
        guard [.simple, .json].contains(printer.format) else { throw printer.unsupported }

        var hasSpans = false
        defer {
            if hasSpans {
                Output.error(
                    "Warning: the changes with a span FROM/TO for their time were saved only after a restart or a "
                        + "jump of the clock, so their exact time is unknown. Restore them with --to-revision, not "
                        + "with --to-time")
            }
        }

        let archive = try walk.forEachChain { archive, chain, since, onProblem in
            try archive.forEachChange(
                in: chain, prefix: RawText.bytes(prefix), since: since,
                { change in
                    if change.earliestSeconds < change.moment.seconds { hasSpans = true }
                    Output.write(Array((Self.line(change, isJSON: printer.format == .json) + "\n").utf8))
                }, onProblem: onProblem)
        }

        guard archive.chains.contains(where: { $0.id != nil }) else {
            throw CommandError.failure(
                "\(walk.address) has only snapshots: individual changes are saved only if the server runs with "
                    + "--backup-changes-interval")
        }
    }

    private static func line(_ change: KeyChange, isJSON: Bool) -> String {
        let time = UTCTime.text(change.moment.seconds)
        let earliest = change.earliestSeconds < change.moment.seconds ? UTCTime.text(change.earliestSeconds) : ""
        guard isJSON else {
            let span = earliest.isEmpty ? time : "\(earliest)/\(time)"
            return "\(span) \(change.moment.revision) \(change.kind.rawValue) \(change.key)"
        }

        var json = JSONText()
        json.object { json in
            json.field("time", time)
            json.field("earliestTime", unlessEmpty: earliest)
            json.field("revision", change.moment.revision)
            json.field("change", change.kind.rawValue)
            json.field("key", change.key.description)
        }
        return json.text
    }
}
