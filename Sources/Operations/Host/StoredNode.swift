import RemoteStore

/// A Node as an API server has stored it. Source: Kubernetes' `core/v1.Node` (fields: 3 status { 4 conditions { 1 type,
/// 2 status } }), in the envelope that `ObjectHeader` describes.
package struct StoredNode {
    package let name: String
    package let isServer: Bool
    /// True if its kubelet has failed or gone silent.
    package let isDown: Bool

    package init?(_ bytes: [UInt8]) {
        guard let header = ObjectHeader(bytes) else { return nil }
        name = header.name
        isServer = header.labels["node-role.kubernetes.io/control-plane"] != nil

        let conditions: [(type: String?, status: String?)]
        if header.encoding == .json {
            let list = (try? JSONValue(parsing: bytes))?["status"]?["conditions"]?.array ?? []
            conditions = list.map { ($0["type"]?.string, $0["status"]?.string) }
        } else {
            func text(_ number: Int, in message: ArraySlice<UInt8>) -> String? {
                Self.fields(number, in: [message]).first.map { String(decoding: $0, as: UTF8.self) }
            }
            let list = [2, 3, 4].reduce([bytes[4...]]) { Self.fields($1, in: $0) }
            conditions = list.map { (text(1, in: $0), text(2, in: $0)) }
        }

        isDown = conditions.contains { $0.type == "Ready" && $0.status != "True" }
    }

    static func fields(_ wanted: Int, in messages: [ArraySlice<UInt8>]) -> [ArraySlice<UInt8>] {
        var found: [ArraySlice<UInt8>] = []
        for message in messages {
            _ = ProtobufFields.forEach(in: message) { number, field in
                if number == wanted, case .bytes(let content) = field { found.append(content) }
                return true
            }
        }
        return found
    }
}
