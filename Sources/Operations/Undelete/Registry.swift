package import MartletPrimitives
package import RemoteStore

/// The resource, namespace and name of an object, as parsed from its key.
package struct ObjectLocation {
    package let resource: Resource
    let isCustom: Bool
    package let namespace: String?
    package let name: String

    /// The plural name of a built-in resource, such as `pods`; empty for a custom resource.
    var builtInName: String { isCustom ? "" : resource.name }
    var isNamespace: Bool { builtInName == "namespaces" }
    var isDefinition: Bool { builtInName == "customresourcedefinitions" }
    var isContainer: Bool { isNamespace || isDefinition }
    /// `NAMESPACE/NAME`, or only the name.
    package var fullName: String { namespace.map { "\($0)/\(name)" } ?? name }
}

/// The keys of an API server: `ROOT/PATH/NAMESPACE/NAME`, or `ROOT/PATH/NAME`.
package struct Registry {
    /// The prefix of all its keys, with a slash at its end.
    let root: String

    package init(root: String) { self.root = root }

    var namespaces: String { root + "namespaces/" }
    var definitions: String { root + "apiextensions.k8s.io/customresourcedefinitions/" }
    /// This namespace lives as long as its cluster, so its UID tells clusters apart.
    var systemNamespaceKey: Bytes { Bytes(utf8: namespaces + "kube-system") }

    /// Returns nil for a key of another form.
    package func location(of key: Bytes) -> ObjectLocation? {
        guard key.array.starts(with: root.utf8) else { return nil }
        let parts = key.array.dropFirst(root.utf8.count)
            .split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count >= 2 else { return nil }

        let hasGroup = parts[0].utf8.contains(UInt8(ascii: "."))
        let depth = hasGroup || parts[0] == "services" ? 2 : 1
        let names = parts.dropFirst(depth)
        guard names.count == 1 || names.count == 2, let name = names.last, !name.isEmpty else { return nil }

        let path = parts[..<depth].joined(separator: "/")
        let known = KubernetesKinds.kind(path: path)?.resource
        let other = Resource(
            group: hasGroup ? parts[0] : "", name: parts[depth - 1], isNamespaced: names.count == 2, path: path)
        return ObjectLocation(
            resource: known ?? other, isCustom: known == nil && hasGroup,
            namespace: names.count == 2 ? names.first : nil, name: name)
    }

    /// The keys of the namespace and of the definition, without which an object cannot exist.
    func containers(of location: ObjectLocation?) -> [Bytes] {
        guard let location else { return [] }
        return [location.namespace.map { Bytes(utf8: namespaces + $0) }, definition(of: location)].compactMap { $0 }
    }

    func definition(of location: ObjectLocation) -> Bytes? {
        location.isCustom ? Bytes(utf8: definitions + location.resource.fullName) : nil
    }

    /// - Parameter fullName: `NAMESPACE/NAME`.
    func serviceKey(_ fullName: String) -> Bytes { Bytes(utf8: root + "services/specs/" + fullName) }

    /// - Parameter fullName: `NAMESPACE/NAME`.
    func claimKey(_ fullName: String) -> Bytes { Bytes(utf8: root + "persistentvolumeclaims/" + fullName) }

    func volumeKey(_ name: String) -> Bytes { Bytes(utf8: root + "persistentvolumes/" + name) }

    /// Names a key for people: `deployments.apps shop/web`.
    package func title(of key: Bytes) -> String {
        guard let location = location(of: key) else { return key.description }
        if location.isNamespace { return "namespace \(location.name)" }
        return location.isDefinition
            ? "definition \(location.name)" : "\(location.resource.fullName) \(location.fullName)"
    }
}
