import MartletDiagnosis
import MartletPrimitives
import RemoteStore

/// Looks for objects that the API server of a store cannot decode.
struct ObjectCheck {
    static let rule = Rule.undecodableObject
    private static let pageObjects = 200
    /// The doctor reads no more than this, so that it stays quick on a large store.
    private static let bytesMax = 128 << 20
    private static let namedObjectsMax = 5

    private let store: ObjectStore
    private var count = 0
    private var examples: [String] = []
    private var unknownCount = 0
    private var unknownExample: String?

    init(_ store: ObjectStore) { self.store = store }

    /// Adds its finding to the verdict, or says what it could not check.
    mutating func run(_ verdict: inout Verdict) async throws(ObjectStoreError) {
        if let key = try await scan() { verdict.notChecked.append("the objects from \(key) on (too many)") }
        if let unknownExample {
            verdict.notChecked.append(
                "\(counted(unknownCount, "object")) in a format that this version does not know, "
                    + "such as \(unknownExample)")
        }

        guard count > 0 else { return }
        let finding = Finding(
            .critical, Self.rule,
            "The API server cannot decode \(counted(count, "object")): "
                + "\(examples.joined(separator: "; ")).",
            why: "Lists of such a kind fail in all namespaces, and kubectl cannot delete the object.",
            remedy: "Delete each one with this command, giving its kind, name and namespace. Then create it again "
                + "with kubectl:",
            command: "martletctl delete KIND NAME -n NAMESPACE")
        verdict.add([finding])
    }

    /// Scans the objects. Returns the key at which `bytesMax` stopped the scan, or nil if the scan is complete.
    private mutating func scan() async throws(ObjectStoreError) -> String? {
        var start: [UInt8]?
        var bytes = 0
        while true {
            let page = try await store.storage.page(store.root, from: start, limit: Self.pageObjects)
            for record in page.records {
                bytes += record.value.count + record.keyBytes.count
                if bytes > Self.bytesMax { return record.key }

                guard let resource = resource(of: record.key) else { continue }
                if case .unknown = StoredForm(record.value) {
                    unknownCount += 1
                    unknownExample = unknownExample ?? record.key
                }

                guard let fault = Decodability.fault(of: record.value, in: resource) else { continue }
                count += 1
                if count <= Self.namedObjectsMax { examples.append("\(record.key) \(fault)") }
            }

            guard page.count > page.records.count, let last = page.records.last else { return nil }
            start = last.keyBytes + [0]
        }
    }

    /// The built-in or custom resource of a key; nil for keys that hold no objects.
    private func resource(of key: String) -> Resource? {
        let parts = key.split(atByte: "/").dropFirst().map(String.init)
        guard parts.count >= 2 else { return nil }
        if let known = KubernetesKinds.kind(path: parts[0]) ?? KubernetesKinds.kind(path: "\(parts[0])/\(parts[1])") {
            return known.resource
        }
        return parts[0].contains(".") && parts.count > 2 ? Resource(group: parts[0], name: parts[1]) : nil
    }
}
