/// Compares two stored values of an object, in whatever format they are.
package struct VersionDiff {
    /// A stored value, split into what can be shown and what can only be compared.
    private struct Content {
        var object: Unstructured?
        var opaque: (bytes: [UInt8], description: String)?
    }

    /// These fields would repeat or bury the real change.
    private static let omittedMetadata = ["uid", "creationTimestamp", "generation", "resourceVersion", "managedFields"]

    private let resource: Resource
    private let showsSecrets: Bool

    package init(resource: Resource, showsSecrets: Bool) {
        self.resource = resource
        self.showsSecrets = showsSecrets
    }

    /// A unified diff with headings; empty without a difference. A nil value stands for a missing object.
    package func text(from old: [UInt8]?, at oldRevision: Int64, to new: [UInt8]?, at newRevision: Int64) -> String {
        let hunks = hunks(from: old, to: new)
        return hunks.isEmpty ? "" : "--- revision \(oldRevision)\n+++ revision \(newRevision)\n" + hunks
    }

    package func hunks(from old: [UInt8]?, to new: [UInt8]?) -> String {
        let before = old.map(Self.content) ?? Content()
        let after = new.map(Self.content) ?? Content()
        let isSecret = [before, after].compactMap(\.object).contains { SecretMask.applies(to: $0, in: resource) }

        func yaml(_ content: Content, against other: Content, note: String) -> String {
            var text = ""
            if var fields = content.object?.fields {
                if isSecret, !showsSecrets {
                    fields = SecretMask.masked(fields, against: other.object?.fields, note: note)
                }
                text = YAMLWriter.text(of: fields)
            }

            guard let opaque = content.opaque else { return text }
            let hasChanged = other.opaque != nil && other.opaque?.bytes != opaque.bytes
            let description = ControlCharacters.escaped(opaque.description, keepsLayout: false)
            return text + "# \(description): \(opaque.bytes.count) bytes\(hasChanged ? ", " + note : "")\n"
        }

        return LineDiff.unified(
            from: yaml(before, against: after, note: "before"), to: yaml(after, against: before, note: "after"))
    }

    private static func content(of bytes: [UInt8]) -> Content {
        let form = StoredForm(bytes)
        guard form == .plain else { return Content(opaque: (bytes, form.description)) }

        let decoded: DecodedObject
        do throws(ObjectStoreError) {
            decoded = try DecodedObject(bytes)
        } catch {
            // The message of a text's parser could quote a Secret.
            guard ObjectHeader.isProtobuf(bytes) else { return Content(opaque: (bytes, "not an object")) }
            guard let header = ObjectHeader(bytes) else { return Content(opaque: (bytes, error.message)) }
            return content(of: ProtobufMessage(bytes: bytes[4...])[2], header: header, problem: error.message)
        }

        var object = LastApplied.removed(from: decoded.object)
        for field in omittedMetadata { object["metadata"]?[field] = .none }

        let unknown = decoded.unknownFields
        guard !unknown.isEmpty else { return Content(object: object) }
        return Content(object: object, opaque: (unknown.flatMap(\.bytes), DecodedObject.describe(unknown)))
    }

    /// The metadata of protobuf that cannot be decoded whole.
    ///
    /// Source: `ObjectMeta` (9 deletionTimestamp, 13 ownerReferences, 14 finalizers) in apimachinery.
    private static func content(of message: ProtobufMessage, header: ObjectHeader, problem: String) -> Content {
        var object = Unstructured(
            apiVersion: header.apiVersion, kind: header.kind, name: header.name, namespace: header.namespace)
        object.labels = header.labels
        object.annotations = header.annotations
        // Here the generation is the only sign that the specification has changed, and not just the status.
        if header.generation != 0 { object.generation = header.generation }

        let metadata = message[1]
        let finalizers = metadata.all(14).map { JSONValue.string($0.string) }
        let owners = metadata.all(13).map {
            JSONValue.object(["kind": .string($0.text(1)), "name": .string($0.text(3))])
        }
        if !finalizers.isEmpty { object["metadata"]?["finalizers"] = .array(finalizers) }
        if !owners.isEmpty { object["metadata"]?["ownerReferences"] = .array(owners) }
        if !metadata.all(9).isEmpty { object["metadata"]?["deletionTimestamp"] = "(set)" }

        // An API server writes the fields in the order of their numbers, so all others follow the metadata.
        let rest = metadata.bytes.isEmpty ? message.bytes : message.bytes[metadata.bytes.endIndex...]
        return Content(object: LastApplied.removed(from: object), opaque: (Array(rest), "other fields (\(problem))"))
    }
}
