import ArgumentParser
import MartletBackups
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Lists the deletions of a source, each with the command that undoes it.
struct DeletedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deleted", abstract: "List what was deleted, and the commands that bring it back",
        discussion: """
            Each line shows Kubernetes objects that were deleted together, for example by one `kubectl delete -f` or \
            `helm uninstall`. The newest comes first. Routine deletions by controllers are left out. Only backups \
            have times; other sources show revisions. On a host that was configured by `setup`, the list continues \
            with the last day of its backups. The command writes nothing.
            """)

    @Option(
        help: ArgumentHelp(
            "List the deletions in backups from this time on, such as \(GivenTime.examples); the last day of the "
                + "backups by default.", valueName: "time"))
    var since: String?

    @Option(
        help: ArgumentHelp(
            "Without --from, also search these backups, which reach further back than the store. The default is the "
                + "host's backup location; an empty value means none.", valueName: "location"), completion: .directory)
    var backups = ""

    @Option(help: ResourceOptions.prefixHelp)
    var storagePrefix: String?

    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let time = try since.map(SinceTime.init)
        let text = time?.text
        let named = time?.seconds
        try origin.check()
        let isJSON = try global.wantsJSON()

        try await global.history(prefix: storagePrefix, from: { try origin.open($0, relativeTime: text) }) {
            history, store, progress in
            if origin.from == nil, !backups.isEmpty {
                return try await listBoth(history, store, since: named, relativeTime: text, isJSON: isJSON, progress)
            }

            let start = Self.start(of: history.source, named: named)
            if named != nil, start == nil {
                Output.error("Warning: \(history.source.title) has no times, so --since leaves nothing out")
            }
            let deletions = try await history.deletions(since: start)
            if deletions.isEmpty, origin.from == nil { try await history.refuseOtherPrefix(store) }
            progress.print(
                isJSON
                    ? Self.json(deletions, history.source) : Self.text(deletions, history.source, since: start))
            if named == nil, !deletions.isEmpty { Self.tellOfEarlier(in: history.source, than: start) }
        }
    }

    /// Returns the time from which deletions are listed: the one that the user has named, or else the start of the
    /// backups' last day. Returns nil for a source without times.
    private static func start(of source: UndeleteSource, named: Int?) -> Int? {
        source.startOfLastDay.map { named ?? $0 }
    }

    /// Lists the deletions in the store's history, and then those that only the backups contain. As text, the first
    /// part is printed before the backups are opened, because their location may hang.
    private func listBoth(
        _ history: StoreHistory, _ store: ObjectStore, since named: Int?, relativeTime: String?, isJSON: Bool,
        _ progress: ProgressDisplay
    ) async throws {
        let all = try await history.deletions(since: nil)
        let recent = all.filter(\.canBeUndone)
        let flags = history.source.flags
        if !isJSON { progress.print(Self.lines(recent, flags: flags).map { $0 + "\n" }.joined()) }

        var older = (source: history.source, deletions: all.filter { !$0.canBeUndone })
        do {
            let source = try origin.openBackups(backups, of: store, progress, relativeTime: relativeTime)
            let start = Self.start(of: source, named: named)
            let found = try await history.deletions(since: start, in: source)
            older = (source, found.filter { !$0.isCovered(by: recent) })
        } catch {
            let problem = "the backups in \(backups) cannot be read: \(error)"
            guard !all.isEmpty else {
                throw CommandError.failure("the store's history has no deletion, but it is short, and \(problem)")
            }
            Output.error("Warning: earlier deletions are not listed, because \(problem)")
        }

        if all.isEmpty, older.deletions.isEmpty { try await history.refuseOtherPrefix(store) }

        let start = Self.start(of: older.source, named: named)
        if isJSON {
            progress.print(Self.json(recent, history.source, older: older))
        } else if !older.deletions.isEmpty || recent.isEmpty {
            progress.print(Self.text(older.deletions, older.source, since: start))
        }
        if named == nil, !(recent + older.deletions).isEmpty { Self.tellOfEarlier(in: older.source, than: start) }
    }

    /// Tells the user if the source reaches further back than the list.
    private static func tellOfEarlier(in source: UndeleteSource, than start: Int?) {
        guard let start, (source.times?.oldest ?? start) < start else { return }
        Output.error("These are the deletions since \(UTCTime.text(start)). --since goes further back.")
    }

    /// A line for each deletion, in three columns.
    static func lines(_ deletions: [Deletion], flags: String) -> [String] {
        let rows = deletions.map { deletion in
            let revision = deletion.isSeen ? "revision \(deletion.number)" : "after revision \(deletion.number - 1)"
            let summary = deletion.summary + (deletion.state.map { " (\($0))" } ?? "")
            return (
                moment: deletion.seconds.map(UTCTime.text) ?? revision, summary: TerminalText.line(summary),
                remedy: deletion.command(flags: flags) ?? "(began before the oldest revision that was read)"
            )
        }

        func padded(_ text: String, _ width: Int) -> String { text + String(repeating: " ", count: width - text.count) }
        let momentWidth = rows.map(\.moment.count).max() ?? 0
        let summaryWidth = rows.map(\.summary.count).max() ?? 0
        return rows.map { "\(padded($0.moment, momentWidth))  \(padded($0.summary, summaryWidth))    \($0.remedy)" }
    }

    static func write(_ deletions: [Deletion], flags: String, to json: inout JSONText) {
        for deletion in deletions {
            json.object { json in
                json.field("deletion", deletion.number)
                json.field("time", unlessEmpty: deletion.seconds.map(UTCTime.text) ?? "")
                json.field("summary", deletion.summary)
                json.field("command", unlessEmpty: deletion.command(flags: flags) ?? "")
                json.field("keys", unlessEmpty: deletion.keys.map(\.description))
                json.field("missing", unlessEmpty: deletion.missingKeys.map(\.description))
                json.field("replaced", unlessEmpty: deletion.replacedKeys.map(\.description))
            }
        }
    }

    private static func text(_ deletions: [Deletion], _ source: UndeleteSource, since: Int?) -> String {
        let span = since.map { " since \(UTCTime.text($0))" } ?? ""
        var advice = since == nil ? "" : " --since goes further back."
        if case .history = source.origin {
            advice = " It reaches back to the last compaction; --from reads backups or a snapshot."
        }

        guard !deletions.isEmpty else {
            return "No object was deleted\(span) in \(source.title), except routinely by controllers.\(advice)\n"
        }
        return lines(deletions, flags: source.flags).map { $0 + "\n" }.joined()
    }

    private static func json(
        _ deletions: [Deletion], _ source: UndeleteSource, older: (source: UndeleteSource, deletions: [Deletion])? = nil
    ) -> String {
        var json = JSONText()
        json.object { json in
            json.field("source", source.title)
            json.field(
                "deletions",
                array: { json in
                    write(deletions, flags: source.flags, to: &json)
                    if let older { write(older.deletions, flags: older.source.flags, to: &json) }
                })
        }
        return json.text + "\n"
    }
}
