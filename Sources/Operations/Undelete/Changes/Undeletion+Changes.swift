import MartletPrimitives

/// The changes that were found, and how much of the history was there to search.
package struct ChangeReport {
    package let list: ChangeList
    package let sinceSeconds: Int?
    /// False if no object has matched the query at any revision that was read.
    package let hasObjects: Bool
    /// The revisions whose states were read.
    package let revisions: ClosedRange<Int64>
    /// The revisions of which only the net changes are known.
    package let gaps: [ClosedRange<Int64>]
    /// False if the history that was read may begin after the time that was asked for.
    package let reachesBack: Bool
    /// The flags that name each source, with its last revision. The older source comes first.
    fileprivate let sources: [(flags: String, end: Int64)]

    fileprivate init(_ reader: ChangeReader, sources: [(flags: String, end: Int64)]) {
        list = reader.list
        sinceSeconds = reader.query.sinceSeconds
        revisions = (reader.parts.last?.lowerBound ?? 1)...(reader.parts.first?.upperBound ?? 1)
        hasObjects = reader.hasObjects
        gaps = reader.gaps
        reachesBack = revisions.lowerBound <= max(1, reader.earlyRevision)
        self.sources = sources
    }

    /// The command that prints the plan to undo a change. It prefers the backups, because the store compacts soon.
    package func command(undoing change: ListedChange) -> String? {
        change.command(flags: sources.first { change.undoRevision <= $0.end }?.flags ?? "")
    }
}

extension Undeletion {
    /// The changes in the source. Only the store's own history needs a running store.
    package func changes(_ query: ChangeQuery) async throws -> ChangeReport {
        let newest = try await newestRevision()
        let reader = try await source.read(target, through: newest, reader: { _ in ChangeReader(query, in: registry) })
        return ChangeReport(reader.reader, sources: [(source.flags, .max)])
    }

    /// The changes in backups, and those that the store has made since. Throws if they are visibly another store's.
    package func changes(_ query: ChangeQuery, continuing backups: UndeleteSource) async throws -> ChangeReport {
        let saved = try backups.lastSavedRevision()
        let newest = try await newestRevision()
        guard saved <= newest else { throw UndeleteError.foreignBackups }

        // The backups have the times, so the store supplies only what they lack.
        var recent = ChangeReader(query, in: registry)
        let prefixes = recent.prefixes
        let oldest = min(newest, max(saved, try await target.oldestRevision(of: prefixes[0])))
        try await target.forEachRecord(prefixes: prefixes, in: oldest...newest) { recent.add($0) }
        recent.endPart(oldest...newest, startSeconds: nil)

        let reader = try await backups.read(target, through: newest, reader: { _ in recent }).reader
        guard reader.clusterUIDs.count <= 1 else { throw UndeleteError.foreignBackups }
        return ChangeReport(reader, sources: [(backups.flags, max(saved, oldest - 1)), (source.flags, .max)])
    }
}
