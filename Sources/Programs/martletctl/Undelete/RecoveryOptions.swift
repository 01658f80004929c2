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
        try await global.history(prefix: objects.storagePrefix, from: { try moment.open(origin, $0) }, limits: limits) {
            history, store, progress in
            var undeletion = Undeletion(
                history, hasAPIServer: try await store.hasAPIServer(), fault: { Decodability.fault(of: $0, in: $1) })
            undeletion.allowsUnreadable = allowUnreadable
            undeletion.allowsOtherCluster = allowOtherCluster
            do {
                try await body(undeletion, store, progress)
            } catch let error as UndeleteError {
                guard objects.storagePrefix == nil, let advice = await store.prefixAdvice() else { throw error }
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
    func object(named words: [String], in store: ObjectStore, _ undeletion: Undeletion) async throws -> (
        resource: Resource, key: String
    ) {
        let lookup = KindLookup(resource: resource, store: store, history: undeletion.history)
        return try await lookup.object(named: words, namespace: namespace)
    }
}
