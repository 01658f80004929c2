// A program written against 0.1.0. It must compile and run unchanged, with this import alone.

import ResourceStore

struct Part: ResourceObject {
    static let resource = ResourceStore.Resource(group: "example.com", name: "parts")

    var apiVersion = "example.com/v1"
    var kind = "Part"
    var metadata: ObjectMetadata
    var count: Int
}

/// Writes through an embedded store and reads through a remote one. Returns a line for each result.
public func runInventory() async throws -> [String] {
    var options = ResourceStore.EmbeddedOptions(storage: .memory)
    options.prefix = "/inventory"
    options.clientURLs = ["http://127.0.0.1:0"]
    options.quotaBytes = 64 << 20
    options.logger = nil
    let store = try await ObjectStore.embedded(options)
    let parts = store.objects(of: Part.self, format: .yaml)
    let metadata = ObjectMetadata(name: "bolt", namespace: "shop", labels: ["size": "m4"])
    let created = try await parts.create(Part(metadata: metadata, count: 1))
    try await parts.guaranteedUpdate("bolt", namespace: "shop") { $0.count += 1 }
    var lines: [String] = []
    do { try await parts.update(created) } catch { lines.append(error.code.rawValue) }

    var remote = RemoteOptions(endpoints: store.clientURLs)
    remote.prefix = options.prefix
    remote.requestTimeout = .seconds(60)
    let other = try ObjectStore.remote(remote)
    lines.append("client URLs: \(store.clientURLs.count), \(other.clientURLs.count)")
    let selector = try LabelSelector("size=m4")
    for object in try await other.objects(Part.resource).list().items where selector.matches(object.labels) {
        let fields: [String: JSONValue] = object.fields.object ?? [:]
        if case .integer(let count)? = fields["count"] { lines.append("\(object.name): \(count)") }
    }
    for try await event in other.objects(of: Part.self).watch(from: created.metadata.resourceVersion ?? 0) {
        lines.append("watched: \(event.object?.count ?? 0)")
        break
    }
    await other.close()
    await store.close()
    return lines
}
