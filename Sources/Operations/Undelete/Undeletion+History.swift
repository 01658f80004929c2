import MartletBackups
package import MartletPrimitives
package import RemoteStore

/// Reads old versions from backups or a snapshot, to show or to export them.
extension Undeletion {
    /// The versions of one key in the source.
    ///
    /// - Parameter oldest: Backups are read back to this revision.
    package func history(of key: String, since oldest: Int64) async throws -> [ObjectHistory.Part] {
        try await readVersions(of: key, since: oldest).parts
    }

    /// Adds the source's versions to the store's own. Throws if the source is visibly that of another store.
    package func extend(_ history: ObjectHistory, to oldest: Int64) async throws -> ObjectHistory {
        let reader = try await readVersions(of: history.key, since: oldest)

        var isForeign = reader.parts.contains { part in history.parts.contains(where: part.contradicts) }
        if let saved = reader.systemNamespace, let live = try? await target.read([saved.key])[saved.key] {
            isForeign = isForeign || !live.mayBe(saved)
        }
        guard !isForeign else {
            throw UndeleteError.failure(
                "they do not match this store. --history chooses another history, and --from shows them on their own")
        }
        return ObjectHistory(key: history.key, resource: history.resource, parts: history.parts + reader.parts)
    }

    /// Passes on all objects as they were at a revision of the source.
    package func forEachObject(at revision: Int64, _ body: (_ key: Bytes, _ value: Bytes) throws -> Void) async throws {
        // With a prefix scope, the search accepts the named revision as it is. A narrow prefix leaves it little to
        // read.
        let scope = UndeleteScope(registry.systemNamespaceKey, isPrefix: true, in: registry)
        var failure: (any Error)?
        let (_, state) = try await source.at(revision).read(
            target, through: revision, areas: [Bytes(utf8: registry.root)],
            reader: { ScopeReader(scope, limit: $0, live: [:]) }
        ) { record in
            guard failure == nil, let value = record.value else { return }
            do { try body(record.key, value) } catch { failure = error }
        }

        if let failure { throw failure }
        guard state != nil else { throw UndeleteError.failure("\(source.title) lacks revision \(revision)") }
    }

    private func readVersions(of key: String, since oldest: Int64) async throws -> VersionReader {
        if case .history = source.origin { preconditionFailure("the library reads the store's own history") }

        let reader = VersionReader(key: Bytes(utf8: key), registry: registry, oldest: oldest)
        return try await source.read(target, through: .max, reader: { _ in reader }).reader
    }
}

/// Collects the versions of one key.
private struct VersionReader: HistoryReader {
    let key: Bytes
    let registry: Registry
    let oldest: Int64
    var parts: [ObjectHistory.Part] = []
    /// The versions of the part that is being read.
    var versions: [ObjectVersion] = []
    /// The first revision of the last part.
    var reached = Int64.max
    /// The namespace whose UID identifies the source's Kubernetes cluster.
    var systemNamespace: StoredObject?

    var prefixes: [Bytes] {
        let both = [key, registry.systemNamespaceKey].sorted()
        return both[1].array.starts(with: both[0].array) ? [both[0]] : both
    }

    mutating func add(_ record: KeyRecord) {
        if record.key == registry.systemNamespaceKey, parts.isEmpty {
            systemNamespace = StoredObject(record, in: registry)
        }
        guard record.key == key else { return }

        versions.append(
            ObjectVersion(
                revision: record.revision, createRevision: record.createRevision, bytes: record.value?.array,
                seconds: record.seconds.map { Int64($0) }))
    }

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        parts.append(ObjectHistory.Part(versions, in: revisions))
        versions = []
        reached = revisions.lowerBound
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool { reached > oldest }
    func choice() -> SourceChoice? { nil }
    func failure(source: String, advice: String) -> UndeleteError? { nil }
}
