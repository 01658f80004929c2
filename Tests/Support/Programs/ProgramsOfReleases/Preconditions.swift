// A program written against 0.6.0. It must compile and run unchanged, with this import alone.

import ResourceStore

/// Deletes an object under preconditions, and reads the store's figures. Returns what it has seen.
public func runPreconditions() async throws -> [String] {
    let store = try await ObjectStore.embedded()
    let secrets = store.objects(Resource(apiVersion: "v1", kind: "Secret"))
    let secret = Unstructured(apiVersion: "v1", kind: "Secret", name: "token", namespace: "default")
    try await secrets.create(secret, timeToLive: .seconds(3600))
    let created: ResourceVersion = try await store.currentResourceVersion()
    _ = try await secrets.guaranteedUpdate("token", namespace: "default") { $0["type"] = "Opaque" }

    let collection: CollectionStats = try await secrets.stats()
    var seen: [String] = ["objects: \(collection.objectCount)"]
    do {
        try await secrets.delete("token", namespace: "default", preconditions: Preconditions(resourceVersion: created))
    } catch let error as ObjectStoreError {
        seen.append(error.code.rawValue)
    }
    let stats: StoreStats = try await store.stats()
    let current = Preconditions(resourceVersion: stats.resourceVersion)
    let deleted = try await secrets.delete("token", namespace: "default", preconditions: current)
    seen.append("deleted: \(deleted["type"]?.string ?? "")")
    await store.close()
    return seen
}
