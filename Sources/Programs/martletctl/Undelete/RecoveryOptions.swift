import ArgumentParser
import Primitives
import RemoteStore
import ToolSupport
import Undelete

/// The flags that `undelete` and `revert` share.
struct RecoveryOptions: ParsableArguments {
    @Flag(name: [.customShort("y"), .long], help: "Carry out the plan; without it nothing is written.")
    var yes = false

    @Flag(help: "Write values that the API server may be unable to read.")
    var allowUnreadable = false

    @Flag(help: "Accept a source that belongs to another Kubernetes cluster.")
    var allowOtherCluster = false

    @Option(help: "How long to wait for Kubernetes' controllers before checking that the written objects have stayed.")
    var settle = GoDuration.seconds(5)

    /// Runs `body` on the store at the endpoints.
    func run(
        _ global: GlobalOptions, _ objects: ResourceOptions, _ source: SourceOptions,
        limits: TransactionLimits = TransactionLimits(),
        _ body: (Undeletion, ObjectStore, ProgressDisplay) async throws -> Void
    ) async throws {
        try await global.undeletion(objects, source, limits: limits) { undeletion, store, progress in
            var undeletion = undeletion
            undeletion.allowsUnreadable = allowUnreadable
            undeletion.allowsOtherCluster = allowOtherCluster
            try await body(undeletion, store, progress)
        }
    }
}

extension ResourceOptions {
    /// The key of the one object that the words name.
    func key(named words: [String], in store: ObjectStore) async throws -> Bytes {
        let (kind, names) = try ObjectWords.parse(words, resource: resource)
        guard names.count == 1 else { throw CommandError.badArguments("name one object: KIND NAME") }
        let resource = try await resolve(kind, store)
        let namespace = resource.isNamespaced ? namespace ?? "default" : nil
        return Bytes(RawText.bytes(try store.key(resource, namespace: namespace, name: names[0])))
    }
}

extension GlobalOptions {
    /// Runs `body` with the source, and with the store at the endpoints as the target.
    func undeletion(
        _ objects: ResourceOptions, _ source: SourceOptions, limits: TransactionLimits,
        _ body: (Undeletion, ObjectStore, ProgressDisplay) async throws -> Void
    ) async throws {
        try await store(objects) { store, client in
            let display = ProgressDisplay(self)
            defer { display.end() }
            let progress = UndeleteProgress(
                step: { display.update($0, done: $1, total: $2, unit: $3) }, warn: { Output.error("Warning: \($0)") })
            let undeletion = Undeletion(
                from: try source.open(progress: display),
                to: UndeleteTarget(
                    client: client, registry: Registry(root: store.root), limits: limits, progress: progress),
                hasAPIServer: try await store.hasAPIServer(), fault: { Decodability.fault(of: $0, in: $1) })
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
