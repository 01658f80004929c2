import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Finds the kind that a user names, in the store or in its past.
struct KindLookup {
    /// The value of `--resource`.
    let resource: String?
    let store: ObjectStore
    let history: StoreHistory

    /// The resource and the key of the one object that the words name.
    ///
    /// - Parameter onlyReads: See `resolveForReading`.
    func object(named words: [String], namespace: String?, onlyReads: Bool = false) async throws -> (
        resource: Resource, key: String
    ) {
        let (kind, names) = try ObjectWords.parse(words, resource: resource)
        guard names.count == 1 else { throw CommandError.badArguments("name one object: KIND NAME") }

        let found = if onlyReads { try await resolveForReading(kind) } else { try await resolve(kind) }
        let namespace: String? = if found.isNamespaced { namespace ?? "default" } else { nil }
        return (found, try store.key(found, namespace: namespace, name: names[0]))
    }

    /// Resolves a kind's name. Backups or a snapshot are asked first, so that they can be read without a running store.
    func resolveForReading(_ word: String) async throws -> Resource {
        if history.source.isStore { return try await resolve(word) }

        var resolver = KindResolver(resource: try KindResolver.resource(flag: resource))
        if let known = resolver.knownKind(named: word) { return known.resource }
        if let saved = try await history.savedResource(named: word) { return saved }
        if let deleted = try await search(for: word, asksStore: false) { return deleted }
        try await history.refuseOtherPrefix(store)

        if let live = try? await resolver.kind(named: word, in: store), live.source != .given { return live.resource }
        throw CommandError.failure(
            "unknown kind \"\(word)\": it is not built in, and \(history.source.title) has neither its definition "
                + "nor an object of it. Check the spelling, write it as PLURAL.GROUP, or use --resource")
    }

    /// Looks for a kind in the whole history of the source.
    private func search(for word: String, asksStore: Bool) async throws -> Resource? {
        var resolver = KindResolver(resource: nil)
        return try await history.resource(guess: KindResolver.resource(spelled: word), asksStore: asksStore) {
            guard let fields = (try? JSONValue(parsing: $0))?.object else { return nil }
            resolver.learn(from: [Unstructured(fields: fields)])
            return resolver.knownKind(named: word)?.resource
        }
    }

    /// Resolves a kind's name. The definition of a custom kind may have been deleted too, so the source of old versions
    /// is searched before the kind counts as unknown.
    private func resolve(_ word: String) async throws -> Resource {
        var resolver = KindResolver(resource: try KindResolver.resource(flag: resource))
        if resolver.knownKind(named: word) == nil { try await resolver.learn(from: store) }
        if let known = resolver.knownKind(named: word) { return known.resource }

        if let found = try await search(for: word, asksStore: true) { return found }

        // Objects that were applied without a definition are found as `resource get` finds them.
        if let kind = try await resolver.kind(named: word, in: store), kind.source == .stored { return kind.resource }
        try await history.refuseOtherPrefix(store)

        throw CommandError.failure(
            "unknown kind \"\(word)\": it is not built in, and neither the store nor \(history.source.title) has "
                + "its definition or an object of it. Check the spelling, write it as PLURAL.GROUP, or use --from or "
                + "--resource")
    }
}
