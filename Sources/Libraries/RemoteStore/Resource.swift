import MartletPrimitives

/// A resource type: the path of its objects in the store, and whether they have namespaces.
public struct Resource: Sendable, Hashable {
    /// The API group, empty for the core group.
    public let group: String
    /// The plural name, in lower case.
    public let name: String
    /// True if objects belong to namespaces.
    public let isNamespaced: Bool
    /// The path of the objects below the store's prefix, without slashes at its ends: `pods`, `services/specs`,
    /// `example.com/widgets`.
    public let path: String

    /// A resource with the API server's path for this group and plural name. The path of a built-in resource is its
    /// name, with historical exceptions such as `minions` for nodes. The path of other resources is group and name.
    public init(group: String = "", name: String, isNamespaced: Bool = true) {
        if let known = KubernetesKinds.kind(group: group, plural: name) {
            self = known.resource
        } else {
            self.init(
                group: group, name: name, isNamespaced: isNamespaced, path: group.isEmpty ? name : "\(group)/\(name)")
        }
    }

    /// A resource with an explicit path.
    public init(group: String, name: String, isNamespaced: Bool, path: String) {
        self.group = group
        self.name = name
        self.isNamespaced = isNamespaced
        self.path = path
    }

    /// The resource of a kind. Built-in kinds are looked up; for other kinds the name is the English plural, so `Proxy`
    /// in `example.com/v1` is `proxies.example.com`. `isNamespaced` applies to unknown kinds only.
    public init(apiVersion: String, kind: String, isNamespaced: Bool = true) {
        let group = Self.group(ofAPIVersion: apiVersion)
        if let known = KubernetesKinds.kind(group: group, kind: kind) {
            self = known.resource
        } else {
            self.init(group: group, name: Self.plural(of: kind.lowercased()), isNamespaced: isNamespaced)
        }
    }

    /// Name and group, as Kubernetes names resources in full: `deployments.apps`.
    public var fullName: String { group.isEmpty ? name : "\(name).\(group)" }

    /// An object's name in kubectl's form: `deployment.apps/web`.
    package func title(kind: String, name: String) -> String {
        "\(kind.lowercased())\(group.isEmpty ? "" : "." + group)/\(name)"
    }

    /// The same path, for keys with or without a namespace.
    func scoped(isNamespaced: Bool) -> Resource {
        Resource(group: group, name: name, isNamespaced: isNamespaced, path: path)
    }

    /// The part of an API version before the slash; empty for the core group.
    package static func group(ofAPIVersion apiVersion: String) -> String {
        apiVersion.contains("/") ? String(apiVersion.prefix(beforeByte: "/")) : ""
    }

    /// The plural of a word in lower case.
    package static func plural(of word: String) -> String {
        guard let last = word.last else { return word }
        if word.hasSuffix("endpoints") { return word }
        if "sx".contains(last) || word.hasSuffix("ch") || word.hasSuffix("sh") { return word + "es" }
        if last == "y", let before = word.dropLast().last, !"aeiou".contains(before) { return word.dropLast() + "ies" }
        return word + "s"
    }
}

/// Maps objects to keys: `PREFIX/PATH/NAMESPACE/NAME`, or without a namespace `PREFIX/PATH/NAME`.
struct KeyLayout: Sendable, Hashable {
    /// The prefix of all keys, with a slash at its end.
    let root: String

    /// Takes the API server's `--etcd-prefix`, with or without slashes at its ends.
    init(prefix: String) {
        let parts = prefix.split(atByte: "/")
        root = parts.isEmpty ? "/" : "/" + parts.joined(separator: "/") + "/"
    }

    /// The prefix of all objects of a resource, or of those in one namespace.
    func prefix(_ resource: Resource, namespace: String?) throws(ObjectStoreError) -> String {
        guard let namespace else { return root + resource.path + "/" }
        guard resource.isNamespaced else { throw .invalid("\(resource.fullName) have no namespaces") }
        try Self.check(namespace, "namespace")
        return root + resource.path + "/" + namespace + "/"
    }

    /// The key of one object.
    func key(_ resource: Resource, namespace: String?, name: String) throws(ObjectStoreError) -> String {
        if resource.isNamespaced, namespace == nil {
            throw .invalid("\(resource.fullName) \"\(name)\": a namespace is needed")
        }

        try Self.check(name, "name")
        return try prefix(resource, namespace: namespace) + name
    }

    /// The namespace and name in a key below the resource's path; nil for other keys. The key need not fit the
    /// resource's scope, so that an object whose scope was guessed wrongly fails no list or watch.
    func split(_ key: String, _ resource: Resource) -> (namespace: String?, name: String)? {
        let start = root + resource.path + "/"
        guard key.utf8.starts(with: start.utf8) else { return nil }

        // The key is split as bytes, because a slash and a following combining accent would form one `Character`.
        let parts = key.utf8.dropFirst(start.utf8.count)
            .split(separator: UInt8(ascii: "/"), maxSplits: 1, omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        return parts.count == 2 ? (parts[0], parts[1]) : (nil, parts[0])
    }

    /// Rejects names that would change the structure of the key. Source: Kubernetes' rule for path segments.
    private static func check(_ part: String, _ what: String) throws(ObjectStoreError) {
        if part.isEmpty { throw .invalid("the \(what) is empty") }
        if part == "." || part == ".." { throw .invalid("the \(what) may not be \"\(part)\"") }
        if part.utf8.contains(where: { "/%".utf8.contains($0) }) {
            throw .invalid("the \(what) \"\(part)\" contains / or %")
        }
    }
}
