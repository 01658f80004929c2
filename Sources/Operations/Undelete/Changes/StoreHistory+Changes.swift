/// Chooses the source that a printed command reads. It prefers the backups, because the store compacts soon.
struct ChangeSources {
    let flags: String
    let hasStore: Bool
    /// The backups that continue the store, with their last revision and the oldest one of the store.
    var backups: (flags: String, end: Int64, storeStart: Int64)?

    /// The flags of a source that has these changes, and the state before them.
    func flags(for revisions: ClosedRange<Int64>) -> String {
        flags(from: revisions.lowerBound - 1, through: revisions.upperBound)
    }

    func command(undoing change: ListedChange) -> String? {
        change.command(flags: flags(from: change.undoRevision, through: change.undoRevision))
    }

    private func flags(from first: Int64, through last: Int64) -> String {
        guard let backups, last <= backups.end || first < backups.storeStart else { return flags }
        return backups.flags
    }
}

/// The changes that were found, and how much of the history was there to search.
package struct ChangeReport {
    package let query: ChangeQuery
    package let list: ChangeList
    /// The newest group comes first.
    package let groups: [ChangeGroup]
    /// False if no object has matched the query at any revision that was read.
    package let hasObjects: Bool
    /// The revisions whose states were read.
    package let revisions: ClosedRange<Int64>
    /// The revisions of which only the net changes are known, and those that restores have skipped.
    package let gaps: [ClosedRange<Int64>]
    /// The gaps that are no restores.
    package let losses: [ClosedRange<Int64>]
    /// False if the history that was read may begin after the time that was asked for.
    package let reachesBack: Bool
    private let sources: ChangeSources

    init(_ reader: ChangeReader, deletions: [Deletion], sources: ChangeSources) {
        query = reader.query
        list = reader.list
        groups = ChangeGrouping(reader, deletions: deletions, sources: sources).groups
        revisions = (reader.parts.last?.lowerBound ?? 1)...(reader.parts.first?.upperBound ?? 1)
        hasObjects = reader.hasObjects
        gaps = reader.gaps
        losses = reader.gaps.filter { gap in !reader.restores.contains { $0.gap == gap } }
        reachesBack = revisions.lowerBound <= max(1, reader.earlyRevision)
        self.sources = sources
    }

    /// The command that prints the plan to undo one change alone.
    package func command(undoing change: ListedChange) -> String? { sources.command(undoing: change) }
}

extension StoreHistory {
    /// Warns of the volumes that are about to be erased, if the source is the running store.
    package func warnOfVolumes() async throws {
        if source.isStore { _ = try await store.warnOfVolumes() }
    }

    /// The changes in the source. Only the store's own history needs a running store.
    package func changes(_ query: ChangeQuery) async throws -> ChangeReport {
        let newest = try await newestRevision()
        let reader = try await source.read(store, through: newest, reader: { _ in ChangeReader(query, in: registry) })
        return try await report(reader.reader, ChangeSources(flags: source.flags, hasStore: source.isStore))
    }

    /// The changes in backups, and those that the store has made since. Throws if they are visibly another store's.
    package func changes(_ query: ChangeQuery, continuing backups: UndeleteSource) async throws -> ChangeReport {
        let saved = try backups.lastSavedRevision()
        let newest = try await newestRevision()
        var recent = ChangeReader(query, in: registry)
        if let until = query.untilSeconds, let end = backups.times?.newest, until < end {
            recent.lateRevision = saved + 1
        }

        // The backups have the times, so the store supplies only what they lack.
        let prefixes = recent.prefixes
        let storeStart = try await store.oldestRevision(of: prefixes[0])
        let unsaved = min(newest, max(saved, storeStart))...newest
        try await store.forEachRecord(prefixes: prefixes, in: unsaved) { recent.add($0) }
        recent.endPart(unsaved, startSeconds: nil)

        let (reader, isForeign) = try await reading(backups).readSaved(recent)
        guard !isForeign else { throw UndeleteError.foreignBackups }

        let sources = ChangeSources(flags: source.flags, hasStore: true, backups: (backups.flags, saved, storeStart))
        return try await report(reader, sources)
    }

    private func report(_ reader: ChangeReader, _ sources: ChangeSources) async throws -> ChangeReport {
        var deletions = DeletionList(reader.deletions, live: reader.deletions.live ?? [:]).all
        if sources.hasStore { deletions = try await comparedWithStore(deletions) }
        return ChangeReport(reader, deletions: deletions, sources: sources)
    }
}
