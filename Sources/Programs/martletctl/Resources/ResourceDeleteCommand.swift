import ArgumentParser
import Doctor
import RemoteStore
import ToolSupport

/// Deletes objects by name, by labels, or from manifests.
///
/// This deletes stored records. It does not wait for finalizers and does not delete dependent objects. Therefore
/// objects with finalizers and objects in protobuf need an extra flag. If one object cannot be deleted, the others
/// still are. In the store of an API server, only objects that it cannot decode need no flag.
struct ResourceDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete", abstract: "Delete objects",
        usage: "martletctl delete KIND NAME ... [<options>]")

    @Argument(help: ArgumentHelp("The kind and names, or KIND/NAME.", valueName: "kind"))
    var words: [String] = []

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var bypass: BypassOptions
    @OptionGroup var global: GlobalOptions

    @Option(name: [.customShort("l"), .long], help: "All objects of the kind with these labels.")
    var selector: String?

    @Flag(help: "Succeed if an object does not exist.")
    var ignoreNotFound = false

    @Flag(help: "Delete objects that an API server stored as protobuf, too.")
    var allowProtobuf = false

    @Flag(help: "Delete objects with finalizers, too.")
    var force = false

    /// An object to delete.
    private struct Target {
        let resource: Resource
        let namespace: String?
        let name: String
        var preconditions = Preconditions()
    }

    func run() async throws {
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
        let files =
            manifests.filename.isEmpty
            ? [] : try Manifests.read(manifests.filename, standardInput: { StandardInput.readAll() })
        try await global.store(options) { store, _ in
            var problems: [String] = []
            let isProtected = try await bypass.protects(store)
            let targets = try await targets(store, files, &problems)
            let progress = ProgressDisplay(global)
            defer { progress.end() }
            for (done, target) in targets.enumerated() {
                progress.update("deleting", done: done, total: targets.count, unit: "objects")
                let objects = store.objects(target.resource, codec: OpaqueCodec())
                do {
                    let gone = try await objects.delete(
                        target.name, namespace: target.namespace, preconditions: target.preconditions
                    ) { try check($0, of: target.resource, isProtected: isProtected) }
                    let kind = gone.header?.kind ?? target.resource.builtInKind ?? target.resource.name
                    progress.print("\(ApplyPlan.name(target.resource, kind, target.name)) deleted\n")
                } catch let error as ObjectStoreError where Self.isOfOneObject(error) {
                    if error.code != .notFound || !ignoreNotFound { problems.append(error.description) }
                } catch let error as CommandError {
                    problems.append(error.message)
                }
            }
            guard problems.isEmpty else { throw CommandError.failure(problems.joined(separator: "\n")) }
        }
    }

    /// True if the error concerns one object and not the store.
    private static func isOfOneObject(_ error: ObjectStoreError) -> Bool {
        [.notFound, .conflict, .invalid, .undecodable].contains(error.code)
    }

    private func targets(_ store: ObjectStore, _ files: [ManifestObject], _ problems: inout [String]) async throws
        -> [Target]
    {
        if !files.isEmpty {
            let resolver = try await options.resolver(for: files, store)
            return files.map { file in
                let resource = resolver.resource(of: file.object)
                let namespace = resource.isNamespaced ? file.object.namespace ?? options.namespace ?? "default" : nil
                return Target(
                    resource: resource, namespace: namespace, name: file.object.name,
                    preconditions: Preconditions(uid: file.object.uid))
            }
        }
        let (kind, names) = try ObjectWords.parse(words, resource: options.resource)
        let resource = try await options.resolve(kind, store)
        let namespace = resource.isNamespaced ? options.namespace ?? "default" : nil
        if let selector {
            guard names.isEmpty else { throw CommandError.badArguments("--selector cannot be used with names") }
            var choice = try ObjectChoice(selector)
            let list = try await store.objects(resource, codec: OpaqueCodec()).list(namespace: namespace)
            let chosen = list.items.filter { choice.includes($0) }
            if let warning = choice.takeWarning() { problems.append(warning) }
            return chosen.map { item in
                Target(
                    resource: resource, namespace: item.identity.namespace, name: item.identity.name,
                    preconditions: Preconditions(uid: item.header?.uid))
            }
        }
        guard !names.isEmpty else { throw CommandError.badArguments("name the objects, or choose them by --selector") }
        return names.map { Target(resource: resource, namespace: namespace, name: $0) }
    }

    private func check(_ object: OpaqueObject, of resource: Resource, isProtected: Bool) throws {
        let name = TerminalText.line(object.identity.name)
        let isProtobuf = object.header?.encoding == .protobuf
        // --allow-protobuf already says that the user goes past the API server.
        if isProtected, !(isProtobuf && allowProtobuf), Decodability.fault(of: object.bytes, in: resource) == nil {
            throw CommandError.failure("\(name): \(BypassOptions.refusal("delete"))")
        }
        if isProtobuf, !allowProtobuf, !bypass.bypassApiServer {
            throw CommandError.failure("\(name) is an API server's protobuf; use --allow-protobuf to delete it")
        }
        let finalizers = (try? JSONValue(parsing: object.bytes))?["metadata"]?["finalizers"]?.array ?? []
        if !finalizers.isEmpty, !force {
            let names = finalizers.compactMap(\.string).joined(separator: ", ")
            throw CommandError.failure("\(name) has finalizers (\(names)); use --force to delete it anyway")
        }
    }
}
