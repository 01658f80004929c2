import Testing

@testable import RemoteStore

/// Manifests for the tests of `apply`.
enum Sample {
    static func object(
        _ apiVersion: String, _ kind: String, _ name: String, in namespace: String? = nil,
        labels: [String: String] = ["set": "a"], _ fields: [String: JSONValue] = [:]
    ) -> Unstructured {
        var object = Unstructured(apiVersion: apiVersion, kind: kind, name: name, namespace: namespace)
        object.labels = labels
        for (key, value) in fields { object[key] = value }
        return object
    }

    static func map(_ name: String, in namespace: String? = nil, _ data: JSONValue = [:]) -> Unstructured {
        object("v1", "ConfigMap", name, in: namespace, ["data": data])
    }

    static func ox(_ name: String, in namespace: String? = nil) -> Unstructured {
        object("farm.io/v1", "Ox", name, in: namespace)
    }

    static func definition(plural: String = "oxes", scope: String = "Namespaced", version: String = "v1")
        -> Unstructured
    {
        let names: JSONValue = ["kind": "Ox", "plural": .string(plural)]
        let versions: JSONValue = [["name": .string(version), "served": true]]
        let spec: JSONValue = ["group": "farm.io", "scope": .string(scope), "names": names, "versions": versions]
        return object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "\(plural).farm.io", ["spec": spec])
    }
}

extension ObjectStore {
    @discardableResult
    func apply(_ objects: [Unstructured], _ options: ApplyOptions = ApplyOptions()) async throws -> ApplyReport {
        try await apply(Manifests(objects: objects), options: options)
    }

    /// The problems of an apply that must be refused, and must write nothing.
    func refusal(_ objects: [Unstructured], _ options: ApplyOptions = ApplyOptions()) async throws -> String {
        let before = try await currentResourceVersion()
        let error = await #expect(throws: ManifestError.self) { try await self.apply(objects, options) }
        #expect(try await currentResourceVersion() == before)
        return error?.description ?? ""
    }

    /// The keys below a path, without the store's prefix.
    func keys(_ path: String = "") async throws -> [String] {
        try await storage.page(root + path, keysOnly: true).records.map { String($0.key.dropFirst(root.count)) }
    }

    func edit(_ path: String, _ change: (inout Unstructured) -> Void) async throws {
        let record = try #require(try await storage.get(root + path).record)
        var object = try #require(record.object)
        change(&object)
        _ = try await storage.put(record.key, object.fields.bytes, expected: record.modRevision)
    }
}

extension ApplyReport {
    /// The changes other than `unchanged`.
    var lines: [String] { changes.filter { $0.action != .unchanged }.map(\.description) }
}
