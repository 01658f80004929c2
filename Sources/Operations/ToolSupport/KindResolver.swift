package import RemoteStore

/// Finds the resource for a kind or for a name that the user typed. Searches the built-in kinds and the custom resource
/// definitions in the manifests and the store. Falls back to the English plural of the kind.
package struct KindResolver: Sendable {
    /// A custom resource, from its definition.
    package struct Custom: Sendable {
        let names: Set<String>
        let resource: Resource
    }

    private var custom: [Custom] = []
    /// The first definition of each kind, by `GROUP/KIND`.
    private var byKind: [String: Resource] = [:]
    private let override: Resource?

    /// `override` is the value of `--resource`, for unknown kinds.
    package init(override: String?) throws(CommandError) {
        guard let override else {
            self.override = nil
            return
        }
        guard let resource = Self.parse(override) else {
            throw .badArguments("--resource takes PLURAL[.GROUP][:cluster], got \"\(override)\"")
        }
        self.override = resource
    }

    /// Adds the resources of custom resource definitions.
    package mutating func learn(from objects: [Unstructured]) {
        for object in objects where object.kind == "CustomResourceDefinition" {
            guard let spec = object["spec"], let group = spec["group"]?.string, let names = spec["names"],
                let kind = names["kind"]?.string, let plural = names["plural"]?.string
            else { continue }
            let words = [plural, names["singular"]?.string, kind.lowercased()].compactMap { $0 }
            let resource = Resource(group: group, name: plural, isNamespaced: spec["scope"]?.string != "Cluster")
            let shortNames = (names["shortNames"]?.array ?? []).compactMap(\.string)
            custom.append(Custom(names: Set(words + shortNames), resource: resource))
            byKind["\(group)/\(kind)"] = byKind["\(group)/\(kind)"] ?? resource
        }
    }

    /// Adds the definitions in the store. Definitions in protobuf cannot be read and are skipped.
    package mutating func learn(from store: ObjectStore) async throws(ObjectStoreError) {
        let resource = Resource(apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition")
        let definitions = try await store.objects(resource, codec: OpaqueCodec()).list()
        learn(
            from: definitions.items.compactMap { item in
                (try? JSONValue(parsing: item.bytes))?.object.map { Unstructured(fields: $0) }
            })
    }

    /// True if the object's kind is known without reading the store.
    package func knows(_ object: Unstructured) -> Bool {
        let group = Self.group(of: object)
        return KubernetesKinds.kind(group: group, kind: object.kind) != nil
            || byKind["\(group)/\(object.kind)"] != nil
    }

    /// The resource of an object.
    package func resource(of object: Unstructured) -> Resource {
        let group = Self.group(of: object)
        if KubernetesKinds.kind(group: group, kind: object.kind) == nil {
            if let known = byKind["\(group)/\(object.kind)"] { return known }
            if let override { return override }
        }
        return Resource(apiVersion: object.apiVersion, kind: object.kind)
    }

    /// The built-in or defined resource for a word that the user typed, as kubectl reads it; nil if there is none.
    package func knownResource(named word: String) -> Resource? {
        if let known = override ?? KubernetesKinds.kind(named: word)?.resource { return known }
        let matching = custom.filter { KubernetesKinds.matches(word, names: $0.names, $0.resource.group) }
        return (matching.first { $0.resource.fullName == word.lowercased() } ?? matching.first)?.resource
    }

    /// The resource for a word that the user typed. `PLURAL.GROUP` needs no definition.
    package func resource(named word: String) throws(CommandError) -> Resource {
        if let known = knownResource(named: word) { return known }
        if word.contains("."), let resource = Self.parse(word) { return resource }
        throw .failure("the store has no kind \"\(word)\": name it as PLURAL.GROUP, or use --resource")
    }

    private static func group(of object: Unstructured) -> String { Resource.group(ofAPIVersion: object.apiVersion) }

    private static func parse(_ text: String) -> Resource? {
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
