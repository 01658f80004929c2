package import MartletPrimitives
import RemoteStore

/// One write or deletion of an object.
package struct ListedChange {
    package enum Action: String {
        case created
        case modified
        /// The deletion was requested, and waits for finalizers or for a grace period.
        case terminating
        case deleted
    }

    /// The reasons for which a change is hidden by default.
    package enum Routine: String, CaseIterable {
        case leases
        case events
        case status
        case derived
    }

    private static let fieldsMax = 4
    /// The memory that a string takes beside its text.
    private static let stringBytes = 48

    package let key: Bytes
    package let location: ObjectLocation
    package let revision: Int64
    /// The revision that created the object, also for its deletion.
    let createRevision: Int64
    package var action: Action
    package var seconds: Int?
    package var manager: String?
    /// The changed fields of a modification.
    package var fields: [String] = []
    /// The number of further changed fields, whose names would take too much memory.
    package var omittedFieldCount = 0
    /// The reason why the fields cannot be named; nil if they can.
    package var unreadable: String?
    package var routine: Routine?
    /// True if this is the net result of a gap in the source. A deletion then has the revision of the gap's end.
    package var isInGap = false
    /// The number of earlier changes of the object by the same manager that are not listed.
    package var earlierCount = 0
    /// The number of modifications among those, and the revision before the first of them.
    var earlierEdits: (count: Int, undoRevision: Int64) = (0, .max)
    /// The revision for the `--to-revision` of the command that undoes the change.
    package var undoRevision: Int64
    /// The values before and after the change. They are kept only if the differences were asked for.
    var old: Bytes?
    var new: Bytes?
    /// True if the version before the change was being deleted, so that no revert can go back to it.
    var wasTerminating = false
    /// True if the written value is encrypted or in an unknown format, and so hides its manager.
    var isOpaque = false
    /// The changes that the same command probably made.
    var run: ChangeRun?

    /// The object, as in `deployment shop/web`.
    package var title: String { location.title }

    /// The hunks of a unified diff. The values of Secrets are always masked.
    package var difference: String {
        VersionDiff(resource: location.resource, showsSecrets: false).hunks(from: old?.array, to: new?.array)
    }

    /// What happened, as in `deployment shop/web modified by helm: spec.replicas`.
    package var summary: String {
        var text = "\(title) \(action.rawValue)"
        if let manager { text += " by \(manager)" }
        return text + Self.details(of: [self])
    }

    var isDeletion: Bool { action == .deleted || action == .terminating }
    /// True for a change that the revert of a group can undo or list.
    var fitsManagersGroup: Bool { !isDeletion && !isInGap && !wasTerminating }
    var moment: Moment { Moment(revision: revision, seconds: seconds) }

    var sizeBytes: Int {
        (old?.count ?? 0) + (new?.count ?? 0) + fields.reduce(0) { $0 + $1.utf8.count + Self.stringBytes }
    }

    /// The command that prints the plan to undo the change; nil if there is none.
    ///
    /// - Parameter flags: The flags that name the source.
    func command(flags: String) -> String? {
        guard routine == nil,
            let object = objectWords(kind: location.kindName, name: location.name, namespace: location.namespace)
        else { return nil }

        let words = "\(object) --to-revision \(undoRevision)\(flags)"
        switch action {
        case .modified where !wasTerminating: return "martletctl revert " + words
        case .deleted: return "martletctl undelete " + words
        case .created, .modified, .terminating: return nil
        }
    }

    /// Counts an earlier change of the same key, which is then not listed.
    mutating func absorb(_ earlier: ListedChange) {
        earlierCount += 1 + earlier.earlierCount
        guard earlier.action == .modified, earlier.createRevision == createRevision else { return }

        earlierEdits.count += 1 + earlier.earlierEdits.count
        earlierEdits.undoRevision = min(
            earlierEdits.undoRevision, earlier.undoRevision, earlier.earlierEdits.undoRevision)
    }

    /// A colon and the first fields that some changes of one object touched; empty if there is nothing to say.
    static func details(of changes: [ListedChange]) -> String {
        if let reason = changes[0].unreadable { return ": it is \(reason)" }
        if changes[0].routine == .status { return ": only the status" }

        // Labels and annotations come last, including those of a template, because a new chart changes many of them.
        let ranked = Set(changes.flatMap(\.fields)).map { field in
            if field.hasPrefix("metadata.") { return (rank: 2, field: field) }
            if field.contains(".metadata.") { return (rank: 1, field: field) }
            return (rank: 0, field: field)
        }
        guard !ranked.isEmpty else { return "" }

        let count = ranked.count + (changes.map(\.omittedFieldCount).max() ?? 0)
        return ": " + listed(ranked.sorted { $0 < $1 }.prefix(fieldsMax).map(\.field), of: count)
    }
}

/// The first items of a list, and the number of the others: `a, b and 3 more`.
package func listed(_ first: [String], of count: Int) -> String {
    let named = first.joined(separator: ", ")
    guard count > first.count else { return named }
    return "\(named) and \(count - first.count) more"
}
