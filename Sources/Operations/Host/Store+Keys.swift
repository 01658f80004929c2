import MartletClient
package import MartletHostPlans
import MartletKine
package import MartletMVCC
import MartletPrimitives
import MartletWire
import RemoteStore

/// Reads the keys of a store that no member serves.
extension Store {
    package func count(prefix: String) -> Int {
        let key: [UInt8] = prefix.isEmpty ? [0] : Array(prefix.utf8)
        let end = KeyRange.prefixEnd(Array(prefix.utf8))
        return key.withUnsafeBytes { key in end.withUnsafeBytes { usage(key: key, end: $0).keys } }
    }

    package func forEach(prefix: String, _ body: (_ key: String, _ value: [UInt8]) throws -> Void) throws {
        let end = Bytes(KeyRange.prefixEnd(Array(prefix.utf8)))
        try KineExport.forEachKey(of: self, from: Bytes(utf8: prefix), to: end) { pair, _ in
            try body(String(decoding: pair.key, as: UTF8.self), Array(pair.value))
        }
    }

    package func cluster() throws -> ClusterFacts {
        var namespace: [UInt8]?
        try forEach(prefix: HostKey.systemNamespace) { if $0 == HostKey.systemNamespace { namespace = $1 } }
        var origin: [UInt8]?
        try forEach(prefix: HostKey.etcdOrigin) { if $0 == HostKey.etcdOrigin { origin = $1 } }
        let keyCount = Int64(count(prefix: "") - count(prefix: "/martlet/"))
        return ClusterFacts(namespace: namespace, keyCount: keyCount, origin: origin)
    }

    package func upgradeOrders() throws -> UpgradeOrders {
        var orders = UpgradeOrders()
        var namespaces: [Substring] = []
        try forEach(prefix: UpgradeOrders.planPrefix) { key, value in
            let path = key.dropFirst(UpgradeOrders.planPrefix.count)
            let version = (try? JSONValue(parsing: value))?["spec"]?["version"]?.string
            orders.plans.append(UpgradeOrders.Plan(path: String(path), version: version))
            namespaces.append(path.prefix(beforeByte: "/"))
        }

        for prefix in namespaces.distinct.flatMap({ ["/registry/jobs/\($0)/", "/registry/pods/\($0)/"] }) {
            try forEach(prefix: prefix) { key, value in
                // An encrypted object shows only its name, which the controller begins with "apply".
                let hasLabel = ObjectHeader(value).map { $0.labels[UpgradeOrders.planLabel] != nil }
                if hasLabel ?? key.hasPrefix(prefix + "apply-") { orders.workloadKeys.append(key) }
            }
        }
        return orders
    }
}

extension ClusterFacts {
    /// - Parameter namespace: The stored object `kube-system`, which may be encrypted.
    init(namespace: [UInt8]?, keyCount: Int64, origin: [UInt8]? = nil) {
        let header = namespace.flatMap { ObjectHeader($0) }
        self.init(uid: header?.uid, createdSeconds: header?.creationSeconds, keyCount: keyCount)
        etcdOrigin = origin.flatMap { EtcdOrigin(rawValue: String(decoding: $0, as: UTF8.self)) }
    }
}
