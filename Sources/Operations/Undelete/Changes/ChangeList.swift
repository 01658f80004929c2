import MartletPrimitives
package import RemoteStore

/// Chooses the changes to list.
package struct ChangeQuery {
    /// The earliest time of a change; nil for any.
    package var sinceSeconds: Int?
    /// The latest time of a change; nil for any.
    package var untilSeconds: Int?
    package var resource: Resource?
    package var namespace: String?
    package var names: [String] = []
    /// True to list routine and repeated changes too.
    package var includesRoutine = false
    package var keepsValues = false
    package var changesMax = 1000
    /// Only the changes with these revisions are wanted.
    var revisions: ClosedRange<Int64> = 1...Int64.max

    package init() {}

    /// A namespace counts as a part of itself.
    func includes(_ location: ObjectLocation) -> Bool {
        guard resource == nil || resource?.path == location.resource.path else { return false }
        guard names.isEmpty || names.contains(location.name) else { return false }
        guard let namespace, resource?.isNamespaced != false else { return true }
        return location.namespace == namespace || location.isNamespace && location.name == namespace
    }
}

/// The newest changes that a query asks for, and the numbers of the others. Its size is bounded.
package struct ChangeList {
    private struct Series: Hashable {
        let key: Bytes
        let manager: String?
    }

    /// A controller in a loop gets only this many lines, so that it cannot bury the other changes.
    private static let repeatsMax = 3
    private static let sizeBytesMax = 16 << 20

    /// After `trim`, the newest change comes first.
    package private(set) var changes: [ListedChange] = []
    package private(set) var hiddenCounts: [ListedChange.Routine: Int] = [:]
    /// The number of older changes for which the list had no room.
    package private(set) var cutCount = 0

    private let query: ChangeQuery
    private var sizeBytes = 0
    /// The newest revision that was cut. No older change is listed, so the list has no holes.
    private var cutRevision: Int64 = 0

    init(_ query: ChangeQuery) { self.query = query }

    mutating func hide(_ routine: ListedChange.Routine) { hiddenCounts[routine, default: 0] += 1 }

    mutating func add(_ change: ListedChange) {
        if let routine = change.routine, !query.includesRoutine { return hide(routine) }

        changes.append(change)
        sizeBytes += change.sizeBytes
        if changes.count / 2 > query.changesMax || sizeBytes / 2 > Self.sizeBytesMax { trim() }
    }

    /// Removes the changes without a time up to a revision.
    mutating func removeUndated(through revision: Int64) {
        changes.removeAll { $0.seconds == nil && $0.revision <= revision }
    }

    mutating func trim() {
        let sorted = changes.sorted { ($1.revision, $0.key) < ($0.revision, $1.key) }
        var listed: [Series: [Int]] = [:]
        changes = []
        sizeBytes = 0

        for change in sorted {
            let series = Series(key: change.key, manager: change.manager)
            let isFull = changes.count >= query.changesMax || sizeBytes > Self.sizeBytesMax

            if !query.includesRoutine, let indices = listed[series], indices.count == Self.repeatsMax {
                changes[indices[indices.count - 1]].absorb(change)
            } else if isFull || change.revision < cutRevision {
                cutCount += 1 + change.earlierCount
                cutRevision = max(cutRevision, change.revision)
            } else {
                listed[series, default: []].append(changes.count)
                changes.append(change)
                sizeBytes += change.sizeBytes
            }
        }
    }
}
