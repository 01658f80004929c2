import MartletBackups
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Formats an object's history, and says which revisions it does not cover.
struct HistoryPrinter {
    let history: ObjectHistory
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
        let old = history.versions.prefix { $0.seconds.map { isKnown(Int($0), toBeBefore: sinceSeconds) } ?? true }
        return old.lastIndex { $0.seconds != nil }.map { $0 + 1 } ?? 0
    }

    private var newest: Int64 { history.known.last?.upperBound ?? 0 }

    private var advice: String {
        source == nil && !hasBackups ? " The store has compacted its history; --backups reads older versions." : ""
    }

    /// Throws if the history contains no version of the object.
    func refuseEmpty() throws {
        guard history.versions.isEmpty else { return }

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

    func versions(withChanges: Bool) throws -> String {
        if isJSON { return json(withChanges: withChanges) }

        var limits = try limits()[...]
        var text = ""
        if let early = history.versions.prefix(earlyCount).last {
            limits = limits.drop { $0.before <= early.resourceVersion.rawValue }
            text = "The versions up to revision \(early.resourceVersion) are older than --since.\n"
        }

        for (index, version) in history.versions.enumerated().dropFirst(earlyCount) {
            while let limit = limits.first, limit.before <= version.resourceVersion.rawValue {
                text += limits.removeFirst().text + "\n"
            }

            text += Self.heading(of: version) + "\n"
            guard withChanges, version.action != .deleted else { continue }
            let changes = history.changes(at: index, showsSecrets: showsSecrets)
            text += changes.isEmpty ? "  (no change of the content)\n" : changes
        }
        return text + limits.map { $0.text + "\n" }.joined()
    }

    private static func heading(of version: ObjectVersion) -> String {
        var text = "Revision \(version.resourceVersion): \(version.action.rawValue)"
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

    private func json(withChanges: Bool) -> String {
        func writeRanges(to json: inout JSONText) {
            for range in history.known {
                json.object { json in
                    json.field("first", range.lowerBound)
                    json.field("last", range.upperBound)
                }
            }
        }

        func writeVersions(to json: inout JSONText) {
            for (index, version) in history.versions.enumerated().dropFirst(earlyCount) {
                json.object { json in
                    json.field("revision", version.resourceVersion.rawValue)
                    json.field("action", version.action.rawValue)
                    json.field("time", unlessEmpty: version.seconds.map { UTCTime.text(Int($0)) } ?? "")
                    json.field("manager", unlessEmpty: version.manager ?? "")
                    if withChanges { json.field("diff", history.changes(at: index, showsSecrets: showsSecrets)) }
                }
            }
        }

        var json = JSONText()
        json.object { json in
            json.field("key", history.key)
            json.field("knownRevisions", array: writeRanges)
            json.field("versions", array: writeVersions)
        }
        return json.text + "\n"
    }
}
