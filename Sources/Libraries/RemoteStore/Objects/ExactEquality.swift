// Names and values are equal only if they have the same bytes; see ExactText.swift. The synthesized hashes remain
// valid, because strings with the same bytes also have the same hash.

extension JSONValue {
    public static func == (left: JSONValue, right: JSONValue) -> Bool {
        switch (left, right) {
        case (.null, .null): true
        case (.bool(let left), .bool(let right)): left == right
        case (.integer(let left), .integer(let right)): left == right
        case (.number(let left), .number(let right)): left == right
        case (.string(let left), .string(let right)): left.hasSameBytes(as: right)
        case (.array(let left), .array(let right)): left == right
        case (.object(let left), .object(let right)): left.hasSameMembers(as: right, by: ==)
        default: false
        }
    }
}

extension ObjectIdentity {
    public static func == (left: ObjectIdentity, right: ObjectIdentity) -> Bool {
        left.resourceVersion == right.resourceVersion
            && haveSameBytes([left.namespace, left.name, left.uid], [right.namespace, right.name, right.uid])
    }
}

extension OwnerReference {
    public static func == (left: OwnerReference, right: OwnerReference) -> Bool {
        left.controller == right.controller && left.blockOwnerDeletion == right.blockOwnerDeletion
            && haveSameBytes(left.texts, right.texts)
    }

    private var texts: [String?] { [apiVersion, kind, name, uid] }
}

extension ObjectMetadata {
    public static func == (left: ObjectMetadata, right: ObjectMetadata) -> Bool {
        guard left.resourceVersion == right.resourceVersion, left.generation == right.generation,
            left.deletionGracePeriodSeconds == right.deletionGracePeriodSeconds,
            left.ownerReferences == right.ownerReferences, left.managedFields == right.managedFields
        else { return false }

        return haveSameBytes(left.texts, right.texts) && haveSameBytes(left.finalizers, right.finalizers)
            && left.labels.hasSameBytes(as: right.labels) && left.annotations.hasSameBytes(as: right.annotations)
    }

    private var texts: [String?] { [name, namespace, uid, creationTimestamp, deletionTimestamp] }
}

extension ObjectHeader {
    public static func == (left: ObjectHeader, right: ObjectHeader) -> Bool {
        guard left.encoding == right.encoding, left.generation == right.generation,
            left.creationSeconds == right.creationSeconds
        else { return false }

        return haveSameBytes(left.texts, right.texts) && left.labels.hasSameBytes(as: right.labels)
            && left.annotations.hasSameBytes(as: right.annotations)
    }

    private var texts: [String?] { [apiVersion, kind, name, namespace, uid] }
}
