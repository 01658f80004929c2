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
            "Leave out the versions before this time: RFC 3339, or a duration such as 2h.", valueName: "time"))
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

    /// The flags of the backups that continue the store's history; nil if there are none.
    private var olderOrigin: OriginOptions? {
        guard !backups.isEmpty else { return nil }
        var older = origin
        older.from = backups
        return older
    }

    func run() async throws {
        let compared = try comparedRevisions()
        guard origin.from == nil || backups.isEmpty else {
            throw CommandError.badArguments("--from and --backups exclude each other")
        }
        if backups.isEmpty { try origin.check() }
        let isJSON = try global.wantsJSON()
        let time = try since.map(SinceTime.init)

        try await global.undeletion(objects, from: { try origin.open($0, relativeTime: time?.text) }) {
            undeletion, store, progress in
            let history = try await read(since: compared.min() ?? 1, time, undeletion, store, progress)
            let printer = HistoryPrinter(
                history: history, isJSON: isJSON, showsSecrets: secrets.showSecrets, source: origin.from,
                hasBackups: !backups.isEmpty, sinceSeconds: time?.seconds)

            if history.versions.isEmpty { try await undeletion.refuseOtherPrefix(store) }
            try printer.refuseEmpty()
            if let old = compared.first {
                progress.print(try printer.comparison(from: old, to: compared.dropFirst().first))
            } else {
                progress.print(try printer.versions(withChanges: !brief))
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
        since oldest: Int64, _ time: SinceTime?, _ undeletion: Undeletion, _ store: ObjectStore,
        _ progress: ProgressDisplay
    ) async throws -> ObjectHistory {
        let (resource, key) = try await object(undeletion, store, progress)
        if origin.from != nil {
            let parts = try await undeletion.history(of: key, since: oldest, seconds: time?.seconds)
            return ObjectHistory(key: key, resource: resource, parts: parts)
        }

        let recent = ObjectHistory(key: key, resource: resource, parts: [try await store.storage.history(of: key)])
        guard let olderOrigin, recent.knownSince.rawValue > oldest || time != nil else { return recent }

        // The backup location may be slow or may hang, so the user learns first how to do without it.
        Output.error("Reading older versions from \(backups); --backups '' skips that.")
        do {
            try olderOrigin.check()
            let source = try olderOrigin.open(progress, relativeTime: time?.text)
            return try await undeletion.reading(source).extend(recent, to: oldest, seconds: time?.seconds)
        } catch {
            Output.error("Warning: the backups in \(backups) are not used: \(error)")
            return recent
        }
    }

    /// Resolves the named object. If the store does not know its kind, the backups are tried, because they may still
    /// contain the definition of a deleted kind.
    private func object(_ undeletion: Undeletion, _ store: ObjectStore, _ progress: ProgressDisplay) async throws -> (
        resource: Resource, key: String
    ) {
        do {
            return try await objects.object(named: words, in: store, undeletion, onlyReads: true)
        } catch let error as CommandError where error.code == .failure {
            guard let source = try? olderOrigin?.open(progress, relativeTime: nil) else { throw error }
            return try await objects.object(named: words, in: store, undeletion.reading(source))
        }
    }
}
