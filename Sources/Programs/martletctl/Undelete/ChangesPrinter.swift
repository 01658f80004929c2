import MartletBackups
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Formats a list of changes, and says what it leaves out.
struct ChangesPrinter {
    private static let fieldsMax = 4
    private static let gapsMax = 3

    let report: ChangeReport
    let showsDifferences: Bool
    /// The backups or the snapshot that were read instead of the store; nil if the store was read.
    let source: String?
    /// True if backups have continued the store's history.
    let hasBackups: Bool

    var text: String {
        report.list.changes.map(entry).joined() + (summary + limits).map { TerminalText.line($0) + "\n" }.joined()
    }

    var json: String {
        func writeHidden(to json: inout JSONText) {
            for routine in ListedChange.Routine.allCases {
                json.field(routine.rawValue, report.list.hiddenCounts[routine] ?? 0)
            }
        }

        func writeGaps(to json: inout JSONText) {
            for gap in report.gaps { json.object { Self.write(gap, to: &$0) } }
        }

        func writeChanges(to json: inout JSONText) {
            for change in report.list.changes { json.object { write(change, to: &$0) } }
        }

        var json = JSONText()
        json.object { json in
            json.field("since", unlessEmpty: report.sinceSeconds.map(UTCTime.text) ?? "")
            json.field("reachesBack", report.reachesBack)
            json.field("revisions", object: { Self.write(report.revisions, to: &$0) })
            json.field("gaps", array: writeGaps)
            json.field("changes", array: writeChanges)
            json.field("hidden", object: writeHidden)
            json.field("beyondLimit", report.list.cutCount)
        }
        return json.text + "\n"
    }

    private func entry(_ change: ListedChange) -> String {
        var moment = change.seconds.map(UTCTime.text) ?? "revision \(change.revision)"
        if change.isInGap { moment = "after revision \(change.undoRevision)" }

        var heading = "\(moment)  \(change.title) \(change.action.rawValue)"
        if let manager = change.manager { heading += " by \(manager)" }
        if !change.fields.isEmpty { heading += ": " + Self.list(change.fields, atMost: Self.fieldsMax) }
        if let reason = change.unreadable { heading += ": it is \(reason)" }
        if change.routine == .status { heading += ": only the status" }

        var lines = [heading]
        if let command = report.command(undoing: change) { lines.append("    " + command) }
        if change.earlierCount > 0 {
            lines.append("    and \(counted(change.earlierCount, "earlier change")) of it, which --all lists")
        }

        let text = lines.map { TerminalText.line($0) + "\n" }.joined()
        guard showsDifferences else { return text }
        return text + change.difference
    }

    private var summary: [String] {
        let span = report.sinceSeconds.map { " since \(UTCTime.text($0))" } ?? ""
        var lines = ["Listed \(counted(report.list.changes.count, "change"))\(span)."]

        let hidden = ListedChange.Routine.allCases.compactMap { routine in
            report.list.hiddenCounts[routine].map { "\($0) \(Self.phrase(for: routine))" }
        }
        if !hidden.isEmpty { lines.append("Hidden without --all: \(hidden.joined(separator: ", ")).") }
        if report.list.cutCount > 0 {
            lines.append(
                "The list has no room for \(counted(report.list.cutCount, "older change")). Name a kind or a "
                    + "namespace, or raise --limit without --diff.")
        }
        return lines
    }

    /// A sentence for each part of the history that was not there to read.
    private var limits: [String] {
        var lines: [String] = []
        if !report.gaps.isEmpty {
            let gaps = Self.list(report.gaps.map { "\($0.lowerBound) to \($0.upperBound)" }, atMost: Self.gapsMax)
            lines.append("The backups have a gap at the revisions \(gaps). Only the net changes of a gap are listed.")
        }

        if !report.reachesBack {
            var line = "Changes up to revision \(report.revisions.lowerBound) are unknown."
            if source == nil, !hasBackups { line += " The store has compacted them; --backups reads older ones." }
            lines.append(line)
        }
        if let source { lines.append("Changes after revision \(report.revisions.upperBound) are not in \(source).") }
        if report.sinceSeconds != nil, report.list.changes.contains(where: { $0.seconds == nil }) {
            lines.append("A change without a time may be older than --since.")
        }
        return lines
    }

    private func write(_ change: ListedChange, to json: inout JSONText) {
        json.field("revision", change.revision)
        json.field("time", unlessEmpty: change.seconds.map(UTCTime.text) ?? "")
        json.field("key", change.key.description)
        json.field("resource", change.location.resource.fullName)
        json.field("namespace", unlessEmpty: change.location.namespace ?? "")
        json.field("name", change.location.name)

        json.field("action", change.action.rawValue)
        json.field("manager", unlessEmpty: change.manager ?? "")
        json.field("fields", unlessEmpty: change.fields)
        json.field("unreadable", unlessEmpty: change.unreadable ?? "")
        json.field("routine", unlessEmpty: change.routine?.rawValue ?? "")
        json.field("inGap", unlessFalse: change.isInGap)
        json.field("earlier", unlessZero: change.earlierCount)

        json.field("command", unlessEmpty: report.command(undoing: change) ?? "")
        if showsDifferences { json.field("diff", change.difference) }
    }

    private static func write(_ revisions: ClosedRange<Int64>, to json: inout JSONText) {
        json.field("first", revisions.lowerBound)
        json.field("last", revisions.upperBound)
    }

    private static func list(_ items: [String], atMost count: Int) -> String {
        let named = items.prefix(count).joined(separator: ", ")
        guard items.count > count else { return named }
        return "\(named) and \(items.count - count) more"
    }

    private static func phrase(for routine: ListedChange.Routine) -> String {
        switch routine {
        case .leases: "of Leases"
        case .events: "of Events"
        case .status: "of the status alone"
        case .derived: "that controllers derived"
        }
    }
}
