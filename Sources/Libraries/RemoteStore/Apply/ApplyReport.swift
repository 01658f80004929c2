/// What an apply does to one object.
public struct ObjectChange: Sendable, Hashable, CustomStringConvertible {
    public enum Action: String, Sendable, Hashable {
        case created
        case configured
        case unchanged
        /// The object was stored before its definition, and gets the key that the definition demands.
        case moved
        case pruned
    }

    public let action: Action
    public let kind: String
    public let resource: Resource
    /// Nil for objects that belong to no namespace.
    public let namespace: String?
    public let name: String
    /// The object's key in the store.
    public let key: String
    /// The key that a moved object had before.
    public let previousKey: String?

    /// The change in kubectl's form: `deployment.apps/web created`.
    public var description: String {
        let text = "\(title) \(action.rawValue)" + (previousKey.map { " from \($0) to \(key)" } ?? "")
        return ControlCharacters.escaped(text, keepsLayout: false)
    }

    package var title: String { resource.title(kind: kind, name: name) }
}

/// The result of an apply.
public struct ApplyReport: Sendable {
    /// One entry for each object of the manifests, in their order, and then for each other moved or pruned object.
    public let changes: [ObjectChange]
    /// Objects that an API server may not serve, and objects that were not pruned. One line each.
    public let warnings: [String]
}

/// The progress of an apply. It also tells what was written before an error.
public enum ApplyEvent: Sendable, Hashable {
    /// All warnings about the manifests come before the first change.
    case warning(String)
    /// The change has been written, unless this is a dry run.
    case change(ObjectChange)
}

/// What an apply would change.
public struct ManifestDiff: Sendable {
    /// The changes of the objects that differ.
    public let changes: [ObjectChange]
    /// A unified diff of these objects as YAML; empty if there are none.
    public let text: String
    /// The warnings that an apply would give, one line each.
    public let warnings: [String]
}
