import ArgumentParser
import MartletToolSupport
import RemoteStore

/// Creates or updates objects from manifests, by three-way merge. `ObjectStore.apply` does the work.
struct ApplyCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apply", abstract: "Create or update objects from manifests",
        usage: "martletctl apply -f FILE [<options>]")

    @OptionGroup var manifests: ManifestOptions
    @OptionGroup var options: ResourceOptions
    @OptionGroup var pruning: PruningOptions
    @OptionGroup var secrets: SecretOptions
    @OptionGroup var bypass: BypassOptions
    @OptionGroup var global: GlobalOptions

    @Flag(help: "Write all objects in one transaction, or none.")
    var atomic = false

    @Flag(help: "Overwrite fields that others have changed since the last apply.")
    var forceConflicts = false

    @Flag(help: "Print the changes, but do not write them. kubectl's --dry-run=client means the same.")
    var dryRun = false

    @Flag(help: "With --prune: delete objects that an API server stored as protobuf, too.")
    var allowProtobuf = false

    @Flag(help: "With --prune: delete objects with finalizers, too.")
    var force = false

    func run() async throws {
        var settings = try ApplyOptions(options, pruning, secrets)
        if force, !pruning.prune {
            throw CommandError.badArguments("--force needs --prune; --force-conflicts overwrites the changes of others")
        }
        if allowProtobuf, !pruning.prune { throw CommandError.badArguments("--allow-protobuf needs --prune") }

        settings.prune?.ignoresFinalizers = force
        settings.prune?.allowsProtobuf = allowProtobuf
        settings.forcesConflicts = forceConflicts
        settings.isAtomic = atomic
        settings.isDryRun = dryRun
        settings.bypassesAPIServer = bypass.bypassApiServer

        let input = try manifests.read()
        let ending = dryRun ? " (dry run)" : ""
        try await global.withStore(options) { store, _ in
            _ = try await store.apply(input, options: settings) { event in
                switch event {
                case .warning(let warning): Output.error("Warning: " + warning)
                case .change(let change):
                    Output.write(text: change.description + ending + "\n")

                    // Scripts read kubectl's lines on standard output, and those have no namespace.
                    if change.action == .pruned, let namespace = change.namespace {
                        Output.error(
                            TerminalText.line("Note: pruning \(change.title) in namespace \(namespace)\(ending)"))
                    }
                }
            }
        }
    }
}

/// The flags of `apply` and `diff` for objects that the manifests lack.
struct PruningOptions: ParsableArguments {
    @Flag(help: "Also delete the applied objects that match --selector and that the manifests lack.")
    var prune = false

    @Option(
        name: [.customShort("l", allowingJoined: true), .long],
        help: "With --prune: the labels of the objects to delete, in all namespaces unless -n is given.")
    var selector: String?

    @Flag(help: "With --prune: prune even if no manifest matches --selector, or another namespace has the same names.")
    var forcePrune = false

    init() {}

    func parsed() throws(CommandError) -> PruneOptions? {
        guard prune else {
            if selector != nil { throw .badArguments("--selector needs --prune; all manifests are applied") }
            if forcePrune { throw .badArguments("--force-prune needs --prune") }
            return nil
        }

        // An unset shell variable must not delete everything.
        guard let selector, !selector.allSatisfy(\.isWhitespace) else {
            throw .badArguments("--prune needs a --selector that is not empty, such as -l app=shop")
        }
        do { return PruneOptions(selector: try LabelSelector(selector)) } catch { throw .badArguments(error.message) }
    }
}

extension ApplyOptions {
    /// The options that `apply` and `diff` share.
    init(_ objects: ResourceOptions, _ pruning: PruningOptions, _ secrets: SecretOptions) throws(CommandError) {
        self.init(namespace: objects.namespace, prune: try pruning.parsed())
        resource = try KindResolver.resource(flag: objects.resource)
        prune?.isForced = pruning.forcePrune
        showsSecrets = secrets.showSecrets
        names = .flags
    }
}
