import MartletPrimitives

/// Replaces the values of a Secret with their sizes, for output that may reach a log.
///
/// It hides all fields but those known to be harmless, so that a misspelt `stringData` does not leak.
package enum SecretMask {
    private static let harmlessFields: Set<String> = ["apiVersion", "kind", "type", "immutable"]
    /// The fields of Kubernetes' `ObjectMeta` with a single value, and those with a list or a mapping.
    private static let metadataScalars: Set<String> = [
        "name", "generateName", "namespace", "selfLink", "uid", "resourceVersion", "generation", "creationTimestamp",
        "deletionTimestamp", "deletionGracePeriodSeconds",
    ]
    private static let metadataCollections: Set<String> = [
        "labels", "annotations", "finalizers", "managedFields",
    ]
    private static let ownerFields: Set<String> = [
        "apiVersion", "kind", "name", "uid", "controller", "blockOwnerDeletion",
    ]
    /// How gzip and zip data begin in base64. k3s keeps such a copy of each object that it deploys in an annotation.
    private static let compressedPrefixes = ["H4sI", "UEsDB"]
    private static let valueFields = ["data", "stringData"]

    /// True for a Secret, even with a wrong group or a misspelt kind, and for an object that has a Secret among its
    /// `items`. A custom kind that is named Secret counts only if it has `data` or `stringData`.
    package static func applies(to object: Unstructured, in resource: Resource) -> Bool {
        resource.path == "secrets" || mayBeSecret(object)
    }

    static func mayBeSecret(_ object: Unstructured) -> Bool {
        if object["stringData"] != nil { return true }

        let isCustom = Resource.group(ofAPIVersion: object.apiVersion).contains(".")
        let hasData = object["data"] != nil
        if ["secret", "secrets"].contains(object.kind.lowercased()) { return hasData || !isCustom }
        if hasData, !isCustom, !["ConfigMap", "ControllerRevision"].contains(object.kind) { return true }

        return (object["items"]?.array ?? []).contains { mayBeSecret(Unstructured(fields: $0.object ?? [:])) }
    }

    /// The Secret with sizes instead of values.
    ///
    /// - Parameters:
    ///   - other: another version of the Secret.
    ///   - note: marks the values that `other` has differently, because their sizes may be equal.
    package static func masked(_ secret: JSONValue, against other: JSONValue? = nil, note: String = "") -> JSONValue {
        func mask(_ value: JSONValue, _ other: JSONValue?, path: [String]) -> JSONValue {
            let maskedDepth = path.first == "metadata" ? 3 : 2
            if path.count < maskedDepth, var members = value.object {
                for (key, inner) in members { members[key] = mask(inner, other?[key], path: path + [key]) }
                return .object(members)
            }

            guard let size = size(of: value, at: path) else { return value }
            return .string(other == nil || other == value ? "(\(size))" : "(\(size), \(note))")
        }

        return mask(secret, other, path: [])
    }

    /// A Secret's annotations, without the copies of its values that tools keep there.
    package static func masked(annotations: [String: String]) -> [String: String] {
        annotations.mapValues { placeholder(for: .string($0), at: "metadata.annotations") ?? $0 }
    }

    /// What a message shows instead of a field of a Secret; nil if it may show the value.
    static func placeholder(for value: JSONValue, at field: String) -> String? {
        let steps = field.split { $0 == "." || $0 == "[" }.map(String.init)
        guard let size = size(of: value, at: steps) else { return nil }

        guard let members = value.object, valueFields.contains(field) else { return "(\(size))" }
        let sizes = members.sortedMembers.map { "\($0.name) \(placeholder(for: $0.value, at: field + ".") ?? "")" }
        return "{\(sizes.joined(separator: ", "))}"
    }

    /// True for a field that Kubernetes defines, and that is not secret. Unknown fields are hidden, because a wrong
    /// indentation can put secret values into them.
    private static func isHarmless(_ value: JSONValue, at steps: [String]) -> Bool {
        let isScalar = value.object == nil && value.array == nil
        if steps.count == 1 { return isScalar && harmlessFields.contains(steps[0]) }

        guard steps.first == "metadata" else { return false }
        if metadataCollections.contains(steps[1]) { return true }
        if steps[1] == "ownerReferences" { return (value.array ?? [value]).allSatisfy(isOwnerReference) }
        return steps.count == 2 && isScalar && metadataScalars.contains(steps[1])
    }

    private static func isOwnerReference(_ value: JSONValue) -> Bool {
        value.object?.keys.allSatisfy(ownerFields.contains) ?? false
    }

    /// The size to show instead of a value; nil if the value itself may be shown.
    private static func size(of value: JSONValue, at steps: [String]) -> String? {
        // Other tools keep copies of the whole Secret in its annotations.
        if isHarmless(value, at: steps), !hasCopy(value) { return nil }

        var count = value.string?.utf8.count ?? value.bytes.count
        if steps.first == "data", let text = value.string, let bytes = Base64.standard.decode(text.utf8) {
            count = bytes.count
        }
        return count == 1 ? "1 byte" : "\(count) bytes"
    }

    private static func hasCopy(_ value: JSONValue) -> Bool {
        if let members = value.object { return members.values.contains(where: hasCopy) }
        guard let text = value.string else { return false }

        let isCompressed = compressedPrefixes.contains { text.hasPrefix($0) }
        return isCompressed || valueFields.contains { text.contains("\"\($0)\"") }
    }
}
