import FoundationEssentials
package import RemoteStore

/// A table in kubectl's form: cells aligned to the left with three blanks between columns.
package struct ObjectTable {
    /// A longer cell does not widen its column, or one long name would pad every row.
    private static let columnWidthMax = 512

    private var rows: [[String]]

    package init(_ headings: [String]) { rows = [headings] }

    package mutating func append(_ cells: [String]) { rows.append(cells.map(TerminalText.line)) }

    package func render() -> String {
        var widths = [Int](repeating: 0, count: rows[0].count)
        for row in rows {
            Self.widen(&widths, for: row)
        }

        return rows.map { Self.line($0, widths) }.joined()
    }

    /// Increases the widths of the columns so that the cells of one row fit.
    package static func widen(_ widths: inout [Int], for cells: [String]) {
        for (column, cell) in cells.enumerated() where cell.count <= columnWidthMax {
            widths[column] = max(widths[column], cell.count)
        }
    }

    /// Formats one row, padding the cells to `widths`. The last cell is not padded.
    package static func line(_ cells: [String], _ widths: [Int]) -> String {
        var line = ""
        for (column, cell) in cells.enumerated() {
            line += cell
            if column < cells.count - 1 {
                line += String(repeating: " ", count: max(0, widths[column] - cell.count) + 3)
            }
        }
        return line + "\n"
    }
}

/// The table row of an object, for all encodings.
package struct ObjectRow: Sendable {
    let namespace: String?
    let name: String
    let kind: String
    let encoding: String
    let bytes: Int
    let revision: Int64
    let labels: [String: String]
    let creationSeconds: Int64?
    let encryption: Encryption?

    /// An encrypted value cannot be decoded, so the name, namespace and kind of such an object come from its key.
    package init(_ object: OpaqueObject, of resource: Resource) {
        let header = object.header
        encryption = Encryption(object.bytes)
        namespace = object.identity.namespace
        name = object.identity.name
        kind = header?.kind ?? resource.builtInKind ?? "?"
        encoding = encryption.map { "encrypted:\($0.provider):\($0.keyName)" } ?? header?.encoding.rawValue ?? "unknown"
        bytes = object.bytes.count
        revision = object.identity.resourceVersion?.rawValue ?? 0
        labels = header?.labels ?? [:]
        creationSeconds = header?.creationSeconds
    }

    package static func headings(isWide: Bool, hasNamespace: Bool) -> [String] {
        (hasNamespace ? ["NAMESPACE"] : []) + ["NAME", "KIND", "AGE"]
            + (isWide ? ["SIZE", "REVISION", "ENCODING", "LABELS"] : [])
    }

    package func cells(isWide: Bool, hasNamespace: Bool, now: Int64) -> [String] {
        let hidden = encryption.map { "<encrypted:\($0.provider)>" }
        let age = hidden ?? Self.age(since: creationSeconds, now: now)
        let pairs = labels.sortedMembers.map { "\($0.name)=\($0.value)" }
        let shownLabels = hidden ?? (pairs.isEmpty ? "<none>" : pairs.joined(separator: ","))
        return (hasNamespace ? [namespace ?? ""] : []) + [name, kind, age]
            + (isWide ? ["\(bytes)", "\(revision)", encoding, shownLabels] : [])
    }

    package static func age(since seconds: Int64?, now: Int64) -> String {
        guard let seconds, !now.subtractingReportingOverflow(seconds).overflow else { return "<unknown>" }
        return age(max(0, now - seconds))
    }

    /// Formats a duration in seconds with one or two units, as kubectl does.
    package static func age(_ seconds: Int64) -> String {
        let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400)
        if seconds < 120 { return "\(seconds)s" }
        if minutes < 10 { return seconds % 60 == 0 ? "\(minutes)m" : "\(minutes)m\(seconds % 60)s" }
        if hours < 3 { return "\(minutes)m" }
        if hours < 8 { return minutes % 60 == 0 ? "\(hours)h" : "\(hours)h\(minutes % 60)m" }
        if days < 2 { return "\(hours)h" }
        if days < 8 { return hours % 24 == 0 ? "\(days)d" : "\(days)d\(hours % 24)h" }
        return days < 730 ? "\(days)d" : "\(days / 365)y"
    }

    package static func nowSeconds() -> Int64 { Int64(Date().timeIntervalSince1970) }
}

extension Resource {
    /// The kind of a built-in resource's objects.
    package var builtInKind: String? { KubernetesKinds.kind(group: group, plural: name)?.kind }
}
