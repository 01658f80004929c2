import MartletBackups
import MartletPrimitives
package import RemoteStore

/// Reads old versions from backups or a snapshot.
extension Undeletion {
    /// The versions of one key in the source.
    ///
    /// - Parameters:
    ///   - oldest: Backups are read back to this revision.
    ///   - seconds: They are read no further back than this time.
    package func history(of key: String, since oldest: Int64, seconds: Int?) async throws -> [ObjectHistory.Part] {
        try await readVersions(of: key, since: oldest, seconds: seconds).parts
    }

    /// Adds the source's versions to the store's own. Throws if the source is visibly that of another store.
    package func extend(_ history: ObjectHistory, to oldest: Int64, seconds: Int?) async throws -> ObjectHistory {
        let reader = try await readVersions(of: history.key, since: oldest, seconds: seconds)

        var isForeign = reader.parts.contains { part in history.parts.contains(where: part.contradicts) }
        if let saved = reader.systemNamespace, let live = try? await target.read([saved.key])[saved.key] {
            isForeign = isForeign || !live.mayBe(saved)
        }
        guard !isForeign else { throw UndeleteError.foreignBackups }
        return ObjectHistory(key: history.key, resource: history.resource, parts: history.parts + reader.parts)
    }

    private func readVersions(of key: String, since oldest: Int64, seconds: Int?) async throws -> VersionReader {
        if case .history = source.origin { preconditionFailure("the library reads the store's own history") }

        let reader = VersionReader(key: Bytes(utf8: key), registry: registry, oldest: oldest, sinceSeconds: seconds)
        return try await source.read(target, through: .max, reader: { _ in reader }).reader
    }
}

/// Collects the versions of one key.
private struct VersionReader: HistoryReader {
    let key: Bytes
    let registry: Registry
    let oldest: Int64
    let sinceSeconds: Int?
    var parts: [ObjectHistory.Part] = []
    /// The versions of the part that is being read.
    var versions: [ObjectVersion] = []
    /// The revision before which versions of that part were dropped, because they are older than `sinceSeconds`.
    var start: Int64 = 0
    /// The first revision of the last part.
    var reached = Int64.max
    /// The namespace whose UID identifies the source's Kubernetes cluster.
    var systemNamespace: StoredObject?

    var needsGapsNamed: Bool { true }

    var prefixes: [Bytes] {
        let both = [key, registry.systemNamespaceKey].sorted()
        return both[1].array.starts(with: both[0].array) ? [both[0]] : both
    }

    mutating func add(_ record: KeyRecord) {
        if record.key == registry.systemNamespaceKey, parts.isEmpty {
            systemNamespace = StoredObject(record, in: registry)
        }
        guard record.key == key else { return }

        if record.seconds.map(isEarly) == true, versions.allSatisfy({ $0.seconds.map { isEarly(Int($0)) } ?? true }) {
            versions = []
            start = record.revision
        }
        versions.append(
            ObjectVersion(
                revision: record.revision, createRevision: record.createRevision, bytes: record.value?.array,
                seconds: record.seconds.map { Int64($0) }))
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        parts.append(ObjectHistory.Part(versions, in: max(start, revisions.lowerBound)...revisions.upperBound))
        start = 0
        versions = []
        reached = revisions.lowerBound
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool { reached > oldest && !isEarly(seconds) }
    func choice() -> SourceChoice? { nil }
    func failure(source: String, advice: String) -> UndeleteError? { nil }

    private func isEarly(_ seconds: Int) -> Bool { isKnown(seconds, toBeBefore: sinceSeconds) }
}
