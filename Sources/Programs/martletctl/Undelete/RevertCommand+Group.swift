import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Reverts all objects that one manager has changed in a range of revisions.
extension RevertCommand {
    func revertGroup() async throws {
        let (range, manager) = try checkGroup()
        let isJSON = try global.wantsJSON()

        try await recovery.run(global, objects, origin, moment) { undeletion, _, progress in
            let registry = undeletion.registry
            var group = try await undeletion.planRevert(
                revisions: range, manager: manager, namespace: objects.namespace)
            let planned = Set(group.items(.planned).map(\.key))
            if !isJSON {
                progress.print(TerminalText.line("Source: \(group.source).") + "\n" + list(group.items, in: registry))
            }

            if recovery.yes { try await undeletion.execute(&group, settle: recovery.settle) }

            if isJSON {
                progress.print(json(group, in: registry))
            } else if planned.isEmpty {
                progress.print("\nThere is nothing to write.\n")
            } else if recovery.yes {
                let failed = group.items.filter { planned.contains($0.key) && $0.fate != .written }
                let count = group.items(.written).count
                progress.print("\nReverted \(counted(count, "object")).\n" + list(failed, in: registry))
            } else {
                progress.print("\nNothing was written. Add --yes to run this plan.\n")
            }
            if let problem = group.problem { throw CommandError.failure(problem) }
        }
    }

    private func checkGroup() throws(CommandError) -> (revisions: ClosedRange<Int64>, manager: String) {
        guard let revisions, let manager, !manager.isEmpty else {
            throw .badArguments("a group needs both --revisions and --manager, which `martletctl changes` prints")
        }

        let namesVersion = moment.toRevision != nil || moment.toTime != nil || ifRevision != nil
        guard words.isEmpty, objects.resource == nil, !namesVersion else {
            throw .badArguments(
                "--revisions implies the objects and their versions: leave out KIND NAME, --resource, --to-revision, "
                    + "--to-time and --if-revision")
        }

        let bounds = revisions.split(separator: "-", omittingEmptySubsequences: false).map { Int64($0) }
        guard bounds.count == 2, let first = bounds[0], let last = bounds[1], 0 < first, first <= last else {
            throw .badArguments("--revisions must be the first and the last revision, such as 120-145")
        }
        try moment.check(origin)
        return (first...last, manager)
    }

    /// Lists every object under the heading of its fate.
    private func list(_ items: [GroupRevert.Item], in registry: Registry) -> String {
        var text = ""
        for fate in GroupRevert.Fate.allCases {
            let chosen = items.filter { $0.fate == fate }
            guard !chosen.isEmpty else { continue }
            text += "\n\(Self.heading(of: fate)): \(counted(chosen.count, "object"))\n"

            for item in chosen {
                var lines = ["  " + registry.title(of: item.key)]
                if !item.reason.isEmpty { lines[0] += ": " + item.reason }
                if let command = item.command { lines.append("    To undo those edits too: " + command) }
                if fate == .planned { lines += (item.plan?.notes ?? []).map { "    " + $0 } }

                text += lines.map { TerminalText.line($0) + "\n" }.joined()
                if fate == .planned { text += difference(of: item, in: registry) }
            }
        }
        return text
    }

    private static func heading(of fate: GroupRevert.Fate) -> String {
        switch fate {
        case .planned, .written: "Gets its earlier content"
        case .unchanged: "Has its earlier content already"
        case .created: "Was created by these changes, and stays as it is"
        case .skipped: "Skipped"
        case .refused: "Refused"
        case .overwritten: "Written, but changed again at once. Stop the client that `martletctl changes` names"
        }
    }

    private func difference(of item: GroupRevert.Item, in registry: Registry) -> String {
        guard let plan = item.plan, let location = registry.location(of: item.key) else { return "" }
        return difference(plan, in: location.resource)
    }

    private func json(_ group: GroupRevert, in registry: Registry) -> String {
        func write(_ item: GroupRevert.Item, to json: inout JSONText) {
            json.field("key", item.key.description)
            json.field("state", item.fate.rawValue)
            json.field("reason", unlessEmpty: item.reason)
            json.field("command", unlessEmpty: item.command ?? "")
            json.field("diff", unlessEmpty: difference(of: item, in: registry))
            json.field("notes", unlessEmpty: item.plan?.notes ?? [])
            json.field("writtenRevision", unlessZero: item.writtenRevision ?? 0)
        }

        var json = JSONText()
        json.object { json in
            json.field("source", group.source.title)
            json.field("sourceRevision", group.source.revision)
            json.field("objects", array: { json in for item in group.items { json.object { write(item, to: &$0) } } })
        }
        return json.text + "\n"
    }
}
