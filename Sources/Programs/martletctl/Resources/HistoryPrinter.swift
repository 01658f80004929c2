import MartletBackups
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Formats an object's history, and says which revisions it does not cover.
struct HistoryPrinter {
    let list: VersionList
    let isJSON: Bool
    let showsSecrets: Bool
    /// The backups or the snapshot that were read instead of the store; nil if the store was read.
    let source: String?
    /// True if backups were named to continue the store's history.
    let hasBackups: Bool
    /// The versions that are known to be older than this time are left out.
    let sinceSeconds: Int?

    /// The number of versions that are left out. After a version that is recent enough, no time is believed.
    private var earlyCount: Int {
        let old = list.versions.prefix { $0.seconds.map { isKnown(Int($0), toBeBefore: sinceSeconds) } ?? true }
        return old.lastIndex { $0.seconds != nil }.map { $0 + 1 } ?? 0
    }

    private var history: ObjectHistory { list.outline }
    private var newest: Int64 { history.known.last?.upperBound ?? 0 }

    private var advice: String {
        source == nil && !hasBackups ? " The store has compacted its history; --backups reads older versions." : ""
    }

    /// Throws if the history contains no version of the object.
    func refuseEmpty() throws {
        guard list.versions.isEmpty else { return }

        let problem = "\(history.key): no known revision has such an object. Check its name and namespace."
        throw CommandError.failure(([problem] + (try limits()).map(\.text)).joined(separator: "\n"))
    }

    /// - Parameter new: Nil for the newest known revision.
    func comparison(from old: Int64, to new: Int64?) throws -> String {
        let new = new ?? newest
        let difference: String
        do {
            difference = try history.difference(
                from: ResourceVersion(rawValue: old), to: ResourceVersion(rawValue: new), showsSecrets: showsSecrets)
        } catch {
            throw CommandError.failure("\(error).\(error.code == .expired ? advice : "")")
        }
        guard isJSON else { return difference }

        var json = JSONText()
        json.object { json in
            json.field("key", history.key)
            json.field("oldRevision", old)
            json.field("newRevision", new)
            json.field("diff", difference)
        }
        return json.text + "\n"
    }

    /// Prints one version at a time, because all changes together may not fit into memory.
    func printVersions(withChanges: Bool) throws {
        if isJSON { return try printJSON(withChanges: withChanges) }

        var limits = try limits()[...]
        if let early = list.versions.prefix(earlyCount).last {
            limits = limits.drop { $0.before <= early.revision }
            Output.write(text: "The versions up to revision \(early.revision) are older than --since.\n")
        }

        for version in list.versions.dropFirst(earlyCount) {
            while let limit = limits.first, limit.before <= version.revision {
                Output.write(text: limits.removeFirst().text + "\n")
            }

            Output.write(text: Self.heading(of: version) + "\n")
            guard withChanges, version.action != .deleted else { continue }
            let changes = try list.changes(of: version)
            Output.write(text: changes.isEmpty ? "  (no change of the content)\n" : changes)
        }
        Output.write(text: limits.map { $0.text + "\n" }.joined())
    }

    private static func heading(of version: ListedVersion) -> String {
        var text = "Revision \(version.revision): \(version.action.rawValue)"
        if let seconds = version.seconds { text += " at \(UTCTime.text(Int(seconds)))" }
        if let manager = version.manager { text += " by \(manager)" }
        return TerminalText.line(text)
    }

    /// A sentence for each range of unknown revisions, with the known revision that follows the range.
    private func limits() throws -> [(before: Int64, text: String)] {
        var limits: [(before: Int64, text: String)] = []
        if let start = history.known.first?.lowerBound, start > 1 {
            limits.append((start, "Changes before revision \(start) are unknown.\(advice)"))
        }

        for (earlier, later) in zip(history.known, history.known.dropFirst()) {
            let wasDeleted = try history.wasDeleted(between: earlier.upperBound, and: later.lowerBound)
            guard wasDeleted || later.lowerBound > earlier.upperBound + 1 else { continue }

            var text = "Changes between the revisions \(earlier.upperBound) and \(later.lowerBound) are unknown."
            if wasDeleted { text += " The object was deleted in that time." }
            limits.append((later.lowerBound, text))
        }

        if let source {
            let text = "Changes after revision \(newest) are not in \(source). "
            limits.append((.max, text + "With --backups instead of --from, the store is read too."))
        }
        return limits
    }

    private func printJSON(withChanges: Bool) throws {
        func writeRanges(to json: inout JSONText) {
            for range in history.known {
                json.object { json in
                    json.field("first", range.lowerBound)
                    json.field("last", range.upperBound)
                }
            }
        }

        var ranges = JSONText()
        ranges.array(writeRanges)
        Output.write(text: #"{"key":\#(JSONText.quoted(history.key)),"knownRevisions":\#(ranges.text),"versions":["#)

        var separator = ""
        for version in list.versions.dropFirst(earlyCount) {
            let changes: String? = if withChanges { try list.changes(of: version) } else { nil }
            var json = JSONText()
            json.object { json in
                json.field("revision", version.revision)
                json.field("action", version.action.rawValue)
                json.field("time", unlessEmpty: version.seconds.map { UTCTime.text(Int($0)) } ?? "")
                json.field("manager", unlessEmpty: version.manager ?? "")
                if let changes { json.field("diff", changes) }
            }
            Output.write(text: separator + json.text)
            separator = ","
        }
        Output.write(text: "]}\n")
    }
}
