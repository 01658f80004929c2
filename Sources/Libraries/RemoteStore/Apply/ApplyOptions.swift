/// The options of ``ObjectStore/apply(_:options:onEvent:)`` and ``ObjectStore/diff(_:options:)``.
public struct ApplyOptions: Sendable {
    /// The namespace of all namespaced objects, and the only one that is pruned. Without it, an object that names no
    /// namespace goes into `default`.
    public var namespace: String?
    /// Deletes the objects that were applied earlier and that the manifests lack.
    public var prune: PruneOptions?
    /// The resource for kinds that are not built in and have no definition. Without it, their resource is guessed.
    public var resource: Resource?
    /// Overwrites fields that others have changed since the last apply.
    public var forcesConflicts = false
    /// Makes all changes in one transaction, or none.
    public var isAtomic = false
    /// Checks and reports the changes, but does not write them.
    public var isDryRun = false
    /// Writes although a Kubernetes API server uses the store, without its validation, admission and encryption.
    public var bypassesAPIServer = false
    /// Shows the values of Secrets in differences and conflicts, instead of their sizes.
    public var showsSecrets = false

    package var names = OptionNames()

    public init(namespace: String? = nil, prune: PruneOptions? = nil) {
        self.namespace = namespace
        self.prune = prune
    }
}

/// Chooses the objects that an apply deletes if the manifests lack them.
public struct PruneOptions: Sendable {
    /// Only objects with these labels are deleted. An empty selector is refused.
    public var selector: LabelSelector
    /// Deletes objects with finalizers too. Otherwise such an object prevents all changes.
    public var ignoresFinalizers = false
    /// Deletes objects that an API server stored as protobuf too. Otherwise such an object prevents all changes.
    public var allowsProtobuf = false
    /// Prunes even if no object of the manifests matches the selector, and even in other namespaces that contain
    /// namesakes of the manifests' objects. Otherwise those objects stay, with a warning.
    public var isForced = false

    public init(selector: LabelSelector) { self.selector = selector }
}

/// How messages name the options that lift a refusal. A command replaces them with its flags.
package struct OptionNames: Sendable {
    package var namespace = "the options"
    package var forceConflicts = "forcesConflicts"
    package var atomic = "isAtomic"
    package var bypass = "bypassesAPIServer"
    package var ignoreFinalizers = "ignoresFinalizers"
    package var allowProtobuf = "allowsProtobuf"
    package var forcePrune = "prune.isForced"

    package init() {}

    /// The message that refuses a direct write to a store that an API server uses.
    func refusal(of verb: String) -> String {
        "a Kubernetes API server uses this store: use `kubectl \(verb)`. "
            + "\(bypass) writes here anyway, without its validation, admission and encryption"
    }
}
