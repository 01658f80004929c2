import RemoteStore

/// Decodes `bytes` as an API server's envelope, and as the content of the built-in kind that the first byte selects.
func fuzzObject(_ bytes: [UInt8]) {
    _ = try? DecodedObject(ObjectHeader.protobufMagic + bytes)
    guard let choice = bytes.first, bytes.count < 1 << 14 else { return }

    let entry = KubernetesKinds.all[Int(choice) % KubernetesKinds.all.count]
    let apiVersion = [entry.resource.group, "v1"].filter { !$0.isEmpty }.joined(separator: "/")
    let type = field(1, apiVersion.utf8) + field(2, entry.kind.utf8)
    let stored = ObjectHeader.protobufMagic + field(1, type) + field(2, bytes.dropFirst())
    guard let decoded = try? DecodedObject(stored) else { return }

    precondition(decoded.object.kind == entry.kind, "a field has replaced the kind")
    let difference = VersionDiff(resource: entry.resource, showsSecrets: false).hunks(from: stored, to: stored)
    precondition(difference.isEmpty, "an object differs from itself")
}

/// A field with a length of two bytes.
private func field(_ number: UInt8, _ content: some Collection<UInt8>) -> [UInt8] {
    let head: [UInt8] = [number << 3 | 2, UInt8(content.count & 0x7f) | 0x80, UInt8(content.count >> 7)]
    return head + content
}
