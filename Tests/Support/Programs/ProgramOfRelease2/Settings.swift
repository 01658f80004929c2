// A program written against 0.2.0. It must compile and run unchanged, with these imports alone.

import EmbeddedStore
import ResourceStore

/// Writes into a directory, opens it again, and reads through an endpoint. Returns the value that it wrote.
public func runSettings(in directory: String) async throws -> String? {
    let maps = ResourceStore.Resource(apiVersion: "v1", kind: "ConfigMap")
    var options = EmbeddedStore.EmbeddedOptions(storage: .directory(directory))
    let first = try await ObjectStore.embedded(options)
    var object = Unstructured(apiVersion: "v1", kind: "ConfigMap", name: "settings", namespace: "default")
    object["data"] = ["color": "red"]
    try await first.objects(maps).create(object)
    await first.close()

    options.clientURLs = ["http://127.0.0.1:0"]
    let second = try await ObjectStore.embedded(options)
    var remote = RemoteOptions(endpoints: second.endpoints)
    remote.requestTimeout = .seconds(60)
    let other = try ObjectStore.remote(remote)
    let read = try await other.objects(maps).get("settings", namespace: "default")
    await other.close()
    await second.close()
    return read["data"]?["color"]?.string
}
