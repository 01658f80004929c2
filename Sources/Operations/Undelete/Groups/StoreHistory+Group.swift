package import MartletPrimitives

/// An object of a group of changes, before and after them.
package struct ChangedObject {
    /// Nil if the group created the object.
    package var before: StoredObject?
    package var after: StoredObject
    fileprivate var firstRevision: Int64

    package var key: Bytes { after.key }
    package var isCreated: Bool { before == nil }
}

/// The objects that one manager changed in a range of revisions.
package struct ChangedObjects {
    /// In the order of their first change. There is at least one.
    package let objects: [ChangedObject]
    /// The state before the first of the revisions.
    package let state: SourceState
    /// The source's namespace `kube-system`, which identifies its cluster.
    let systemNamespace: StoredObject?
}

/// Keeps the objects of one manager's changes.
struct GroupCollector {
    let manager: String
    var systemNamespace: StoredObject?
    private var found: [Bytes: ChangedObject] = [:]
    private var namespaces: Set<String?> = []

    init(manager: String) { self.manager = manager }

    /// An encrypted object hides its manager. It counts if the manager changed another object in its namespace.
    var objects: [ChangedObject] {
        found.values.filter { namespaces.contains($0.after.location?.namespace) }
            .sorted { ($0.firstRevision, $0.key) < ($1.firstRevision, $1.key) }
    }

    mutating func add(_ change: ListedChange, by author: ChangeAuthor?, from old: StoredObject?, to new: StoredObject) {
        if author == .manager(manager) {
            namespaces.insert(change.location.namespace)
        } else {
            guard author == nil, change.isOpaque, change.fitsManagersGroup else { return }
        }

        var object = found[change.key] ?? ChangedObject(before: old, after: new, firstRevision: change.revision)
        if change.revision > object.after.revision { object.after = new }
        if change.revision < object.firstRevision {
            object.before = old
            object.firstRevision = change.revision
        }
        found[change.key] = object
    }
}

extension StoreHistory {
    /// The objects of a group that `changes` has listed. Throws unless the source has every one of the revisions.
    package func group(revisions: ClosedRange<Int64>, manager: String, namespace: String?) async throws
        -> ChangedObjects
    {
        var query = ChangeQuery()
        query.revisions = revisions
        query.namespace = namespace
        var empty = ChangeReader(query, in: registry)
        empty.collector = GroupCollector(manager: manager)

        let newest = try await newestRevision()
        let reader = try await source.at(revisions.upperBound).read(store, through: newest, reader: { _ in empty })
            .reader

        let span = "the revisions \(revisions.lowerBound) to \(revisions.upperBound)"
        let before = max(1, revisions.lowerBound - 1)
        let hasStart = reader.parts.contains { $0.contains(before) }
        let hasEnd = reader.parts.contains { $0.contains(revisions.upperBound) }
        guard hasStart, hasEnd, !reader.gaps.contains(where: { $0.overlaps(revisions) }) else {
            throw UndeleteError.failure(
                "\(source.title) lacks some of \(span). Name backups that have them with --from, or run "
                    + "`martletctl changes` again for a new command")
        }

        guard let objects = reader.collector?.objects, !objects.isEmpty else {
            throw UndeleteError.failure(
                "\(source.title) has no changes by \(manager) in \(span) that are reverted as a group. "
                    + "`martletctl changes` shows how to undo each change")
        }

        let state = SourceState(
            title: source.title, flags: source.flags, choice: SourceChoice(revision: before, reason: .named))
        return ChangedObjects(objects: objects, state: state, systemNamespace: reader.collector?.systemNamespace)
    }
}
