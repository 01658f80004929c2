package import Primitives

/// `v3electionpb.CampaignRequest`. Also decodes a `LeaderRequest`, which has only the name.
package struct CampaignRequest: Equatable, Sendable {
    package var name = Bytes()
    /// The ID of the candidate's lease; 0 makes the server grant one.
    package var lease: Int64 = 0
    /// The value that the candidate proclaims.
    package var value = Bytes()

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .varint(2): lease = try reader.int64()
            case .bytes(3): value = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }
}

/// `v3electionpb.LeaderKey`: the proof of leadership.
package struct LeaderKey: WireEncodable, Equatable, Sendable {
    /// The name of the election.
    package var name = Bytes()
    package var key = Bytes()
    /// The create revision of the key.
    package var revision: Int64 = 0
    package var lease: Int64 = 0

    package init(name: Bytes, key: Bytes, revision: Int64, lease: Int64) {
        self.name = name
        self.key = key
        self.revision = revision
        self.lease = lease
    }

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): name = Bytes(copying: try reader.bytes())
            case .bytes(2): key = Bytes(copying: try reader.bytes())
            case .varint(3): revision = try reader.int64()
            case .varint(4): lease = try reader.int64()
            default: try reader.skip(tag)
            }
        }
    }

    package var encodedSize: Int {
        ProtoSize.bytes(1, count: name.count) + ProtoSize.bytes(2, count: key.count) + ProtoSize.int64(3, revision)
            + ProtoSize.int64(4, lease)
    }

    package func write(to writer: inout ProtoWriter) {
        writer.bytes(1, name)
        writer.bytes(2, key)
        writer.int64(3, revision)
        writer.int64(4, lease)
    }
}

/// `v3electionpb.CampaignResponse`.
package struct CampaignResponse: WireEncodable, Equatable, Sendable {
    package var header: ResponseHeader
    package var leader: LeaderKey

    package init(header: ResponseHeader, leader: LeaderKey) {
        self.header = header
        self.leader = leader
    }

    package var encodedSize: Int { ProtoSize.message(1, header) + ProtoSize.message(2, leader) }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.message(2, leader)
    }
}

/// `v3electionpb.ProclaimRequest`. Also decodes a `ResignRequest`, which has no value.
package struct ProclaimRequest: Equatable, Sendable {
    package var leader: LeaderKey?
    package var value = Bytes()

    package init(decoding bytes: UnsafeRawBufferPointer) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): leader = try LeaderKey(decoding: try reader.bytes())
            case .bytes(2): value = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }
}

/// `v3electionpb.LeaderResponse` over borrowed bytes.
package struct LeaderResponse: WireEncodable {
    package var header: ResponseHeader
    /// The leader's key and the value that it has proclaimed.
    package var keyValue: KeyValueView

    package init(header: ResponseHeader, keyValue: KeyValueView) {
        self.header = header
        self.keyValue = keyValue
    }

    package var encodedSize: Int { ProtoSize.message(1, header) + ProtoSize.message(2, keyValue) }

    package func write(to writer: inout ProtoWriter) {
        writer.message(1, header)
        writer.message(2, keyValue)
    }
}
