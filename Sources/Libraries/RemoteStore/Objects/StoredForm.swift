import MartletPrimitives

/// The outermost format of a stored value. Kubernetes adds formats from time to time, so a value that is not known here
/// is not damaged for that reason.
package enum StoredForm: Hashable, Sendable, CustomStringConvertible {
    /// JSON, YAML or an API server's protobuf. The value may still be malformed.
    case plain
    case encrypted(provider: String, keyName: String)
    /// Any other format, such as CBOR or a compressed one. Values of one format have the same signature.
    case unknown(signature: String)

    private static let signatureBytes = 3
    private static let protobufType = "application/vnd.kubernetes.protobuf"

    package init(_ bytes: [UInt8]) {
        if let encryption = Encryption(bytes) {
            self = .encrypted(provider: encryption.provider, keyName: encryption.keyName)
        } else if ObjectHeader.isProtobuf(bytes) {
            self = Self.foreignContent(ofEnvelope: bytes[4...]).map { .unknown(signature: $0) } ?? .plain
        } else if bytes.first == UInt8(ascii: "{") || Self.isText(bytes) {
            self = .plain
        } else {
            self = .unknown(signature: Array(bytes.prefix(Self.signatureBytes)).hex())
        }
    }

    package var description: String {
        switch self {
        case .plain: "neither encrypted nor compressed"
        case .encrypted(let provider, let keyName): "encrypted (provider \(provider), key \(keyName))"
        case .unknown(let signature): "in an unknown format (\(signature))"
        }
    }

    /// The envelope's fields 3 and 4 name the encoding and the type of its content, if that is not plain protobuf.
    private static func foreignContent(ofEnvelope bytes: ArraySlice<UInt8>) -> String? {
        var name: String?
        let isWellFormed = ProtobufFields.forEach(in: bytes) { number, field in
            if number == 3 || number == 4, let text = field.text, !text.isEmpty, text != protobufType { name = text }
            return true
        }
        return isWellFormed ? name : nil
    }

    /// True for UTF-8 text that could be YAML. The prefix `k8s:` marks one of the API server's own formats instead.
    private static func isText(_ bytes: [UInt8]) -> Bool {
        !bytes.starts(with: "k8s:".utf8) && !bytes.contains { $0 < 0x20 && !"\t\n\r".utf8.contains($0) }
            && String(validating: bytes, as: UTF8.self) != nil
    }
}
