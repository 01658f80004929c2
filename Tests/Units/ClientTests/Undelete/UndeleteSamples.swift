import MartletBackups
import MartletPrimitives
import RemoteStore

@testable import MartletUndelete

/// Keys and values for the tests of `undelete`. A path is a key without `/registry/`.
enum UndeleteSamples {
    static let registry = Registry(root: "/registry/")
    static let widgets = "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com"
    static let compressed = Bytes(utf8: "\0k8s\u{1}abc")

    static func key(_ path: String) -> Bytes { Bytes(utf8: registry.root + path) }
    static func path(_ key: Bytes) -> String { String(key.description.dropFirst(registry.root.count)) }
    static func encrypted(_ keyName: String) -> Bytes { Bytes(utf8: "k8s:enc:aescbc:v1:\(keyName):\u{1}") }

    static func scope(_ path: String) -> UndeleteScope {
        UndeleteScope(key(path), isPrefix: path.hasSuffix("/"), in: registry)
    }

    /// An object in JSON. Each owner is its controller.
    static func value(
        uid: String = "", owners: [String] = [], isTerminating: Bool = false, apiVersion: String = "v1",
        kind: String = "Thing", spec: JSONValue = [:]
    ) -> Bytes {
        var metadata: JSONValue = [
            "uid": .string(uid), "ownerReferences": .array(owners.map { ["uid": .string($0), "controller": true] }),
        ]
        if isTerminating { metadata["deletionTimestamp"] = "2026-01-31T12:00:00Z" }

        let object: JSONValue = [
            "apiVersion": .string(apiVersion), "kind": .string(kind), "metadata": metadata, "spec": spec,
        ]
        return Bytes(object.bytes)
    }

    static func object(_ path: String, _ value: Bytes, hasLease: Bool = false, revision: Int64 = 2) -> StoredObject {
        let record = KeyRecord(key: key(path), value: value, revision: revision, createRevision: 2, hasLease: hasLease)
        return StoredObject(record, in: registry)
    }

    /// An object whose UID is its path, and whose owners are named by theirs.
    static func object(_ path: String, owners: String..., isTerminating: Bool = false) -> StoredObject {
        object(path, value(uid: path, owners: owners, isTerminating: isTerminating))
    }

    static func address(_ address: String, of service: String) -> StoredObject {
        let parent: JSONValue = ["resource": "services", "namespace": "shop", "name": .string(service)]
        return object(
            "ipaddresses/" + address,
            value(apiVersion: "networking.k8s.io/v1", kind: "IPAddress", spec: ["parentRef": parent]))
    }

    static func volume(_ name: String, claim: String) -> StoredObject {
        object(
            "persistentvolumes/" + name, value(kind: "PersistentVolume", spec: ["claimRef": ["uid": .string(claim)]]))
    }

    static func byKey(_ objects: [StoredObject]) -> [Bytes: StoredObject] {
        Dictionary(uniqueKeysWithValues: objects.map { ($0.key, $0) })
    }
}
