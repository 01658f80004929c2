import MartletBackups
package import MartletPrimitives
package import RemoteStore

/// Reads the objects of one moment. For backups and snapshots, that needs no running store.
extension StoreHistory {
    /// Passes on the keys with a prefix, as they were at the source's moment or else at its end. Returns that revision.
    @discardableResult
    package func forEachKey(
        withPrefix prefix: String, _ body: (_ key: Bytes, _ value: Bytes, _ revision: Int64) throws -> Void
    ) async throws -> Int64 {
        var failure: (any Error)?
        let revision = try await forEachRecord(withPrefix: prefix) { record in
            guard failure == nil, let value = record.value else { return }
            do {
                try body(record.key, value, record.revision)
            } catch {
                failure = error
            }
        }

        if let failure { throw failure }
        return revision
    }

    /// Finds a kind by the definitions in the source, or else by its objects there.
    package func savedResource(named word: String) async throws -> Resource? {
        var resolver = KindResolver(resource: nil)
        var paths: Set<String> = []
        var undefined: Resource?

        try await forEachKey(withPrefix: registry.root) { key, value, _ in
            guard let location = registry.location(of: key) else { return }
            if location.isDefinition, let definition = try? DecodedObject(value.array) {
                resolver.learn(from: [definition.object])
            }

            guard undefined == nil, paths.insert(location.resource.path).inserted else { return }
            let names = [location.resource.name, ObjectHeader(value.array)?.kind.lowercased()].compactMap { $0 }
            if KubernetesKinds.matches(word, names: names, location.resource.group) { undefined = location.resource }
        }
        return resolver.knownKind(named: word)?.resource ?? undefined
    }

    /// Finds a kind that the store does not define, by its definition or its objects in the source.
    ///
    /// - Parameters:
    ///   - guess: The resource that the user's word spells out, if it does.
    ///   - match: Returns the resource of a definition, if that is the wanted one.
    ///   - asksStore: False to read only backups or a snapshot.
    package func resource(
        guess: Resource?, asksStore: Bool, match: @escaping (_ definition: [UInt8]) -> Resource?
    ) async throws -> Resource? {
        var reader = KindReader(registry: registry, guess: guess, match: match)
        var revision = Int64.max
        if asksStore {
            revision = try await store.forEachKey(withPrefix: reader.prefixes[reader.prefixes.count - 1], at: 0) {
                reader.add($0)
                return false
            }
        }
        if let found = reader.found { return found }

        return try await source.read(store, through: revision, reader: { _ in reader }).reader.found
    }

    /// Throws if Kubernetes' objects are under another prefix. Callers ask this when they have found nothing.
    package func refuseOtherPrefix(_ objects: ObjectStore) async throws {
        guard !isPrefixGiven else { return }
        guard source.isStore else { return try await refuseOtherSavedPrefix() }
        if let advice = await objects.prefixAdvice() { throw UndeleteError.failure(advice) }
    }

    func refuseOtherSavedPrefix() async throws {
        var search = PrefixSearch(root: registry.root)
        _ = try? await forEachRecord(withPrefix: "/") { search.add($0.key.array) }
        if let advice = search.advice { throw UndeleteError.failure(advice) }
    }

    func forEachRecord(withPrefix prefix: String, _ body: (KeyRecord) -> Void) async throws -> Int64 {
        let (_, state) = try await source.read(
            store, through: try await newestRevision(), areas: [Bytes(utf8: prefix)],
            reader: { MomentReader(prefixes: [registry.systemNamespaceKey], limit: $0) }, body)

        guard let state else { throw UndeleteError.failure("\(source.title) lacks that moment") }
        return state.revision
    }
}

/// Chooses the named revision, or else the newest. It needs no keys, so it asks for a narrow prefix.
private struct MomentReader: HistoryReader {
    let prefixes: [Bytes]
    let limit: Int64?
    var newest: Int64?

    func add(_ record: KeyRecord) {}

    mutating func endPart(_ revisions: ClosedRange<Int64>, startSeconds: Int?) {
        newest = max(newest ?? 0, revisions.upperBound)
    }

    func needsOlderPart(isAdjacent: Bool, before seconds: Int) -> Bool { choice() == nil }

    func choice() -> SourceChoice? {
        guard let newest, newest == (limit ?? newest) else { return nil }
        return SourceChoice(revision: newest, reason: .named)
    }

    func failure(source: String, advice: String) -> UndeleteError? {
        guard let limit else { return .failure("\(source) has no state that can be read. \(advice)") }
        guard let newest else { return .failure("\(source) does not reach back to revision \(limit). \(advice)") }
        return .failure("\(source) lacks revision \(limit); the last one before it is \(newest)")
    }
}
