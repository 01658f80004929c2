import FoundationEssentials
import MartletPrimitives

/// The `metadata` of an object.
public struct ObjectMetadata: Sendable, Hashable {
    /// Unique among the objects of a resource, in its namespace.
    public var name: String
    /// Nil for objects that belong to no namespace.
    public var namespace: String?
    /// Distinguishes the object from earlier ones with the same name. Set by the store at creation.
    public var uid: String?
    /// The version that was read; nil in a new object. The field is not stored, because it is the revision of the
    /// write.
    public var resourceVersion: ResourceVersion?
    /// Increases when the desired state changes. Set by the store.
    public var generation: Int64?
    /// Creation time in RFC 3339 format. Set by the store.
    public var creationTimestamp: String?
    /// The time of the deletion request. The object exists until it has no finalizers.
    public var deletionTimestamp: String?
    public var deletionGracePeriodSeconds: Int64?
    public var labels: [String: String]
    public var annotations: [String: String]
    /// The controllers that must finish their cleanup before the object is deleted.
    public var finalizers: [String]
    public var ownerReferences: [OwnerReference]
    /// The API server's record of field owners, kept unchanged.
    public var managedFields: [JSONValue]

    public init(
        name: String, namespace: String? = nil, labels: [String: String] = [:], annotations: [String: String] = [:],
        ownerReferences: [OwnerReference] = []
    ) {
        self.name = name
        self.namespace = namespace
        self.labels = labels
        self.annotations = annotations
        self.ownerReferences = ownerReferences
        finalizers = []
        managedFields = []
    }

    /// Sets uid, creation time and generation if they are missing.
    mutating func prepareForCreation() {
        uid = uid ?? ObjectIdentity.newUID()
        creationTimestamp = creationTimestamp ?? ObjectIdentity.now()
        generation = generation ?? 1
    }

    /// Restores the fields that an update may not change.
    mutating func prepareForUpdate(from stored: ObjectMetadata) {
        uid = stored.uid ?? uid
        creationTimestamp = stored.creationTimestamp ?? creationTimestamp
        generation = generation ?? stored.generation
    }
}

/// A reference to the object that owns this one.
public struct OwnerReference: Codable, Sendable, Hashable {
    public var apiVersion: String
    public var kind: String
    public var name: String
    public var uid: String
    /// This owner is the managing controller.
    public var controller: Bool?
    public var blockOwnerDeletion: Bool?

    public init(apiVersion: String, kind: String, name: String, uid: String, controller: Bool? = nil) {
        self.apiVersion = apiVersion
        self.kind = kind
        self.name = name
        self.uid = uid
        self.controller = controller
    }
}

extension ObjectMetadata: Codable {
    private enum CodingKeys: String, CodingKey {
        case name, namespace, uid, resourceVersion, generation, creationTimestamp, deletionTimestamp
        case deletionGracePeriodSeconds, labels, annotations, finalizers, ownerReferences, managedFields
    }

    public init(from decoder: any Decoder) throws {
        let container = try decoder.container(keyedBy: CodingKeys.self)
        name = try container.decodeIfPresent(String.self, forKey: .name) ?? ""
        namespace = try container.decodeIfPresent(String.self, forKey: .namespace)
        uid = try container.decodeIfPresent(String.self, forKey: .uid)

        // Some clients write an empty string instead of no value.
        let version = try container.decodeIfPresent(String.self, forKey: .resourceVersion)
        resourceVersion =
            version?.isEmpty ?? true
            ? nil : try container.decode(ResourceVersion.self, forKey: .resourceVersion)

        generation = try container.decodeIfPresent(Int64.self, forKey: .generation)
        creationTimestamp = try container.decodeIfPresent(String.self, forKey: .creationTimestamp)
        deletionTimestamp = try container.decodeIfPresent(String.self, forKey: .deletionTimestamp)
        deletionGracePeriodSeconds = try container.decodeIfPresent(Int64.self, forKey: .deletionGracePeriodSeconds)
        labels = try container.decodeIfPresent([String: String].self, forKey: .labels) ?? [:]
        annotations = try container.decodeIfPresent([String: String].self, forKey: .annotations) ?? [:]
        finalizers = try container.decodeIfPresent([String].self, forKey: .finalizers) ?? []
        ownerReferences = try container.decodeIfPresent([OwnerReference].self, forKey: .ownerReferences) ?? []
        managedFields = try container.decodeIfPresent([JSONValue].self, forKey: .managedFields) ?? []
    }

    public func encode(to encoder: any Encoder) throws {
        var container = encoder.container(keyedBy: CodingKeys.self)
        try container.encode(name, forKey: .name)
        try container.encodeIfPresent(namespace, forKey: .namespace)
        try container.encodeIfPresent(uid, forKey: .uid)
        try container.encodeIfPresent(resourceVersion, forKey: .resourceVersion)
        try container.encodeIfPresent(generation, forKey: .generation)
        try container.encodeIfPresent(creationTimestamp, forKey: .creationTimestamp)
        try container.encodeIfPresent(deletionTimestamp, forKey: .deletionTimestamp)
        try container.encodeIfPresent(deletionGracePeriodSeconds, forKey: .deletionGracePeriodSeconds)

        if !labels.isEmpty { try container.encode(labels, forKey: .labels) }
        if !annotations.isEmpty { try container.encode(annotations, forKey: .annotations) }
        if !finalizers.isEmpty { try container.encode(finalizers, forKey: .finalizers) }
        if !ownerReferences.isEmpty { try container.encode(ownerReferences, forKey: .ownerReferences) }
        if !managedFields.isEmpty { try container.encode(managedFields, forKey: .managedFields) }
    }
}

/// The identity of a stored object: namespace, name, uid and version.
public struct ObjectIdentity: Sendable, Hashable {
    /// Nil for objects that belong to no namespace.
    public var namespace: String?
    public var name: String
    /// Nil if the object has no uid or the codec cannot read it.
    public var uid: String?
    /// Nil in an object that was not read from the store.
    public var resourceVersion: ResourceVersion?

    public init(namespace: String?, name: String, uid: String? = nil, resourceVersion: ResourceVersion? = nil) {
        self.namespace = namespace
        self.name = name
        self.uid = uid
        self.resourceVersion = resourceVersion
    }

    /// A new random UUID, in lower case.
    package static func newUID() -> String { UUID().uuidString.lowercased() }

    /// The current time in RFC 3339 format, in whole seconds.
    package static func now() -> String { UTCTime.text(Int(Date().timeIntervalSince1970)) }
}
