package import MartletPrimitives

/// What the user wants back.
package struct UndeleteScope {
    let registry: Registry
    /// One key, or a prefix. The key of a namespace or of a definition stands for all its objects too.
    let key: Bytes
    let isPrefix: Bool
    /// The location of the key. For a prefix, it is the location of an imaginary object directly under the prefix.
    private let location: ObjectLocation?
    /// If this is set, `key` is the registry's root, and the scope has only the keys of this deletion.
    private(set) var deletion: Deletion?
    private var members: Set<Bytes> = []

    package init(_ key: Bytes, isPrefix: Bool = false, in registry: Registry) {
        self.registry = registry
        self.key = key
        self.isPrefix = isPrefix
        location = registry.location(of: isPrefix ? Bytes(key.array + "*".utf8) : key)
    }

    init(_ deletion: Deletion, in registry: Registry) {
        self.init(Bytes(utf8: registry.root), isPrefix: true, in: registry)
        self.deletion = deletion
        members = Set(deletion.keys)
    }

    var title: String { deletion?.summary ?? (isPrefix ? "keys under \(key)" : registry.title(of: key)) }

    var isNamespace: Bool { isContainer && location?.isNamespace == true }

    /// True for a namespace or a definition.
    var isContainer: Bool { !isPrefix && (location?.isNamespace == true || location?.isDefinition == true) }

    /// The namespace that is named, or that all keys of the scope lie in.
    package var namespace: String? {
        isContainer && location?.isNamespace == true ? location?.name : location?.namespace
    }

    /// The namespace and the definition that all keys of the scope lie in.
    var containers: [Bytes] { registry.containers(of: location) }

    /// The prefix of all keys that may matter: owners and dependents can be of any kind.
    var area: Bytes { isInRegistry ? Bytes(utf8: registry.root) : key }

    /// The prefixes of the keys whose history shows the deletion. None of them begins with another.
    var watchedPrefixes: [Bytes] {
        let others = isPrefix && isInRegistry ? [registry.namespaces, registry.definitions].map(Bytes.init(utf8:)) : []
        let all = [key] + (isPrefix ? others : containers)

        var kept: [Bytes] = []
        for prefix in all.sorted() where !kept.contains(where: { prefix.array.starts(with: $0.array) }) {
            kept.append(prefix)
        }
        return kept
    }

    /// True for the key itself, for a key with the prefix, or for a key of the deletion.
    func names(_ other: Bytes) -> Bool {
        if deletion != nil { return members.contains(other) }
        return isPrefix ? other.array.starts(with: key.array) : other == key
    }

    /// Like `names`, but also true for the objects in the scope's namespace or of its definition.
    func contains(_ other: Bytes, at location: ObjectLocation?) -> Bool {
        names(other) || isContainer && registry.containers(of: location).contains(key)
    }

    /// False for the objects of other namespaces, which can be neither owners nor dependents.
    func concerns(_ other: Bytes) -> Bool {
        guard let namespace, let others = registry.location(of: other)?.namespace else { return true }
        return others == namespace
    }

    var isInRegistry: Bool { key.array.starts(with: registry.root.utf8) }
}
