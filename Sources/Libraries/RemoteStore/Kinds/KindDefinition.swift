/// What a CustomResourceDefinition says about the storage path and the versions of its objects.
struct KindDefinition: Sendable {
    /// The resource that holds the definitions themselves.
    static let resource = Resource(apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition")

    let kind: ObjectKind
    /// The words that users type for the kind.
    let names: Set<String>
    let versions: [String]
    let isServed: Bool

    /// The name that an API server expects the definition to have.
    var name: String { kind.resource.fullName }

    /// Returns nil for other objects, and for a definition that names no usable path.
    init?(_ object: Unstructured) {
        guard object.kind == "CustomResourceDefinition", let spec = object["spec"], let group = spec["group"]?.string,
            let names = spec["names"], let name = names["kind"]?.string, let plural = names["plural"]?.string,
            !plural.isEmpty, !(group + plural).utf8.contains(UInt8(ascii: "/"))
        else { return nil }

        let resource = Resource(group: group, name: plural, isNamespaced: spec["scope"]?.string != "Cluster")
        kind = ObjectKind(name: name, resource: resource, source: .defined)

        let shortNames = (names["shortNames"]?.array ?? []).compactMap(\.string)
        self.names = Set([plural, names["singular"]?.string, name.lowercased()].compactMap { $0 } + shortNames)

        let versions = spec["versions"]?.array ?? []
        // Definitions of v1beta1 could name a single version.
        self.versions = versions.compactMap { $0["name"]?.string } + [spec["version"]?.string].compactMap { $0 }
        isServed = versions.contains { $0["served"] == true } || spec["version"] != nil
    }

    func hasVersion(_ apiVersion: String) -> Bool { versions.contains { "\(kind.resource.group)/\($0)" == apiVersion } }

    /// Why an API server would not find the objects of this definition; nil if no reason is visible.
    static func remark(on object: Unstructured) -> KindResolver.Remark? {
        let effect = "so an API server will not serve this kind"
        guard let definition = KindDefinition(object) else {
            return .warning("spec", "has no valid group, names.kind and names.plural, \(effect)")
        }

        if !definition.kind.resource.group.contains(".") { return .warning("spec.group", "has no dot, \(effect)") }
        if object.name != definition.name { return .warning("metadata.name", "is not \(definition.name), \(effect)") }
        guard ["Cluster", "Namespaced"].contains(object["spec"]?["scope"]?.string ?? "") else {
            return .warning("spec.scope", "is neither Cluster nor Namespaced; the objects are stored with a namespace")
        }
        return nil
    }
}
