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
        return applied(toEnvelope: ProtobufMessage(bytes: bytes[4...])).map { ObjectHeader.protobufMagic + $0.bytes }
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
    private func applied(toEnvelope envelope: ProtobufMessage) -> ProtobufMessage? {
        switch self {
        case .retainVolume: return envelope.replacing([2, 2, 5], with: [.string("Retain")])
        case .endTermination: return envelope.replacing([2, 1, 9], with: [])?.replacing([2, 1, 10], with: [])
        case .renewCreation(let seconds, _): return envelope.replacing([2, 1, 8], with: [.time(seconds: seconds)])
        case .removeOwners: return envelope.replacing([2, 1, 13], with: [])
        case .takeOwners(let other):
            guard ObjectHeader.isProtobuf(other) else { return nil }
            return envelope.replacing([2, 1, 13], with: ProtobufMessage(bytes: other[4...]).values(at: [2, 1, 13]))
        }
    }
}
