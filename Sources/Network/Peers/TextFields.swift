package import MartletPrimitives
import MartletWire

/// Encodes a list of texts as a protobuf message that repeats field 1.
package enum TextFields {
    package static func encode(_ texts: [String]) -> Bytes {
        Bytes(count: texts.reduce(0) { $0 + ProtoSize.message(1, count: $1.utf8.count) }) { buffer in
            var writer = ProtoWriter(buffer)
            for text in texts { writer.stringAlways(1, text) }
            writer.finish()
        }
    }

    package static func decode(_ bytes: Bytes) -> [String]? {
        try? bytes.withUnsafeBytes { (bytes) throws(WireError) in
            var texts: [String] = []
            var reader = ProtoReader(bytes)
            while let tag = try reader.nextField() {
                if tag == .bytes(1) { texts.append(try reader.string()) } else { try reader.skip(tag) }
            }
            return texts
        }
    }

    /// Bytes as a field, in Base64.
    package static func text(_ bytes: [UInt8]) -> String {
        String(decoding: Base64.standard.encode(bytes), as: UTF8.self)
    }
}
