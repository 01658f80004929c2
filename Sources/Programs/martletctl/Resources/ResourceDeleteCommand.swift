import ArgumentParser
import MartletToolSupport
import RemoteStore

/// Deletes objects by name, by labels, or from manifests.
///
/// The command deletes the stored values directly. It does not wait for finalizers and does not delete dependent
/// objects, so objects with finalizers and objects in protobuf need an extra flag. If an API server uses the store, a
/// deletion needs `--bypass-api-server`, unless the API server cannot decode the object. If one object cannot be
/// deleted, the command continues with the others.
struct ResourceDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete objects",
        usage: "martletctl delete KIND NAME ... [<options>]",
        discussion: "To delete a key or a range of keys, use `del`.")

    @Argument(help: ArgumentHelp("The kind and names, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var bypass: BypassOptions
    @OptionGroup var global: GlobalOptions

    @Option(name: [.customShort("l"), .long], help: "Delete all objects of the kind with these labels.")
    var selector: String?

    @Flag(help: "Succeed if an object does not exist.")
    var ignoreNotFound = false

    @Flag(help: "Delete objects that an API server stored as protobuf, too.")
    var allowProtobuf = false

    @Flag(help: "Delete objects with finalizers, too.")
    var force = false

    /// An object to delete.
    private struct Target {
        let kind: ObjectKind
        var resource: Resource
        var namespace: String?
        let name: String
        var preconditions = Preconditions()
    }

    func run() async throws {
        try manifests.refuseKustomize()
        guard words.isEmpty != manifests.filename.isEmpty else {
            throw CommandError.badArguments("name objects, or manifests with -f; not both")
        }
        // An empty selector matches all objects. An unset shell variable must not delete a whole namespace.
        if let selector, selector.allSatisfy(\.isWhitespace) {
            throw CommandError.badArguments("an empty --selector would delete all objects of the kind")
        }
        guard selector == nil || manifests.filename.isEmpty else {
            throw CommandError.badArguments("--selector cannot be used with manifests")
        }

        let input = manifests.filename.isEmpty ? nil : try Manifests.read(manifests.filename)
        for warning in input?.warnings ?? [] { Output.error("Warning: " + warning) }

        try await global.withStore(options) { store, _ in
            var problems: [String] = []
            var guards = DeletionGuard()
            guards.isProtected = try await bypass.protects(store)
            guards.allowsProtobuf = allowProtobuf || bypass.bypassApiServer
            guards.ignoresFinalizers = force

            var misplaced = MisplacedObjects(in: store)
            let targets = try await targets(store, input?.objects ?? [], &problems)
            let progress = ProgressDisplay(global)
            defer { progress.end() }

            for (done, target) in targets.enumerated() {
                progress.update("deleting", done: done, total: targets.count, unit: "objects")
                do {
                    progress.print(try await delete(target, in: store, guards, &misplaced) + " deleted\n")
                } catch let error as ObjectStoreError where Self.isOfOneObject(error) {
                    if error.code != .notFound || !ignoreNotFound { problems.append(error.description) }
                } catch let error as CommandError {
                    problems.append(error.message)
                }
            }

            guard problems.isEmpty else { throw CommandError.failure(problems.joined(separator: "\n")) }
        }
    }

    /// Deletes the object at its proper key. If there is none, deletes the only object of that kind and name that is
    /// stored under a wrong key. Returns the object's name for the output.
    private func delete(
        _ target: Target, in store: ObjectStore, _ guards: DeletionGuard, _ misplaced: inout MisplacedObjects
    ) async throws -> String {
        do { return try await delete(target, in: store, guards) } catch let error as ObjectStoreError {
            // The targets of a selector come from a listing, so their keys are exact and need no search.
            guard error.code == .notFound, selector == nil,
                let location = try await misplaced.only(
                    target.kind, name: target.name, namespace: target.namespace ?? options.namespace)
            else { throw error }

            var target = target
            target.resource = location.resource
            target.namespace = location.namespace
            return try await delete(target, in: store, guards)
        }
    }

    private func delete(_ target: Target, in store: ObjectStore, _ guards: DeletionGuard) async throws -> String {
        let deleted = try await store.objects(target.resource, codec: OpaqueCodec()).delete(
            target.name, namespace: target.namespace, preconditions: target.preconditions
        ) { object in
            guard let objection = guards.objection(to: object.bytes, in: target.resource, names: .flags) else { return }
            throw CommandError.failure(TerminalText.line(target.name) + objection)
        }

        let kind = deleted.header?.kind ?? target.resource.builtInKind ?? target.resource.name
        return TerminalText.line(target.resource.title(kind: kind, name: target.name))
    }

    /// True if the error concerns one object and not the store.
    private static func isOfOneObject(_ error: ObjectStoreError) -> Bool {
        [.notFound, .conflict, .invalid, .undecodable].contains(error.code)
    }

    /// Returns the objects to delete: those of the manifests, those that match the selector, or the named ones.
    private func targets(_ store: ObjectStore, _ objects: [Unstructured], _ problems: inout [String]) async throws
        -> [Target]
    {
        if !objects.isEmpty {
            let resolver = try await KindResolver(
                for: objects, in: store, resource: KindResolver.resource(flag: options.resource))
            var seen: Set<[UInt8]> = []
            let targets = objects.map { object in
                let kind = resolver.kind(of: object)
                let namespace = kind.resource.isNamespaced ? object.namespace ?? options.namespace ?? "default" : nil
                return Target(
                    kind: kind, resource: kind.resource, namespace: namespace, name: object.name,
                    preconditions: Preconditions(uid: object.uid))
            }

            // As for `apply`, the input may have an object twice.
            return targets.filter {
                seen.insert(Array("\($0.resource.path)/\($0.namespace ?? "")/\($0.name)".utf8)).inserted
            }
        }

        let (word, names) = try ObjectWords.parse(words, resource: options.resource)
        let kind = try await options.resolve(word, store)
        let namespace = kind.resource.isNamespaced ? options.namespace ?? "default" : nil

        if let selector {
            guard names.isEmpty else { throw CommandError.badArguments("--selector cannot be used with names") }
            var choice = try ObjectChoice(selector)
            let chosen = try await store.listing(of: kind, namespace: namespace) { choice.includes($0) }
            if let warning = choice.takeWarning() { problems.append(warning) }
            return chosen.map { item in
                Target(
                    kind: kind, resource: item.resource, namespace: item.object.identity.namespace,
                    name: item.object.identity.name, preconditions: Preconditions(uid: item.object.header?.uid))
            }
        }

        guard !names.isEmpty else { throw CommandError.badArguments("name the objects, or choose them by --selector") }
        return names.map { Target(kind: kind, resource: kind.resource, namespace: namespace, name: $0) }
    }
}
