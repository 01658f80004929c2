// A program written against 0.9.0. It must compile and run unchanged, with this import alone.

import ResourceStore

/// Decodes an API server's protobuf, and exports an owned Secret below `directory`. Returns what it has seen.
public func runDecoding(exportingTo directory: String) async throws -> [String] {
    let type: [UInt8] = field(1, "v1".utf8) + field(2, "ConfigMap".utf8)
    let body: [UInt8] = field(1, field(1, "web".utf8)) + field(15, "newer".utf8)
    let bytes: [UInt8] = Array("k8s\0".utf8) + field(1, type) + field(2, body)

    let decoded: DecodedObject = try OpaqueObject(name: "web", namespace: "shop", bytes: bytes).decoded()
    var seen: [String] = ["\(decoded.object.kind) \(decoded.object.name)"]
    for unknown: DecodedObject.UnknownField in try DecodedObject(bytes).unknownFields where unknown.hasValue {
        seen.append("\(unknown.description) is field \(unknown.number) at depth \(unknown.path.count)")
    }

    let store = try await ObjectStore.embedded()
    let secrets = store.objects(Resource(apiVersion: "v1", kind: "Secret"))
    for secret in try Manifests(text: ownedSecret).objects { try await secrets.create(secret) }

    var options = ExportOptions(namespace: "shop")
    let omitted: [String: Int] = try await store.export(to: directory + "/own", options: options).omittedCounts
    seen.append("omitted: \(omitted["secrets"] ?? 0)")

    options.includesGenerated = true
    let secretCount: Int = try await store.export(to: directory + "/all", options: options).secretCount
    seen.append("secrets: \(secretCount)")

    await store.close()
    return seen
}

/// Encodes a protobuf field of fewer than 128 bytes.
private func field(_ number: UInt8, _ content: some Collection<UInt8>) -> [UInt8] {
    [number << 3 | 2, UInt8(content.count)] + Array(content)
}

private let ownedSecret = """
    apiVersion: v1
    kind: Secret
    metadata:
      name: token
      namespace: shop
      ownerReferences: [{apiVersion: v1, kind: Pod, name: main, uid: one, controller: true}]
    data: {token: dGVzdA==}
    """
