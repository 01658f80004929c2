extension ObjectStore {
    /// True if an API server keeps its objects under this store's prefix. A running API server has a key in
    /// `masterleases`. A stopped one is recognised by its allocations of service addresses and node ports.
    package func hasAPIServer() async throws(ObjectStoreError) -> Bool {
        for path in ["masterleases/", "ranges/serviceips", "ranges/servicenodeports"] {
            do throws(ObjectStoreError) {
                if try await storage.count(root + path) > 0 { return true }
            } catch {
                // A user whose role covers only some objects cannot see these keys.
                guard error.code == .forbidden else { throw error }
            }
        }
        return false
    }
}

/// Judges stored values as an API server's decoder would, as far as that needs neither its schemas nor its keys.
package enum Decodability {
    /// Why an API server cannot decode the value; nil if no reason is visible.
    package static func fault(of bytes: [UInt8], in resource: Resource) -> String? {
        guard StoredForm(bytes) == .plain else { return nil }
        if ObjectHeader.isProtobuf(bytes) { return ObjectHeader(bytes) == nil ? "is damaged protobuf" : nil }

        let parsed =
            bytes.first == UInt8(ascii: "{")
            ? try? JSONValue(parsing: bytes, allowsRepeats: true)
            : try? YAMLDocument.single(String(decoding: bytes, as: UTF8.self)).value
        guard let value = parsed, value.object != nil else { return "is not an object" }

        if KubernetesKinds.kind(group: resource.group, plural: resource.name) == nil {
            return (value["kind"]?.string ?? "").isEmpty ? "has no kind" : nil
        }
        return FieldTypes.problems(of: value, in: resource).first.map { "has the wrong type in \($0.field)" }
    }
}
