/// A Swift type whose values are stored as objects.
///
/// ```swift
/// struct Widget: ResourceObject {
///     static let resource = Resource(group: "example.com", name: "widgets")
///
///     var apiVersion = "example.com/v1"
///     var kind = "Widget"
///     var metadata: ObjectMetadata
///     var size: Int
/// }
/// ```
///
/// ``ObjectCollection/patch(_:namespace:preconditions:timeToLive:change:)`` keeps the stored fields that the type does
/// not declare. The other updates drop them.
public protocol ResourceObject: Codable, Sendable {
    /// The resource that holds the objects of this type.
    static var resource: Resource { get }

    var apiVersion: String { get }
    var kind: String { get }
    var metadata: ObjectMetadata { get set }
}

/// An object of any kind, as a tree of all its fields.
public struct Unstructured: Sendable, Hashable {
    /// All fields. The value is always a JSON object.
    public var fields: JSONValue

    /// An object with these fields.
    public init(fields: [String: JSONValue]) { self.fields = .object(fields) }

    /// A new object with a name and no other fields.
    public init(apiVersion: String, kind: String, name: String, namespace: String? = nil) {
        fields = ["apiVersion": .string(apiVersion), "kind": .string(kind), "metadata": ["name": .string(name)]]
        self.namespace = namespace
    }

    /// A field of the object itself: `object["spec"]?["replicas"]`.
    public subscript(key: String) -> JSONValue? {
        get { fields[key] }
        set { fields[key] = newValue }
    }

    public var apiVersion: String {
        get { fields["apiVersion"]?.string ?? "" }
        set { fields["apiVersion"] = .string(newValue) }
    }

    public var kind: String {
        get { fields["kind"]?.string ?? "" }
        set { fields["kind"] = .string(newValue) }
    }

    public var name: String {
        get { metadata("name") ?? "" }
        set { setMetadata("name", .string(newValue)) }
    }

    public var namespace: String? {
        get { metadata("namespace") }
        set { setMetadata("namespace", newValue.map { .string($0) }) }
    }

    public var uid: String? {
        get { metadata("uid") }
        set { setMetadata("uid", newValue.map { .string($0) }) }
    }

    public var resourceVersion: ResourceVersion? {
        get { metadata("resourceVersion").flatMap { ResourceVersion($0) } }
        set { setMetadata("resourceVersion", newValue.map { .string($0.description) }) }
    }

    public var generation: Int64? {
        get { fields["metadata"]?["generation"]?.integer }
        set { setMetadata("generation", newValue.map { .integer($0) }) }
    }

    public var creationTimestamp: String? {
        get { metadata("creationTimestamp") }
        set { setMetadata("creationTimestamp", newValue.map { .string($0) }) }
    }

    public var labels: [String: String] {
        get { texts("labels") }
        set { setTexts("labels", newValue) }
    }

    public var annotations: [String: String] {
        get { texts("annotations") }
        set { setTexts("annotations", newValue) }
    }

    /// Sets uid, creation time and generation if they are missing.
    package mutating func prepareForCreation() {
        uid = uid ?? ObjectIdentity.newUID()
        creationTimestamp = creationTimestamp ?? ObjectIdentity.now()
        generation = generation ?? 1
    }

    /// Restores the fields that an update may not change, and increments the generation if anything but metadata and
    /// status differs.
    package mutating func prepareForUpdate(from stored: Unstructured) {
        uid = stored.uid ?? uid
        creationTimestamp = stored.creationTimestamp ?? creationTimestamp

        guard let before = stored.generation else { return }
        let hasChanged = Self.desiredState(self) != Self.desiredState(stored)
        // A manifest can set any generation, including the largest.
        generation = hasChanged && before < .max ? before + 1 : before
    }

    private static func desiredState(_ object: Unstructured) -> JSONValue {
        .object((object.fields.object ?? [:]).filter { $0.key != "metadata" && $0.key != "status" })
    }

    private func metadata(_ key: String) -> String? { fields["metadata"]?[key]?.string }

    private mutating func setMetadata(_ key: String, _ value: JSONValue?) {
        var metadata = fields["metadata"] ?? .object([:])
        metadata[key] = value
        fields["metadata"] = metadata
    }

    private func texts(_ key: String) -> [String: String] {
        fields["metadata"]?[key]?.object?.compactMapValues(\.string) ?? [:]
    }

    private mutating func setTexts(_ key: String, _ texts: [String: String]) {
        setMetadata(key, texts.isEmpty ? nil : .object(texts.mapValues { .string($0) }))
    }
}

/// An object as its stored bytes, for programs that pass objects on without decoding them. API servers store built-in
/// kinds as protobuf, with the prefix `k8s` and a zero byte.
public struct OpaqueObject: Sendable, Hashable {
    /// The object's namespace and name. If the object was read from the store, the identity includes its version. The
    /// uid of the stored object is in ``header``.
    public var identity: ObjectIdentity
    /// The stored bytes.
    public var bytes: [UInt8]

    public init(name: String, namespace: String? = nil, bytes: [UInt8]) {
        identity = ObjectIdentity(namespace: namespace, name: name)
        self.bytes = bytes
    }

    init(identity: ObjectIdentity, bytes: [UInt8]) {
        self.identity = identity
        self.bytes = bytes
    }

    /// The object's type and metadata; nil if the bytes are neither JSON nor Kubernetes' protobuf.
    public var header: ObjectHeader? { ObjectHeader(bytes) }
}
