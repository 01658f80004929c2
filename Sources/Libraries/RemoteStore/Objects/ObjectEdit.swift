/// A change of one field in a stored object, which is JSON or an API server's protobuf. All other fields keep their
/// values.
package enum ObjectEdit {
    /// Gives a PersistentVolume the reclaim policy Retain.
    case retainVolume
    /// Removes `deletionTimestamp` and `deletionGracePeriodSeconds`.
    case endTermination
    /// Replaces the `creationTimestamp`, if there is one. `text` is the same time in RFC 3339.
    case renewCreation(seconds: Int, text: String)
    case removeOwners
    /// Replaces the owner references with those of another stored value in the same format.
    case takeOwners(from: [UInt8])

    /// Returns nil if a value cannot be read.
    package func applied(to bytes: [UInt8]) -> [UInt8]? {
        guard StoredForm(bytes) == .plain else { return nil }
        guard ObjectHeader.isProtobuf(bytes) else {
            return (try? ObjectFormat.parse(bytes)).flatMap { applied(toJSON: .object($0)) }?.bytes
        }
        return applied(toEnvelope: bytes[4...]).map { ObjectHeader.protobufMagic + $0 }
    }

    private func applied(toJSON original: JSONValue) -> JSONValue? {
        var object = original
        switch self {
        case .retainVolume: object["spec"]?["persistentVolumeReclaimPolicy"] = "Retain"
        case .endTermination:
            object["metadata"]?["deletionTimestamp"] = .none
            object["metadata"]?["deletionGracePeriodSeconds"] = .none
        case .renewCreation(_, let text):
            guard object["metadata"]?["creationTimestamp"]?.string != nil else { break }
            object["metadata"]?["creationTimestamp"] = .string(text)
        case .removeOwners: object["metadata"]?["ownerReferences"] = .none
        case .takeOwners(let other):
            guard let fields = try? ObjectFormat.parse(other) else { return .none }
            object["metadata"]?["ownerReferences"] = fields["metadata"]?["ownerReferences"]
        }
        return object
    }

    /// Edits an API server's protobuf envelope, which has the object in field 2.
    ///
    /// The object's field 1 is its metadata (8 creationTimestamp, 9 deletionTimestamp, 10 deletionGracePeriodSeconds,
    /// 13 ownerReferences). Its field 2 is its specification (5 persistentVolumeReclaimPolicy).
    private func applied(toEnvelope envelope: ArraySlice<UInt8>) -> [UInt8]? {
        switch self {
        case .retainVolume: return Self.replacing([2, 2, 5], in: envelope, with: [Array("Retain".utf8)])
        case .endTermination:
            return Self.replacing([2, 1, 9], in: envelope, with: [])
                .flatMap { Self.replacing([2, 1, 10], in: $0[...], with: []) }
        case .renewCreation(let seconds, _):
            let time = Self.varint(1 << 3) + Self.varint(UInt64(max(0, seconds)))
            return Self.replacing([2, 1, 8], in: envelope, with: [time])
        case .removeOwners: return Self.replacing([2, 1, 13], in: envelope, with: [])
        case .takeOwners(let other):
            guard ObjectHeader.isProtobuf(other) else { return nil }
            let owners = ProtobufMessage(bytes: other[4...])[2][1].all(13).map { Array($0.bytes) }
            return Self.replacing([2, 1, 13], in: envelope, with: owners)
        }
    }

    /// Replaces the field at the end of a path of field numbers with these contents, each a message or a text.
    ///
    /// Kubernetes' built-in kinds have no numbers of fixed width on these paths, so every number is written as a
    /// varint.
    private static func replacing(_ path: [Int], in message: ArraySlice<UInt8>, with contents: [[UInt8]]) -> [UInt8]? {
        var replacements = contents
        if path.count > 1 {
            let inner = ProtobufMessage(bytes: message)[path[0]].bytes
            guard let changed = replacing(Array(path.dropFirst()), in: inner, with: contents) else { return nil }
            replacements = [changed]
        }

        var before: [UInt8] = []
        var after: [UInt8] = []
        let isWellFormed = ProtobufFields.forEach(in: message) { number, field in
            if number < path[0] { before += encoded(number, field) }
            if number > path[0] { after += encoded(number, field) }
            return true
        }
        guard isWellFormed else { return nil }

        for content in replacements { before += encoded(path[0], .bytes(content[...])) }
        return before + after
    }

    private static func encoded(_ number: Int, _ field: ProtobufFields.Field) -> [UInt8] {
        let tag = UInt64(number) << 3
        switch field {
        case .number(let value): return varint(tag) + varint(value)
        case .bytes(let content): return varint(tag | 2) + varint(UInt64(content.count)) + Array(content)
        }
    }

    private static func varint(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(value & 0x7f) | 0x80] + varint(value >> 7)
    }
}
