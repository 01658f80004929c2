@testable import RemoteStore

/// Objects as an API server stores them.
enum Layout {
    static func protobuf(
        kind: String, name: String, namespace: String, labels: [String: String] = [:]
    ) -> [UInt8] {
        func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
            precondition(bytes.count < 128)
            return [number << 3 | 2, UInt8(bytes.count)] + bytes
        }

        var metadata = field(1, Array(name.utf8)) + field(3, Array(namespace.utf8)) + field(5, Array("uid-1".utf8))
        // These fields are the generation and the creation time.
        metadata += [7 << 3, 3] + field(8, [1 << 3, 0x80, 0x9c, 0xc7, 0xca, 0x06])
        for (key, value) in labels.sorted(by: { $0.key < $1.key }) {
            metadata += field(11, field(1, Array(key.utf8)) + field(2, Array(value.utf8)))
        }

        let type = field(1, Array("v1".utf8)) + field(2, Array(kind.utf8))
        return ObjectHeader.protobufMagic + field(1, type)
            + field(2, field(1, metadata) + field(2, Array("spec".utf8))) + field(3, []) + field(4, [])
    }
}
