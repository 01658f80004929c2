import ArgumentParser
import Backups
import Primitives
import ToolSupport
import Undelete

/// Lists the deletions of a source, each with the command that undoes it.
struct DeletedCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "deleted", abstract: "List what was deleted, and the commands that bring it back",
        discussion: """
            Each line stands for the Kubernetes objects that went together, such as those of one `kubectl delete -f` or \
            `helm uninstall`. The newest comes first. What controllers delete in their ordinary work is left out. Only \
            backups have times; other sources show revisions. The command writes nothing.
            """)

    @Option(
        help: ArgumentHelp(
            "List the deletions in backups from this time on: RFC 3339, or a duration such as 2h; the last day of the "
                + "backups unless given.", valueName: "time"))
    var since: String?

    @Option(help: "The prefix of all keys of objects.")
    var storagePrefix = "/registry"

    @OptionGroup var origin: OriginOptions
    @OptionGroup var global: GlobalOptions

    func run() async throws {
        let text = since.map { GoDuration($0) == nil ? $0 : $0 + " ago" }
        let named = try text.map { try PlaceOptions.time($0, flag: "--since") }
        try origin.check()
        let isJSON = try global.wantsJSON()
        let objects = try ResourceOptions.parse(["--storage-prefix=" + storagePrefix])
        try await global.undeletion(objects, from: { try origin.open($0, relativeTime: text) }) {
            undeletion, _, progress in
            let start = undeletion.source.times.map { named ?? min($0.newest, UTCTime.now) - 86_400 }
            if named != nil, start == nil {
                Output.error("Warning: \(undeletion.source.title) has no times, so --since leaves nothing out")
            }
            let deletions = try await undeletion.deletions(since: start)
            progress.print(
                isJSON
                    ? Self.json(deletions, undeletion.source) : Self.text(deletions, undeletion.source, since: start))
            if named == nil, !deletions.isEmpty, let start, undeletion.source.times?.oldest ?? start < start {
                Output.error("These are the deletions since \(UTCTime.text(start)). --since goes further back.")
            }
        }
    }

    /// A line for each deletion, in three columns.
    static func lines(_ deletions: [Deletion], flags: String) -> [String] {
        let rows = deletions.map { deletion in
            let revision = deletion.isSeen ? "revision \(deletion.number)" : "after revision \(deletion.number - 1)"
            let summary = deletion.summary + (deletion.missingKeys.isEmpty ? " (exists now)" : "")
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
            }
        }
    }

    private static func text(_ deletions: [Deletion], _ source: UndeleteSource, since: Int?) -> String {
        let span = since.map { " since \(UTCTime.text($0))" } ?? ""
        var advice = since == nil ? "" : " --since goes further back."
        if case .history = source.origin {
            advice = " It ends at the last compaction; --from reads backups or a snapshot."
        }
        guard !deletions.isEmpty else {
            return "No object was deleted\(span) in \(source.title), routine aside.\(advice)\n"
        }
        return lines(deletions, flags: source.flags).map { $0 + "\n" }.joined()
    }

    private static func json(_ deletions: [Deletion], _ source: UndeleteSource) -> String {
        var json = JSONText()
        json.object { json in
            json.field("source", source.title)
            json.field("deletions", array: { write(deletions, flags: source.flags, to: &$0) })
        }
        return json.text + "\n"
    }
}
