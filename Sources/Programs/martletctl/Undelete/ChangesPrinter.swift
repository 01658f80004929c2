import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Formats a list of changes, and says what it leaves out.
struct ChangesPrinter {
    private static let gapsMax = 3

    let report: ChangeReport
    /// The backups or the snapshot that were read instead of the store; nil if the store was read.
    let source: String?
    /// True if backups have continued the store's history.
    let hasBackups: Bool

    var text: String { entries.joined() + Self.text(of: summary + limits) }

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
            var numbers: [Int: Int] = [:]
            for (number, group) in zip(1..., report.groups) {
                for member in group.members { numbers[member] = number }
            }

            for (index, change) in report.list.changes.enumerated() {
                json.object { json in
                    write(change, to: &json)
                    json.field("group", unlessZero: numbers[index] ?? 0)
                }
            }
        }

        func writeGroups(to json: inout JSONText) {
            for (number, group) in zip(1..., report.groups) { json.object { Self.write(group, number, to: &$0) } }
        }

        var json = JSONText()
        json.object { json in
            json.field("since", unlessEmpty: report.query.sinceSeconds.map(UTCTime.text) ?? "")
            json.field("until", unlessEmpty: report.query.untilSeconds.map(UTCTime.text) ?? "")
            json.field("reachesBack", report.reachesBack)
            json.field("revisions", object: { Self.write(report.revisions, to: &$0) })
            json.field("gaps", array: writeGaps)
            json.field("changes", array: writeChanges)
            json.field("groups", array: writeGroups)
            json.field("hidden", object: writeHidden)
            json.field("beyondLimit", report.list.cutCount)
        }
        return json.text + "\n"
    }

    private var entries: [String] {
        guard report.query.includesRoutine else { return report.groups.map { entry($0) } }

        let restores = report.groups.filter { $0.kind == .restore }.map { (revision: $0.revision, text: entry($0)) }
        let changes = report.list.changes.map { (revision: $0.revision, text: entry($0)) }
        return (changes + restores).sorted { $0.revision > $1.revision }.map(\.text)
    }

    private func entry(_ change: ListedChange) -> String {
        var lines = ["\(Self.moment(change.seconds, change.revision, newest: change))  \(change.summary)"]
        if let command = report.command(undoing: change) { lines.append("    " + command) }

        guard report.query.keepsValues else { return Self.text(of: lines) }
        return Self.text(of: lines) + change.difference
    }

    private func entry(_ group: ChangeGroup) -> String {
        let changes = group.members.map { report.list.changes[$0] }
        var details = group.notes
        if let command = group.command { details.append(command) }
        if let command = group.commandForAll { details.append("To undo all of them: " + command) }
        if group.earlierCount > 0 {
            details.append("and \(counted(group.earlierCount, "earlier change")), which --until or --all shows")
        }

        let heading = "\(Self.moment(group.seconds, group.revision, newest: changes.first))  \(group.summary)"
        var text = Self.text(of: [heading] + details.map { "    " + $0 })
        guard report.query.keepsValues else { return text }

        for change in changes {
            if change.summary != group.summary {
                text += Self.text(of: ["Revision \(change.revision): \(change.summary)"])
            }
            text += change.difference
        }
        return text
    }

    private static func moment(_ seconds: Int?, _ revision: Int64, newest: ListedChange?) -> String {
        if let seconds { return LocalTime.text(seconds) }
        if let newest, newest.isInGap { return "after revision \(newest.undoRevision)" }
        return "revision \(revision)"
    }

    private static func text(of lines: [String]) -> String { lines.map { TerminalText.line($0) + "\n" }.joined() }

    private var summary: [String] {
        var span = report.query.sinceSeconds.map { " since \(LocalTime.text($0))" } ?? ""
        if let until = report.query.untilSeconds { span += " until \(LocalTime.text(until))" }
        let count = if report.query.includesRoutine { report.list.changes.count } else { report.groups.count }
        var lines = ["Listed \(counted(count, "change"))\(span)."]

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
        if !report.losses.isEmpty {
            let first = report.losses.prefix(Self.gapsMax).map { "\($0.lowerBound) to \($0.upperBound)" }
            let gaps = listed(first, of: report.losses.count)
            lines.append("The backups have a gap at the revisions \(gaps). Only the net changes of a gap are listed.")
        }

        if !report.reachesBack {
            var line = "Changes up to revision \(report.revisions.lowerBound) are unknown."
            if source == nil, !hasBackups { line += " The store has compacted them; --backups reads older ones." }
            lines.append(line)
        }
        if let source { lines.append("Changes after revision \(report.revisions.upperBound) are not in \(source).") }
        if report.query.untilSeconds != nil, !report.groups.isEmpty {
            lines.append("If an action went on after --until, its entry and its command cover only the part before.")
        }

        guard report.list.changes.contains(where: { $0.seconds == nil }) else { return lines }
        if report.query.sinceSeconds != nil { lines.append("A change without a time may be older than --since.") }
        if report.query.untilSeconds != nil { lines.append("A change without a time may be newer than --until.") }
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
        json.field("moreFields", unlessZero: change.omittedFieldCount)
        json.field("unreadable", unlessEmpty: change.unreadable ?? "")
        json.field("routine", unlessEmpty: change.routine?.rawValue ?? "")
        json.field("inGap", unlessFalse: change.isInGap)
        json.field("earlier", unlessZero: change.earlierCount)

        json.field("command", unlessEmpty: report.command(undoing: change) ?? "")
        if report.query.keepsValues { json.field("diff", change.difference) }
    }

    private static func write(_ group: ChangeGroup, _ number: Int, to json: inout JSONText) {
        json.field("group", number)
        json.field("kind", group.kind.rawValue)
        json.field("time", unlessEmpty: group.seconds.map(UTCTime.text) ?? "")
        json.field("revisions", object: { write(group.revisions, to: &$0) })
        json.field("objects", group.objectCount)
        json.field("summary", group.summary)

        json.field("notes", unlessEmpty: group.notes)
        json.field("command", unlessEmpty: group.command ?? "")
        json.field("commandForAll", unlessEmpty: group.commandForAll ?? "")
    }

    private static func write(_ revisions: ClosedRange<Int64>, to json: inout JSONText) {
        json.field("first", revisions.lowerBound)
        json.field("last", revisions.upperBound)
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
