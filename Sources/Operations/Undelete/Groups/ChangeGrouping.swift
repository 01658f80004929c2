import MartletPrimitives

/// Gives each listed change that is not routine to one group. It has no I/O.
struct ChangeGrouping {
    private enum Owner: Hashable {
        case deletion(Int)
        case run(ObjectIdentifier)
        /// The edits of one object, by the index of the newest.
        case edits(Int)
    }

    private let reader: ChangeReader
    private let changes: [ListedChange]
    private let deletions: [Deletion]
    private let sources: ChangeSources
    /// The runs that get an entry, the newest first.
    private var runs: [ChangeRun] = []

    /// - Parameter deletions: In the order of their beginnings.
    init(_ reader: ChangeReader, deletions: [Deletion], sources: ChangeSources) {
        self.reader = reader
        self.deletions = deletions
        self.sources = sources
        changes = reader.list.changes

        var seen: Set<ObjectIdentifier> = []
        runs = changes.compactMap(ownRun).filter { seen.insert(ObjectIdentifier($0)).inserted }
    }

    /// The newest group comes first.
    var groups: [ChangeGroup] {
        var groups = members().map { owner, indices in
            var group = group(of: owner, indices.map { changes[$0] })
            group.members = indices
            return group
        }

        for (gap, seconds) in reader.restores where (seconds ?? 0) <= (reader.query.untilSeconds ?? .max) {
            let summary = "the store was restored to revision \(gap.lowerBound - 1)"
            groups.append(
                ChangeGroup(kind: .restore, summary: summary, revisions: gap, seconds: seconds, objectCount: 0))
        }
        return groups.sorted { ($1.revision, $0.members.first ?? .max) < ($0.revision, $1.members.first ?? .max) }
    }

    private func members() -> [Owner: [Int]] {
        // What a Helm upgrade deleted comes back with its rollback, unless other objects were deleted with it.
        let deletionIndices = changes.map(deletionIndex)
        let independent = Set(zip(changes, deletionIndices).filter { !$0.0.isByHelm }.compactMap { $0.1 })

        var members: [Owner: [Int]] = [:]
        var laterEdits: [Bytes: Owner] = [:]
        for (index, change) in changes.enumerated() where change.routine == nil {
            let later = laterEdits.removeValue(forKey: change.key)
            var owner = Owner.edits(index)

            if let deletion = deletionIndices[index], independent.contains(deletion) {
                owner = .deletion(deletion)
            } else if let run = ownRun(of: change) ?? enclosingRun(of: change) {
                owner = .run(ObjectIdentifier(run))
            } else if change.action == .modified, !change.wasTerminating {
                owner = later ?? owner
                laterEdits[change.key] = owner
            }
            members[owner, default: []].append(index)
        }
        return members
    }

    private func group(of owner: Owner, _ own: [ListedChange]) -> ChangeGroup {
        if case .deletion(let index) = owner { return ChangeGroup(deletions[index], changes: own, sources: sources) }
        guard let run = runs.first(where: { owner == .run(ObjectIdentifier($0)) }) else {
            return ChangeGroup(edits: own, sources: sources)
        }
        return ChangeGroup(run, changes: own, reader, sources: sources)
    }

    private func deletionIndex(of change: ListedChange) -> Int? {
        guard change.isDeletion, change.routine == nil else { return nil }
        let id = ObjectLifetime.ID(key: change.key, createRevision: change.createRevision)
        return deletions.lastIndex { $0.number <= change.revision && $0.members.contains(id) }
    }

    private func ownRun(of change: ListedChange) -> ChangeRun? {
        guard let run = change.run?.whole else { return nil }
        guard case .manager = run.author else { return run }

        // The revert of a group cannot be limited to a kind, so it would do more than such a list shows.
        guard run.keys.count > 1, reader.query.resource == nil else { return nil }
        return run
    }

    /// An encrypted object hides its manager. It joins a run that went on around it in its namespace.
    private func enclosingRun(of change: ListedChange) -> ChangeRun? {
        guard change.isOpaque, change.fitsManagersGroup else { return nil }
        return runs.first { run in
            (run.first.revision...run.last.revision).contains(change.revision)
                && run.namespaces.contains(change.location.namespace)
        }
    }
}

extension ListedChange {
    fileprivate var isByHelm: Bool { if case .helm = run?.author { true } else { false } }
}
