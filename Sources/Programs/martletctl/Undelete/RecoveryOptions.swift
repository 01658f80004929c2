import ArgumentParser
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// The flags that `undelete` and `revert` share.
struct RecoveryOptions: ParsableArguments {
    @Flag(name: [.customShort("y"), .long], help: "Run the plan; without this flag, nothing is written.")
    var yes = false

    @Flag(help: "Write values that the API server may be unable to read.")
    var allowUnreadable = false

    @Flag(help: "Accept a source that belongs to another Kubernetes cluster.")
    var allowOtherCluster = false

    @Option(help: "How long to wait for Kubernetes' controllers before checking that the written objects still exist.")
    var settle = GoDuration.seconds(5)

    /// Runs `body` on the store at the endpoints.
    func run(
        _ global: GlobalOptions, _ objects: ResourceOptions, _ origin: OriginOptions, _ moment: MomentOptions,
        limits: TransactionLimits = TransactionLimits(),
        _ body: (Undeletion, ObjectStore, ProgressDisplay) async throws -> Void
    ) async throws {
        try await global.undeletion(objects, from: { try moment.open(origin, $0) }, limits: limits, writes: true) {
            undeletion, store, progress in
            var undeletion = undeletion
            undeletion.allowsUnreadable = allowUnreadable
            undeletion.allowsOtherCluster = allowOtherCluster
            do {
                try await body(undeletion, store, progress)
            } catch let error as UndeleteError {
                guard let advice = await store.prefixAdvice() else { throw error }
                throw CommandError.failure("\(error)\n\(advice)")
            }
        }
    }
}

extension ResourceOptions {
    /// The key of the one object that the words name.
    func key(named words: [String], in store: ObjectStore, _ undeletion: Undeletion) async throws -> Bytes {
        Bytes(RawText.bytes(try await object(named: words, in: store, undeletion).key))
    }

    /// The resource and the key of the one object that the words name.
    ///
    /// - Parameter onlyReads: See `resolveForReading`.
    func object(named words: [String], in store: ObjectStore, _ undeletion: Undeletion, onlyReads: Bool = false)
        async throws -> (resource: Resource, key: String)
    {
        let (kind, names) = try ObjectWords.parse(words, resource: resource)
        guard names.count == 1 else { throw CommandError.badArguments("name one object: KIND NAME") }
        let resource =
            if onlyReads {
                try await resolveForReading(kind, store, undeletion)
            } else {
                try await resolve(kind, store, undeletion)
            }
        let namespace = resource.isNamespaced ? namespace ?? "default" : nil
        return (resource, try store.key(resource, namespace: namespace, name: names[0]))
    }

    /// Resolves a kind's name. Backups or a snapshot are asked first, so that they can be read without a running store.
    func resolveForReading(_ word: String, _ store: ObjectStore, _ undeletion: Undeletion) async throws -> Resource {
        if undeletion.source.isStore { return try await resolve(word, store, undeletion) }

        let resolver = KindResolver(resource: try KindResolver.resource(flag: resource))
        if let known = resolver.knownKind(named: word) { return known.resource }
        if let saved = try await undeletion.savedResource(named: word) { return saved }
        if let deleted = try await search(for: word, undeletion, asksStore: false) { return deleted }
        try await undeletion.refuseOtherPrefix(store)

        if let live = try? await resolve(word, store), live.source != .given { return live.resource }
        throw CommandError.failure(
            "unknown kind \"\(word)\": it is not built in, and \(undeletion.source.title) has neither its definition "
                + "nor an object of it. Check the spelling, write it as PLURAL.GROUP, or use --resource")
    }

    /// Looks for a kind in the whole history of the source.
    private func search(for word: String, _ undeletion: Undeletion, asksStore: Bool) async throws -> Resource? {
        var resolver = KindResolver(resource: nil)
        return try await undeletion.resource(guess: KindResolver.resource(spelled: word), asksTarget: asksStore) {
            guard let fields = (try? JSONValue(parsing: $0))?.object else { return nil }
            resolver.learn(from: [Unstructured(fields: fields)])
            return resolver.knownKind(named: word)?.resource
        }
    }

    /// Resolves a kind's name. The definition of a custom kind may have been deleted too, so the source of old versions
    /// is searched before the kind counts as unknown.
    private func resolve(_ word: String, _ store: ObjectStore, _ undeletion: Undeletion) async throws -> Resource {
        var resolver = KindResolver(resource: try KindResolver.resource(flag: resource))
        if resolver.knownKind(named: word) == nil { try await resolver.learn(from: store) }
        if let known = resolver.knownKind(named: word) { return known.resource }

        if let found = try await search(for: word, undeletion, asksStore: true) { return found }

        // Objects that were applied without a definition are found as `resource get` finds them.
        if let kind = try await resolver.kind(named: word, in: store), kind.source == .stored { return kind.resource }
        try await undeletion.refuseOtherPrefix(store)

        throw CommandError.failure(
            "unknown kind \"\(word)\": it is not built in, and neither the store nor \(undeletion.source.title) has "
                + "its definition or an object of it. Check the spelling, write it as PLURAL.GROUP, or use --from or "
                + "--resource")
    }
}

extension GlobalOptions {
    /// Runs `body` with the source, and with the store at the endpoints as the target.
    ///
    /// - Parameter writes: Unless this is true, only `body` contacts the store.
    func undeletion(
        _ objects: ResourceOptions, from open: (ProgressDisplay) throws -> UndeleteSource,
        limits: TransactionLimits = TransactionLimits(), writes: Bool = false,
        _ body: (Undeletion, ObjectStore, ProgressDisplay) async throws -> Void
    ) async throws {
        try await withStore(objects) { store, client in
            let display = ProgressDisplay(self)
            defer { display.end() }
            let progress = UndeleteProgress(
                step: { display.update($0, done: $1, total: $2, unit: $3) }, warn: { Output.error("Warning: \($0)") })

            var source = try open(display)
            source.addFlag(forRoot: store.root)
            var hasAPIServer = false
            if writes { hasAPIServer = try await store.hasAPIServer() }
            let undeletion = Undeletion(
                from: source,
                to: UndeleteTarget(
                    client: client, registry: Registry(root: store.root), limits: limits, progress: progress),
                hasAPIServer: hasAPIServer, fault: { Decodability.fault(of: $0, in: $1) })

            do { try await body(undeletion, store, display) } catch let error as UndeleteError {
                throw CommandError.failure(error.message)
            }
        }
    }

    /// True for `-w json`. Throws for the formats that only etcdctl's commands have.
    func wantsJSON() throws(CommandError) -> Bool {
        let printer = try printer()
        guard [.simple, .json].contains(printer.format) else { throw printer.unsupported }
        return printer.format == .json
    }
}
