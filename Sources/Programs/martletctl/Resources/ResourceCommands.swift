import ArgumentParser
import MartletClient
import MartletPrimitives
import MartletToolSupport
import MartletUndelete
import RemoteStore

/// Commands on resource objects, which are stored under `/registry`.
///
/// Every command that etcdctl has keeps etcdctl's meaning: `get` reads keys, and `resource get` reads objects. `apply`,
/// `diff`, `delete`, `describe` and `du` do not exist in etcdctl, so they are commands of the top level as well.
struct ResourceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "resource",
        abstract: "Read and write Kubernetes objects under /registry",
        subcommands: [
            ResourceGetCommand.self, ApplyCommand.self, DiffCommand.self, ResourceDeleteCommand.self,
            DescribeCommand.self, HistoryCommand.self, ExportCommand.self, DuCommand.self, ResourceTopCommand.self,
        ],
        aliases: ["res"])
}

/// The flags of all commands on objects.
struct ResourceOptions: ParsableArguments {
    static let defaultPrefix = "/registry"
    static var prefixHelp: ArgumentHelp { "The prefix of all keys of objects; \(defaultPrefix) by default." }

    @Option(name: [.customShort("n", allowingJoined: true), .long], help: "The namespace; \"default\" if omitted.")
    var namespace: String?

    @Option(help: "The resource of an unknown kind: PLURAL[.GROUP][:cluster].")
    var resource: String?

    @Option(help: ResourceOptions.prefixHelp)
    var storagePrefix: String?

    init() {}

    /// The kind that a user names.
    func resolve(_ word: String, _ store: ObjectStore) async throws -> ObjectKind {
        var resolver = KindResolver(resource: try KindResolver.resource(flag: resource))
        guard let kind = try await resolver.kind(named: word, in: store) else {
            if let advice = await store.prefixAdvice() { throw CommandError.failure(advice) }
            throw CommandError.failure("the store has no kind \"\(word)\": name it as PLURAL.GROUP, or use --resource")
        }
        return kind
    }
}

/// The flag of the commands that hide the values of Secrets.
struct SecretOptions: ParsableArguments {
    @Flag(help: "Print the values of Secrets, and not only their keys and sizes.")
    var showSecrets = false

    init() {}
}

extension OptionNames {
    /// The flags that stand for the library's options.
    static var flags: OptionNames {
        var names = OptionNames()
        names.namespace = "--namespace"
        names.forceConflicts = "--force-conflicts"
        names.atomic = "--atomic"
        names.bypass = "--bypass-api-server"
        names.ignoreFinalizers = "--force"
        names.allowProtobuf = "--allow-protobuf"
        names.forcePrune = "--force-prune"
        return names
    }
}

/// The flags for manifests.
struct ManifestOptions: ParsableArguments {
    @Option(
        name: [.customShort("f", allowingJoined: true), .long],
        help: "A file, a directory, or - for standard input; may be repeated.", completion: .file())
    var filename: [String] = []

    @Flag(name: [.customShort("R"), .long], help: "Accepted as in kubectl; subdirectories are always read.")
    var recursive = false

    @Option(name: [.customShort("k", allowingJoined: true), .long], help: .hidden)
    var kustomize: String?

    init() {}

    func read() throws(CommandError) -> Manifests {
        try refuseKustomize()
        return try Manifests.read(filename)
    }

    func refuseKustomize() throws(CommandError) {
        guard let kustomize else { return }
        throw .failure(
            "-k is not supported: pipe `kubectl kustomize \(shellWord(kustomize))` into this command, with -f -")
    }
}

extension GlobalOptions {
    /// Runs `body` with the object store at the endpoints. A store error ends the command with one line.
    func withStore<Result: Sendable>(
        _ options: ResourceOptions, _ body: (ObjectStore, EtcdClient) async throws -> Result
    ) async throws -> Result {
        try await withStore(prefix: options.storagePrefix ?? ResourceOptions.defaultPrefix, body)
    }

    func withStore<Result: Sendable>(
        prefix: String, _ body: (ObjectStore, EtcdClient) async throws -> Result
    ) async throws -> Result {
        try await session { client in
            let store = ObjectStore(client: client, prefix: prefix)
            do { return try await body(store, client) } catch let error as ObjectStoreError {
                if error.code == .notFound, let advice = await store.prefixAdvice() {
                    throw CommandError.failure("\(error)\n\(advice)")
                }
                throw CommandError.failure(error.description)
            } catch let error as ManifestError {
                throw CommandError(error)
            }
        }
    }
}
