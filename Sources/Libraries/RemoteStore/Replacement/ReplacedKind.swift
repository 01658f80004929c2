/// What a replacement must know of its object's kind.
package struct ReplacedKind {
    let resource: Resource
    /// The `spec` of a custom kind's definition; nil if there is none that can be read.
    private let definition: [String: JSONValue]?

    /// - Parameter definition: The stored CustomResourceDefinition of a custom kind.
    package init(_ resource: Resource, definition: [UInt8]?) {
        self.resource = resource
        self.definition = definition.flatMap { try? ObjectFormat.parse($0) }?["spec"]?.object
    }

    /// True for a custom kind whose objects the API server converts by changing only their `apiVersion`.
    var hasInterchangeableVersions: Bool {
        guard let definition else { return false }
        return definition["conversion"]?["strategy"]?.string != "Webhook"
    }

    /// True if the status is a subresource, which a replacement does not change; nil if that is unknown.
    ///
    /// - Parameter apiVersion: Nil for any version.
    package func hasSeparateStatus(in apiVersion: String?) -> Bool? {
        if let definition {
            // Definitions are stored as v1beta1, which has the subresources in `spec` if all versions share them.
            let versions = (definition["versions"]?.array ?? []).filter { version in
                apiVersion == nil || apiVersion == "\(resource.group)/\(version["name"]?.string ?? "")"
            }
            return (versions + [.object(definition)]).contains { $0["subresources"]?["status"]?.object != nil }
        }

        // The table of fields lacks these two groups, because their objects are stored as JSON.
        if ["apiextensions.k8s.io", "apiregistration.k8s.io"].contains(resource.group) { return true }

        let table = FieldTable.kubernetes
        guard let entry = KubernetesKinds.kind(group: resource.group, plural: resource.name),
            let version = apiVersion ?? entry.apiVersions.first, let index = table.indices["\(version).\(entry.kind)"]
        else { return nil }
        return table.messages[index].fields.values.contains { $0.name == "status" }
    }
}
