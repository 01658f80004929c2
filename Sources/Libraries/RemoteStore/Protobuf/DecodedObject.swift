import MartletKubernetesFields

/// A stored object as kubectl shows it, whether it is JSON, YAML or an API server's protobuf.
///
/// It is for reading only. It lacks the defaults that an API server adds when it reads, and any ``unknownFields``.
public struct DecodedObject: Sendable {
    /// A protobuf field that is newer than this library. Its value is withheld, because it may be secret.
    public struct UnknownField: Sendable, Hashable, CustomStringConvertible {
        /// The names of the enclosing fields, such as `["spec", "containers"]`.
        public let path: [String]
        public let number: Int
        /// The field's content; empty for a zero.
        let bytes: [UInt8]

        /// False for a zero or an empty text, which an API server also stores for most fields that are not set.
        public var hasValue: Bool { !bytes.isEmpty }

        /// The path and the number, such as `spec.containers.#31`.
        public var description: String { (path + ["#\(number)"]).joined(separator: ".") }
    }

    public internal(set) var object: Unstructured
    /// The stored fields that ``object`` lacks.
    public internal(set) var unknownFields: [UnknownField] = []

    /// Throws `undecodable` for a value that is encrypted, damaged, or protobuf of an unknown kind.
    public init(_ bytes: [UInt8]) throws(ObjectStoreError) { try self.init(bytes, skipsBookkeeping: false) }

    /// - Parameter skipsBookkeeping: True to save the time for the status and `managedFields` of protobuf.
    init(_ bytes: [UInt8], skipsBookkeeping: Bool) throws(ObjectStoreError) {
        guard ObjectHeader.isProtobuf(bytes) else {
            do throws(ObjectStoreError) {
                object = Unstructured(fields: try ObjectFormat.parse(bytes))
            } catch {
                throw ObjectStoreError(.undecodable, error.message)
            }
            return
        }

        var decoder = ProtobufDecoder(table: .kubernetes, skipsBookkeeping: skipsBookkeeping)
        object = try decoder.object(bytes)
        unknownFields = decoder.unknownFields
    }

    /// Names some unknown fields for a message, each once.
    package static func describe(_ fields: [UnknownField]) -> String {
        let names = Set(fields.map(\.description)).sorted().joined(separator: ", ")
        return "fields that are unknown in \(KubernetesFields.releases) (\(names))"
    }
}

extension OpaqueObject {
    /// The object's fields, with its resource version. Throws `undecodable`.
    public func decoded() throws(ObjectStoreError) -> DecodedObject {
        var decoded = try DecodedObject(bytes)
        decoded.object.resourceVersion = identity.resourceVersion
        return decoded
    }
}
