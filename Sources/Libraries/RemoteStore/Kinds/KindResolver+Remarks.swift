import MartletPrimitives

/// Judges an object's `apiVersion` and `kind` by what an API server would do with the stored object.
extension KindResolver {
    /// A warning about one field of a manifest, or a reason to refuse the manifest.
    struct Remark {
        let field: String
        let message: String
        /// True if the object must not be stored.
        let isRefusal: Bool
        var isAboutMissingDefinition = false

        static func warning(_ field: String, _ message: String) -> Remark {
            Remark(field: field, message: message, isRefusal: false)
        }

        static func refusal(_ field: String, _ message: String) -> Remark {
            Remark(field: field, message: message, isRefusal: true)
        }
    }

    /// The directories below the prefix that belong to one built-in kind, or to the API server itself.
    private static let reservedDirectories = Set(
        KubernetesKinds.all.map { String($0.resource.path.prefix(beforeByte: "/")) }.filter { !$0.contains(".") }
            + ["masterleases", "peerserverleases", "ranges"])

    /// The warning or refusal for objects of this kind and version; nil if an API server serves them.
    func remark(on kind: ObjectKind, apiVersion: String) -> Remark? {
        let group = Resource.group(ofAPIVersion: apiVersion)
        if let entry = KubernetesKinds.kind(group: group, kind: kind.name) {
            return Self.remark(on: entry, apiVersion: apiVersion)
        }

        let namesakes = KubernetesKinds.all.filter { $0.kind.lowercased() == kind.name.lowercased() }
        if let same = namesakes.first(where: { $0.resource.group == group }) {
            return .refusal("kind", "must be \(same.kind)")
        }

        let isDefined = kind.source == .defined && group.contains(".")
        let hint = namesakes.first.map {
            "\($0.kind) belongs to \($0.apiVersions.first ?? "the group \($0.resource.group)")"
        }
        if let hint, !isDefined, KubernetesKinds.groups.contains(group.lowercased()) {
            return .refusal("apiVersion", "\(hint), not to \(apiVersion)")
        }

        if let collision = collision(of: kind) { return collision }
        if let definition = definitions["\(group)/\(kind.name)"] {
            return Self.remark(on: definition, apiVersion: apiVersion)
        }

        let scope = kind.resource.isNamespaced ? "namespaced" : "cluster-scoped"
        let location =
            kind.source == .guessed
            ? "its scope and plural are guessed (\(scope), \(kind.resource.name))"
            : "it is stored as \(kind.resource.fullName) (\(scope))"
        let outlook = group.contains(".") ? " without one" : ""
        var remark = Remark.warning(
            "kind",
            "\(kind.name) of \(apiVersion) is not built in and has no definition, so \(location). An API server will "
                + "not serve it\(outlook)\(hint.map { ". Kubernetes' own " + $0 } ?? "")")
        remark.isAboutMissingDefinition = true
        return remark
    }

    private static func remark(on entry: KubernetesKinds.Entry, apiVersion: String) -> Remark? {
        if entry.apiVersions.contains(apiVersion) { return nil }
        guard let preferred = entry.apiVersions.first else {
            return .warning("kind", "\(KubernetesKinds.release) serves \(entry.kind) only behind a feature gate")
        }
        return .warning(
            "apiVersion",
            "\(KubernetesKinds.release) serves \(entry.kind) as \(preferred), not as \(apiVersion). An API server that "
                + "does not know this version fails every list of \(entry.resource.name)")
    }

    private static func remark(on definition: KindDefinition, apiVersion: String) -> Remark? {
        guard definition.hasVersion(apiVersion) else {
            return .warning(
                "apiVersion",
                "the definition \(definition.name) has no version \(apiVersion), so an API server fails every list of "
                    + definition.kind.resource.name)
        }
        return definition.isServed ? nil : .warning("apiVersion", "the definition \(definition.name) serves no version")
    }

    /// Refuses a kind whose storage path belongs to other data. An object that is stored among those of another kind
    /// would make an API server's list of that kind fail.
    private func collision(of kind: ObjectKind) -> Remark? {
        let path = kind.resource.path
        let rivals = kind.source == .defined ? [] : definitions.values.filter { $0.kind.resource.path == path }
        if let owner = KubernetesKinds.kind(path: path)?.kind ?? rivals.map(\.kind.name).min() {
            if owner == kind.name { return .refusal("apiVersion", "is not of the group \(kind.resource.group)") }
            return .refusal("kind", "must be \(owner), because \(path) holds the objects of that kind")
        }

        let directory = String(path.prefix(beforeByte: "/"))
        guard Self.reservedDirectories.contains(directory) else { return nil }
        return .refusal("kind", "\(kind.name) would be stored in \(directory), which Kubernetes uses for other data")
    }
}
