// A program written against 0.5.0, whose library is that of 0.4.0. It must compile and run unchanged, with this import
// alone.

import ResourceStore

/// Changes, lists and deletes objects. Returns what it has seen.
public func runPages() async throws -> [String] {
    let store = try await ObjectStore.embedded()
    let maps = store.objects(Resource(apiVersion: "v1", kind: "ConfigMap"))
    for name in ["a", "b", "c", "a"] {
        _ = try await maps.createOrUpdate(name, namespace: "default") { existing in
            var object = existing ?? Unstructured(apiVersion: "v1", kind: "ConfigMap", name: name, namespace: "default")
            object["data"] = existing == nil ? ["state": "new"] : ["state": "again"]
            return object
        }
    }
    _ = try await maps.guaranteedUpdate("b", namespace: "default") { $0["data"] = ["state": "changed"] }

    var seen: [String] = []
    var token: String?
    repeat {
        let page = try await maps.list(namespace: "default", limit: 2, continueToken: token)
        seen.append(page.items.compactMap { $0["data"]?["state"]?.string }.joined(separator: " "))
        token = page.continueToken
    } while token != nil

    _ = try await maps.delete("c", namespace: "default")
    seen.append("left: \(try await maps.count(namespace: "default"))")
    do throws(ObjectStoreError) {
        _ = try await maps.get("c", namespace: "default")
    } catch {
        seen.append("not found: \(error.code == .notFound)")
    }
    await store.close()
    return seen
}
