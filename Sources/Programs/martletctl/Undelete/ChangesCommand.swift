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
            Each entry shows when a Kubernetes object changed, by which field manager, and in which fields. The newest \
            comes first. Leases, Events, changes of the status alone and what controllers derive are only counted. On \
            a host that was configured by `setup`, the list covers the last day of its backups. With --from, the \
            command needs no running store. It writes nothing, and never prints the values of Secrets.
            """)

    @Argument(help: ArgumentHelp("Only this kind, and these names; or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @Option(
        help: ArgumentHelp(
            "List the changes from this time on: RFC 3339, or a duration such as \"12h ago\"; the last day of the "
                + "backups by default.", valueName: "time"))
    var since: String?

    @Option(name: [.customShort("n", allowingJoined: true), .long], help: "Only this namespace; all by default.")
    var namespace: String?

    @Flag(help: "List routine and repeated changes too.")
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

    @Option(help: "The prefix of all keys of objects.")
    var storagePrefix = "/registry"

    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        try checkFlags()
        let time = try since.map(SinceTime.init)
        let isJSON = try global.wantsJSON()
        var objects = try ResourceOptions.parse(["--storage-prefix=" + storagePrefix])
        objects.resource = resource

        try await global.undeletion(objects, from: { try origin.open($0, relativeTime: time?.text) }) {
            undeletion, store, progress in
            var query = ChangeQuery()
            query.sinceSeconds = time?.seconds ?? undeletion.source.startOfLastDay
            query.namespace = namespace
            query.includesRoutine = all
            query.keepsValues = diff
            query.changesMax = limit
            if !words.isEmpty {
                let (kind, names) = try ObjectWords.parse(words, resource: resource)
                query.resource = try await objects.resolveForReading(kind, store, undeletion)
                query.names = names
            }

            let report = try await search(query, relativeTime: time?.text, undeletion, progress)
            if !report.hasObjects {
                try await undeletion.refuseOtherPrefix(store)
                Output.error("Warning: no known revision has such an object. Check the name and the namespace.")
            }

            let printer = ChangesPrinter(
                report: report, showsDifferences: diff, source: origin.from, hasBackups: !backups.isEmpty)
            if isJSON { return progress.print(printer.json) }
            progress.print(printer.text)
        }
    }

    private func checkFlags() throws(CommandError) {
        guard limit > 0 else { throw .badArguments("--limit must be at least 1") }
        guard namespace != "" else { throw .badArguments("the namespace is empty") }
        guard resource == nil || !words.isEmpty else { throw .badArguments("--resource needs a kind") }
        guard origin.from == nil || backups.isEmpty else {
            throw .badArguments("--from and --backups exclude each other")
        }
        if backups.isEmpty { try origin.check() }
    }

    /// Fails if the backups cannot be read, because the store's few minutes would pass for a quiet night.
    private func search(
        _ query: ChangeQuery, relativeTime: String?, _ undeletion: Undeletion, _ progress: ProgressDisplay
    ) async throws -> ChangeReport {
        guard !backups.isEmpty else { return try await undeletion.changes(query) }

        do {
            var options = origin
            options.from = backups
            try options.check()
            progress.update("listing the backups")
            var source = try options.open(progress, relativeTime: relativeTime)
            source.flags += undeletion.source.flags

            var query = query
            query.sinceSeconds = query.sinceSeconds ?? source.startOfLastDay
            return try await undeletion.changes(query, continuing: source)
        } catch {
            throw CommandError.failure(
                "cannot read the store with the backups in \(backups): \(error)\n"
                    + "--backups '' reads only the store, and --from \(shellWord(backups)) only the backups")
        }
    }
}
