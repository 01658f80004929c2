/// A kind, and the resource that holds its objects.
package struct ObjectKind: Sendable, Hashable {
    /// Where the resource is known from.
    package enum Source: Sendable, Hashable {
        case builtIn
        /// From a CustomResourceDefinition.
        case defined
        /// From the caller.
        case given
        /// From the keys of stored objects that have no definition.
        case stored
        /// The English plural of the kind, with namespaces.
        case guessed
    }

    /// Empty if only the resource is known.
    package let name: String
    package let resource: Resource
    package let source: Source

    /// True if the kind is built in or has a definition.
    var isKnown: Bool { source == .builtIn || source == .defined }

    /// The resource in which the objects are stored while their definition is unknown.
    var guess: Resource { Resource(group: resource.group, name: Resource.plural(of: name.lowercased())) }
}

/// Finds the resource for a kind or for a name that the user typed. Searches the built-in kinds and the custom resource
/// definitions in the manifests and the store. Falls back to the path of the kind's stored objects, and then to the
/// English plural of the kind.
package struct KindResolver: Sendable {
    /// The kinds that are not built in, with the names that users type for them. Kinds with a definition come first.
    private var custom: [(names: Set<String>, kind: ObjectKind)] = []
    /// The first definition of each kind, by `GROUP/KIND`.
    private(set) var definitions: [String: KindDefinition] = [:]
    /// The kinds of the stored objects, if the input has a kind without a definition.
    private(set) var stored: [ObjectKind] = []
    private let override: Resource?

    /// - Parameter resource: the resource for unknown kinds.
    package init(resource: Resource?) { override = resource }

    /// The resolver for the kinds of these objects. It reads the store's definitions only if some kind is unknown.
    package init(
        for objects: [Unstructured], in store: ObjectStore, resource: Resource?
    ) async throws(ObjectStoreError) {
        self.init(resource: resource)
        learn(from: objects)
        if objects.contains(where: { !kind(of: $0).isKnown }) { try await learn(from: store) }
        if objects.contains(where: { !kind(of: $0).isKnown }) { stored = try await store.storedKinds() }
    }

    /// Adds the resources of custom resource definitions.
    package mutating func learn(from objects: [Unstructured]) {
        for definition in objects.compactMap(KindDefinition.init) {
            custom.append((definition.names, definition.kind))
            let key = "\(definition.kind.resource.group)/\(definition.kind.name)"
            definitions[key] = definitions[key] ?? definition
        }
    }

    /// Adds the definitions in the store. Definitions in protobuf cannot be read and are skipped.
    package mutating func learn(from store: ObjectStore) async throws(ObjectStoreError) {
        try await store.storage.forEach(store.root + KindDefinition.resource.path + "/") { record in
            if let object = record.object { learn(from: [object]) }
        }
    }

    /// The kind of an object.
    package func kind(of object: Unstructured) -> ObjectKind {
        let group = Resource.group(ofAPIVersion: object.apiVersion)
        let name = object.kind
        if let known = KubernetesKinds.kind(group: group, kind: name) {
            return ObjectKind(name: name, resource: known.resource, source: .builtIn)
        }
        if let definition = definitions["\(group)/\(name)"] { return definition.kind }
        if let override { return ObjectKind(name: name, resource: override, source: .given) }

        let guess = Resource(apiVersion: object.apiVersion, kind: name)
        let locations = stored.filter { $0.name == name && $0.resource.group == group }
        if let location = locations.first, !locations.contains(where: { $0.resource == guess }) { return location }
        return ObjectKind(name: name, resource: guess, source: .guessed)
    }

    /// The kind for a word that the user typed, as kubectl reads it; nil if the resolver has learned none.
    package func knownKind(named word: String) -> ObjectKind? {
        if let override { return ObjectKind(name: "", resource: override, source: .given) }
        if let known = KubernetesKinds.kind(named: word) {
            return ObjectKind(name: known.kind, resource: known.resource, source: .builtIn)
        }

        let matching = custom.filter { KubernetesKinds.matches(word, names: $0.names, $0.kind.resource.group) }
        return (matching.first { $0.kind.resource.fullName == word.lowercased() } ?? matching.first)?.kind
    }

    /// Like `knownKind`, but also asks the store: first its definitions, then its objects that have none.
    package mutating func kind(named word: String, in store: ObjectStore) async throws(ObjectStoreError) -> ObjectKind?
    {
        if let known = knownKind(named: word) { return known }

        try await learn(from: store)
        if let known = knownKind(named: word) { return known }

        custom += try await store.storedKinds().map { ([$0.resource.name, $0.name.lowercased()], $0) }
        if let known = knownKind(named: word) { return known }

        return Self.resource(spelled: word).map { ObjectKind(name: "", resource: $0, source: .given) }
    }

    /// The resource of a word of the form `PLURAL.GROUP`, which needs no definition.
    package static func resource(spelled word: String) -> Resource? { word.contains(".") ? parse(word) : nil }

    /// Parses `PLURAL[.GROUP][:cluster]`.
    package static func parse(_ text: String) -> Resource? {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count <= 2, parts.count == 1 || ["cluster", "namespaced"].contains(parts[1]) else { return nil }

        let name = parts[0].prefix { $0 != "." }
        let group = parts[0].dropFirst(name.count + 1)
        guard !name.isEmpty, parts[0].allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber || ".-".contains($0)) })
        else { return nil }
        return Resource(
            group: String(group), name: String(name), isNamespaced: parts.count == 1 || parts[1] == "namespaced")
    }
}

extension StorageClient.Record {
    /// The stored object as a tree; nil unless it is JSON.
    var object: Unstructured? {
        guard !ObjectHeader.isProtobuf(value) else { return nil }
        return (try? JSONValue(parsing: value))?.object.map { Unstructured(fields: $0) }
    }
}
