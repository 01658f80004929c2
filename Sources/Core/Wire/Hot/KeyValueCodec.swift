package import MartletPrimitives

/// A decoded `mvccpb.KeyValue` over borrowed bytes. It is valid only as long as these bytes. If a field occurs twice,
/// the last occurrence counts. Unknown fields are skipped. Source: etcd's `kv.proto`.
package struct KeyValueView {
    package var key = UnsafeRawBufferPointer.empty
    package var value = UnsafeRawBufferPointer.empty
    /// The revision of the put that created the key.
    package var createRevision: Int64 = 0
    /// The revision of the put that wrote this value.
    package var modRevision: Int64 = 0
    /// The number of puts since the key was created, including the first.
    package var version: Int64 = 0
    /// The ID of the key's lease; 0 if the key has none.
    package var lease: Int64 = 0

    /// Makes an empty record, which stands for a missing key in comparisons.
    package init() {}

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): key = try reader.bytes()
            case .varint(2): createRevision = try reader.int64()
            case .varint(3): modRevision = try reader.int64()
            case .varint(4): version = try reader.int64()
            case .bytes(5): value = try reader.bytes()
            case .varint(6): lease = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }
}

extension KeyValueView: WireEncodable {
    package var encodedSize: Int {
        KeyValueCodec.encodedSize(
            keyCount: key.count, createRevision: createRevision, modRevision: modRevision, version: version,
            valueCount: value.count, lease: lease)
    }

    package func write(to writer: inout ProtoWriter) {
        KeyValueCodec.write(
            to: &writer, key: key, createRevision: createRevision, modRevision: modRevision, version: version,
            value: value, lease: lease)
    }
}

/// Encodes `mvccpb.KeyValue` as etcd's Go code does: fields are in the order of their numbers, and zero and empty ones
/// are left out. Stored records have exactly this encoding, so that `HashKV` gives the same hash as etcd.
package enum KeyValueCodec {
    package static func encodedSize(
        keyCount: Int, createRevision: Int64, modRevision: Int64, version: Int64, valueCount: Int, lease: Int64
    ) -> Int {
        ProtoSize.bytes(1, count: keyCount) + ProtoSize.int64(2, createRevision) + ProtoSize.int64(3, modRevision)
            + ProtoSize.int64(4, version) + ProtoSize.bytes(5, count: valueCount) + ProtoSize.int64(6, lease)
    }

    /// Writes `encodedSize(...)` bytes.
    package static func write(
        to writer: inout ProtoWriter, key: UnsafeRawBufferPointer, createRevision: Int64, modRevision: Int64,
        version: Int64, value: UnsafeRawBufferPointer, lease: Int64
    ) {
        writer.bytes(1, key)
        writer.int64(2, createRevision)
        writer.int64(3, modRevision)
        writer.int64(4, version)
        writer.bytes(5, value)
        writer.int64(6, lease)
    }

    package static func encode(
        key: UnsafeRawBufferPointer, createRevision: Int64, modRevision: Int64, version: Int64,
        value: UnsafeRawBufferPointer, lease: Int64
    ) -> Bytes {
        let size = encodedSize(
            keyCount: key.count, createRevision: createRevision, modRevision: modRevision, version: version,
            valueCount: value.count, lease: lease)

        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            write(
                to: &writer, key: key, createRevision: createRevision, modRevision: modRevision, version: version,
                value: value, lease: lease)
            writer.finish()
        }
    }

    package static func encode(
        key: Bytes, createRevision: Int64, modRevision: Int64, version: Int64, value: Bytes, lease: Int64
    ) -> Bytes {
        key.withUnsafeBytes { key in
            value.withUnsafeBytes { value in
                encode(
                    key: key, createRevision: createRevision, modRevision: modRevision, version: version,
                    value: value, lease: lease)
            }
        }
    }
}
