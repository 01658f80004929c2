package import Primitives

/// `v3lockpb.LockRequest`.
package struct LockRequest: Equatable, Sendable {
    package var name = Bytes()
    /// The ID of the lock's lease; 0 makes the server grant one.
    package var lease: Int64 = 0

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .varint(2): lease = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }
}

/// `v3lockpb.LockResponse`.
package struct LockResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    /// The lock is held as long as this key exists.
    package var key: Bytes

    package init(header: ResponseHeader, key: Bytes) {
        self.header = header
        self.key = key
    }

    package var encodedSize: Int { ProtoSize.message(1, header) + ProtoSize.bytes(2, count: key.count) }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.bytes(2, key)
    }
}

/// `v3lockpb.UnlockRequest`.
package struct UnlockRequest: Equatable, Sendable {
    package var key = Bytes()

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): key = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }
}

/// An answer that consists of a header: `v3lockpb.UnlockResponse`, `v3electionpb.ProclaimResponse` and `ResignResponse`.
package struct HeaderResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader

    package init(header: ResponseHeader) { self.header = header }

    package var encodedSize: Int { ProtoSize.message(1, header) }

    package func write(to writer: inout ProtoWriter) { writer.message(1, header) }
}
