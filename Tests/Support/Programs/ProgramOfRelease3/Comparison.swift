// A program written against 0.3.0. It must compile and run unchanged, with these imports alone.

import EmbeddedStore
import RemoteStore

/// Writes an object, and compares what two reads return. Returns whether their metadata and their data are equal.
public func runComparison() async throws -> [Bool] {
    let maps = Resource(apiVersion: "v1", kind: "ConfigMap")
    let store = try await ObjectStore.embedded()
    var object = Unstructured(apiVersion: "v1", kind: "ConfigMap", name: "settings", namespace: "default")
    object["data"] = ["color": "red"]
    let written = try await store.objects(maps).create(object)
    let read = try await store.objects(maps).get("settings", namespace: "default")
    await store.close()
    return [read["metadata"] == written["metadata"], read["data"] == object["data"], read["data"] == ["color": "blue"]]
}
