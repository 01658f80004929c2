import MartletBackups
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Formats a plan and its result. The text names a few objects of each resource, and the JSON contains all keys.
extension UndeleteReport {
    var planText: String {
        var lines = [origin, "Source: \(source.description)."]
        let written = comingBack
        if !written.isEmpty {
            let transactions = counted(self.transactions.count, "transaction")
            lines +=
                ["", "Comes back: \(counted(written.count, "key")), in \(transactions)"] + rows(written)
        }

        if !calledOff.isEmpty {
            lines += ["", "The deletion is called off, and pods keep running: \(counted(calledOff.count, "key"))"]
            lines += rows(calledOff)
        }

        if case let existing = existing.filter({ !calledOff.contains($0) }), !existing.isEmpty {
            lines += ["", "Exists, and stays as it is: \(counted(existing.count, "key"))"] + rows(existing)
        }
        if case let replaced = replaced, !replaced.isEmpty {
            lines += [
                "", "Replaced by another object of the same name, which stays: \(counted(replaced.count, "key"))",
            ]
            lines += rows(replaced)
        }

        if !leftOut.isEmpty { lines += ["", "Left out:"] }
        for (reason, keys) in leftOut {
            lines += ["  " + reason] + rows(keys).map { "  " + $0 }
        }

        if let rest {
            lines +=
                ["", "Deleted with it, and not in this plan: \(counted(rest.keys.count, "key"))"] + rows(rest.keys)
            if let command = rest.command { lines.append("  This brings back all of it: \(command)") }
        }
        if !neighbours.isEmpty {
            lines += ["", "Deleted at about the same time, and not in this plan:"]
            lines += DeletedCommand.lines(neighbours, flags: source.flags).map { "  " + $0 }
        }

        if case let notes = notes, !notes.isEmpty { lines += ["", "Note:"] + notes.map { "  " + $0 } }
        return lines.map { TerminalText.line($0) + "\n" }.joined()
    }

    var resultText: String {
        guard let writes else {
            if problem != nil { return "" }
            return !hasWork
                ? "\nThere is nothing to write.\n" : "\nNothing was written. Add --yes to run this plan.\n"
        }

        var lines = ["", "Wrote \(counted(writes.saved.count + writes.written.count, "key"))."]
        if !writes.dropped.isEmpty {
            lines += ["Not written, because another client wrote first: \(counted(writes.dropped.count, "key"))"]
            lines += rows(writes.dropped)
        }
        if !writes.attached.isEmpty {
            lines.append("Gave \(counted(writes.attached.count, "object")) their owner references.")
        }
        if !writes.tidied.isEmpty {
            lines += ["Removed by their controllers, as is usual: \(counted(writes.tidied.count, "key"))"]
            lines += rows(writes.tidied)
        }

        if writes.removed.isEmpty {
            lines.append("Read them again: none has been removed.")
        } else if !writes.lost.isEmpty {
            lines += ["Removed again by a controller: \(counted(writes.lost.count, "key"))"] + rows(writes.lost)
        }
        return lines.map { TerminalText.line($0) + "\n" }.joined()
    }

    var json: String {
        var json = JSONText()
        func list(_ name: String, _ keys: [Bytes], in json: inout JSONText) {
            json.field(name, array: { json in for key in keys { json.value(key.description) } })
        }

        json.object { json in
            json.field("source", source.title)
            json.field("sourceRevision", source.revision)
            if let seconds = deletionSeconds { json.field("deletionTime", UTCTime.text(seconds)) }
            json.field(
                "transactions",
                array: { json in
                    for keys in transactions {
                        json.array { json in for key in keys { json.value(key.description) } }
                    }
                })
            list("existing", (existing + replaced).sorted(), in: &json)
            list("replaced", replaced, in: &json)
            list("calledOff", calledOff, in: &json)
            json.field(
                "leftOut",
                array: { json in
                    for (reason, keys) in leftOut {
                        json.object { json in
                            json.field("reason", reason)
                            list("keys", keys, in: &json)
                        }
                    }
                })
            list("wentWithIt", rest?.keys ?? [], in: &json)
            json.field("deletedNearIt", array: { DeletedCommand.write(neighbours, flags: source.flags, to: &$0) })
            json.field("notes", unlessEmpty: notes)
            list("written", writes.map { $0.saved + $0.written.map(\.key) } ?? [], in: &json)
            list("dropped", writes?.dropped ?? [], in: &json)
            list("removed", writes?.removed ?? [], in: &json)
            list("removedAsUsual", writes?.tidied ?? [], in: &json)
        }
        return json.text + "\n"
    }

    /// A line for each resource, with the number of its objects and the first of their names.
    private func rows(_ keys: [Bytes]) -> [String] {
        var groups: [String: [String]] = [:]
        for key in keys {
            let location = registry.location(of: key)
            let name = location.map { $0.namespace == scope.namespace ? $0.name : $0.fullName }
            groups[location?.resource.fullName ?? "keys", default: []].append(name ?? key.description)
        }

        let width = groups.map { $0.key.count + String($0.value.count).count }.max() ?? 0
        return groups.sorted { $0.key < $1.key }.map { resource, names in
            let gap = String(repeating: " ", count: 2 + width - resource.count - String(names.count).count)
            return "  \(resource)\(gap)\(names.count)  \(Self.names(names))"
        }
    }
}
