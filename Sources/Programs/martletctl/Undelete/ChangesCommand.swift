import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Lists what changed in a cluster, each change with the command that undoes it.
struct ChangesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "changes", abstract: "List what changed, and the commands that revert it",
        usage: "martletctl changes [KIND [NAME ...]] [<options>]",
        discussion: """
            Each entry shows what one command or tool changed, and how to undo it. The newest comes first. Leases, \
            Events, changes of the status alone and what controllers derive are only counted. On a host that was \
            configured by `setup`, the list covers the last day of its backups. With --from, the command needs no \
            running store. It writes nothing, and never prints the values of Secrets.
            """)

    @Argument(help: ArgumentHelp("Only this kind, and these names; or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @Option(
        help: ArgumentHelp(
            "List the changes from this time on, such as \"12h ago\" or yesterday; one day of the backups by default.",
            valueName: "time"))
    var since: String?

    @Option(help: ArgumentHelp("List the changes up to this time.", valueName: "time"))
    var until: String?

    @Option(name: [.customShort("n", allowingJoined: true), .long], help: "Only this namespace; all by default.")
    var namespace: String?

    @Flag(name: [.customShort("A"), .long], help: "List all namespaces (the default).")
    var allNamespaces = false

    @Option(name: [.customShort("o", allowingJoined: true), .long], help: "With json, the same as -w json.")
    var output: String?

    @Flag(help: "List each change on its own, including routine and repeated ones.")
    var all = false

    @Flag(help: "Show each change as a diff. Without this flag, no values are printed.")
    var diff = false

    @Option(help: "List at most this many changes.")
    var limit = ChangeQuery().changesMax

    @Option(
        help: ArgumentHelp(
            "Without --from, also read these backups, which reach further back than the store. The default is the "
                + "host's backup location; an empty value means none.", valueName: "location"), completion: .directory)
    var backups = ""

    @Option(help: "The resource of an unknown kind: PLURAL[.GROUP][:cluster].")
    var resource: String?

    @Option(help: ResourceOptions.prefixHelp)
    var storagePrefix: String?

    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try checkFlags()
        let time = try since.map(SinceTime.init)
        let untilSeconds = try until.map { try LocationOptions.time($0, flag: "--until") }
        guard (time?.seconds ?? .min) <= (untilSeconds ?? .max) else {
            throw CommandError.badArguments("--until is before --since")
        }

        var global = global
        if let output { global.writeOut = output }
        let isJSON = try global.wantsJSON()
        let relativeTime = time?.text ?? until

        try await global.history(prefix: storagePrefix, from: { try origin.open($0, relativeTime: relativeTime) }) {
            history, store, progress in
            var query = ChangeQuery()
            query.sinceSeconds = time?.seconds
            query.untilSeconds = untilSeconds
            query.namespace = namespace
            query.includesRoutine = all
            query.keepsValues = diff
            query.changesMax = limit
            if !words.isEmpty {
                let (kind, names) = try ObjectWords.parse(words, resource: resource)
                let lookup = KindLookup(resource: resource, store: store, history: history)
                query.resource = try await lookup.resolveForReading(kind)
                query.names = names
            }

            let report = try await search(query, relativeTime: relativeTime, history, store, progress)
            if !report.hasObjects {
                try await history.refuseOtherPrefix(store)
                Output.error("Warning: no known revision has such an object. Check the name and the namespace.")
            }

            let printer = ChangesPrinter(
                report: report, source: origin.from, hasBackups: !backups.isEmpty)
            if isJSON { return progress.print(printer.json) }
            progress.print(printer.text)
        }
    }

    private func checkFlags() throws(CommandError) {
        guard limit > 0 else { throw .badArguments("--limit must be at least 1") }
        guard namespace != "" else { throw .badArguments("the namespace is empty") }
        guard namespace == nil || !allNamespaces else { throw .badArguments("-n and -A exclude each other") }
        guard output == nil || output == "json" else {
            throw .badArguments("-o takes only json; --diff shows the values")
        }
        guard resource == nil || !words.isEmpty else { throw .badArguments("--resource needs a kind") }
        guard origin.from == nil || backups.isEmpty else {
            throw .badArguments("--from and --backups exclude each other")
        }
        if backups.isEmpty { try origin.check() }
    }

    /// Fails if the backups cannot be read, because the store's few minutes would pass for a quiet night.
    private func search(
        _ query: ChangeQuery, relativeTime: String?, _ history: StoreHistory, _ store: ObjectStore,
        _ progress: ProgressDisplay
    ) async throws -> ChangeReport {
        guard !backups.isEmpty else {
            try await history.warnOfVolumes()
            return try await history.changes(query.withDefaultStart(in: history.source))
        }

        do {
            try await history.warnOfVolumes()
            let source = try origin.openBackups(backups, of: store, progress, relativeTime: relativeTime)
            return try await history.changes(query.withDefaultStart(in: source), continuing: source)
        } catch {
            throw CommandError.failure(
                "cannot read the store with the backups in \(backups): \(error)\n"
                    + "--backups '' reads only the store, and --from \(shellWord(backups)) only the backups")
        }
    }
}

extension ChangeQuery {
    /// Without `--since`, backups are read for the day before `--until`, or before their end.
    fileprivate func withDefaultStart(in source: UndeleteSource) -> ChangeQuery {
        var query = self
        query.sinceSeconds = sinceSeconds ?? source.startOfLastDay.map { min($0, (untilSeconds ?? .max) - 86_400) }
        return query
    }
}
