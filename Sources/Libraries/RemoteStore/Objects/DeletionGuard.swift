/// Keeps `delete` and pruning from removing objects that Kubernetes would treat with more care.
package struct DeletionGuard: Sendable {
    /// True if an API server uses the store, and the caller does not bypass it.
    package var isProtected = false
    package var allowsProtobuf = false
    package var ignoresFinalizers = false

    package init() {}

    /// Why the object must stay, as the text that follows its name; nil if it may be deleted.
    package func objection(to bytes: [UInt8], in resource: Resource, names: OptionNames) -> String? {
        let isProtobuf = ObjectHeader(bytes)?.encoding == .protobuf

        // A caller who allows the deletion of protobuf objects has already chosen to bypass the API server for them.
        let bypassesAPIServer = isProtobuf && allowsProtobuf
        if isProtected, !bypassesAPIServer, Decodability.fault(of: bytes, in: resource) == nil {
            return ": " + names.refusal(of: "delete")
        }

        if isProtobuf, !allowsProtobuf {
            return " is an API server's protobuf; use \(names.allowProtobuf) to delete it"
        }

        let finalizers = (try? JSONValue(parsing: bytes))?["metadata"]?["finalizers"]?.array ?? []
        guard !finalizers.isEmpty, !ignoresFinalizers else { return nil }
        let list = finalizers.compactMap(\.string).joined(separator: ", ")
        return " has finalizers (\(list)); use \(names.ignoreFinalizers) to delete it anyway"
    }
}
