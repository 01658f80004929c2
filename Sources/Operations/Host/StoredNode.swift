import RemoteStore

/// A Node as an API server has stored it.
package struct StoredNode {
    package let name: String
    package let isServer: Bool
    /// True if its kubelet has failed or gone silent.
    package let isDown: Bool

    package init?(_ bytes: [UInt8]) {
        guard let header = ObjectHeader(bytes) else { return nil }
        name = header.name
        isServer = header.labels["node-role.kubernetes.io/control-plane"] != nil

        let status: JSONValue? = (try? DecodedObject(bytes))?.object.fields["status"]
        let conditions: [JSONValue] = status?["conditions"]?.array ?? []
        isDown = conditions.contains { $0["type"]?.string == "Ready" && $0["status"]?.string != "True" }
    }
}
