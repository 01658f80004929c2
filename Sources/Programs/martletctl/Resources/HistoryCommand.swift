import ArgumentParser
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Shows the versions of an object, from the store and its backups.
struct HistoryCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "history", abstract: "Show the versions of an object, and what changed in each",
        usage: "martletctl resource history KIND NAME [<options>]",
        discussion: """
            The oldest version comes first. The store has the versions since its last compaction. On a host that was \
            configured by `setup`, older ones are read from its backups. With --from, the command needs no running \
            store. It writes nothing.
            """)

    @Argument(help: ArgumentHelp("The kind and name of an object, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @Flag(help: "List the versions without their changes.")
    var brief = false

    @Option(
        help: ArgumentHelp(
            "Show only the difference between two revisions, or between one and the newest.", valueName: "old[,new]"))
    var compare: String?

    @Option(
        help: ArgumentHelp(
            "Leave out the versions before this time, such as \(GivenTime.examples).", valueName: "time"))
    var since: String?

    @Option(
        help: ArgumentHelp(
            "Without --from, also read these backups, which reach further back than the store. The default is the "
                + "host's backup location; an empty value means none.", valueName: "location"), completion: .directory)
    var backups = ""

    @OptionGroup var objects: ResourceOptions
    @OptionGroup var secrets: SecretOptions
    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let compared = try comparedRevisions()
        guard origin.from == nil || backups.isEmpty else {
            throw CommandError.badArguments("--from and --backups exclude each other")
        }
        if backups.isEmpty { try origin.check() }
        let isJSON = try global.wantsJSON()
        let time = try since.map(SinceTime.init)

        try await global.history(prefix: objects.storagePrefix, from: { try origin.open($0, relativeTime: time?.text) })
        { history, store, progress in
            let (resource, key) = try await object(history, store, progress)
            var query = VersionQuery(key: key, resource: resource)
            query.sinceSeconds = time?.seconds
            query.comparedRevisions = compared
            query.needsChanges = !brief
            query.showsSecrets = secrets.showSecrets

            let list = try await read(query, relativeTime: time?.text, history, store, progress)
            let printer = HistoryPrinter(
                list: list, isJSON: isJSON, showsSecrets: secrets.showSecrets, source: origin.from,
                hasBackups: !backups.isEmpty, sinceSeconds: time?.seconds)

            if list.versions.isEmpty { try await history.refuseOtherPrefix(store) }
            try printer.refuseEmpty()
            if let old = compared.first {
                progress.print(try printer.comparison(from: old, to: compared.dropFirst().first))
            } else {
                progress.end()
                try printer.printVersions(withChanges: !brief)
            }
        }
    }

    private func comparedRevisions() throws(CommandError) -> [Int64] {
        guard let compare else { return [] }
        guard !brief else { throw .badArguments("--brief and --compare exclude each other") }
        guard since == nil else { throw .badArguments("--since and --compare exclude each other") }

        let revisions = compare.split(separator: ",", omittingEmptySubsequences: false).map { Int64($0) ?? 0 }
        guard revisions.count <= 2, revisions.allSatisfy({ $0 > 0 }) else {
            throw .badArguments("--compare takes one revision or two, as in --compare 12,15")
        }
        return revisions
    }

    private func read(
        _ query: VersionQuery, relativeTime: String?, _ history: StoreHistory, _ store: ObjectStore,
        _ progress: ProgressDisplay
    ) async throws -> VersionList {
        let recent = try await history.versions(query, in: store)
        let needsBackups = recent.outline.knownSince.rawValue > query.oldestRevision || query.sinceSeconds != nil
        guard !backups.isEmpty, needsBackups else { return recent }

        // The backup location may be slow or may hang, so the user learns first how to do without it.
        Output.error("Reading older versions from \(backups); --backups '' skips that.")
        do {
            let source = try origin.openBackups(backups, of: store, progress, relativeTime: relativeTime)
            return try await history.extend(recent, with: source)
        } catch {
            Output.error("Warning: the backups in \(backups) are not used: \(error)")
            return recent
        }
    }

    /// Resolves the named object. If the store does not know its kind, the backups are tried, because they may still
    /// contain the definition of a deleted kind.
    private func object(_ history: StoreHistory, _ store: ObjectStore, _ progress: ProgressDisplay) async throws -> (
        resource: Resource, key: String
    ) {
        do {
            return try await KindLookup(resource: objects.resource, store: store, history: history)
                .object(named: words, namespace: objects.namespace, onlyReads: true)
        } catch let error as CommandError where error.code == .failure && !backups.isEmpty {
            guard let source = try? origin.openBackups(backups, of: store, progress, relativeTime: nil) else {
                throw error
            }
            return try await KindLookup(resource: objects.resource, store: store, history: history.reading(source))
                .object(named: words, namespace: objects.namespace)
        }
    }
}
