package import MartletPrimitives
package import MartletWire

/// Encodes a member for the store: the protobuf message `membershippb.Member`. Its nested messages are `RaftAttributes`
/// (field 2: peer URLs, learner) and `Attributes` (field 3: name, client URLs). Martlet adds the member's key
/// to `Attributes` and its role to `RaftAttributes`, and omits an empty key and the role of a server.
package enum MemberCodec {
    /// Martlet's own fields have high numbers, so that they do not collide with future fields of etcd.
    private static let keyField: UInt32 = 100
    private static let roleField: UInt32 = 101

    package static func encode(_ member: ClusterMember) -> Bytes {
        let raft = attributes(texts: [(1, member.peerURLs)], flag: member.isLearner ? 2 : nil, role: member.role)
        let own = attributes(
            texts: [(1, member.name.isEmpty ? [] : [member.name]), (2, member.clientURLs)], flag: nil, key: member.key)

        let size =
            ProtoSize.uint64(1, member.id.rawValue) + ProtoSize.message(2, count: raft.count)
            + ProtoSize.message(3, count: own.count)
        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(1, member.id.rawValue)
            writer.message(2, raft)
            writer.message(3, own)
            writer.finish()
        }
    }

    package static func decode(_ bytes: Bytes) throws(WireError) -> ClusterMember {
        try bytes.withUnsafeBytes { (bytes) throws(WireError) in
            var member = ClusterMember(id: .none, name: "", peerURLs: [])
            var reader = ProtoReader(bytes)
            while let tag = try reader.nextField() {
                switch tag {
                case .varint(1): member.id = MemberID(try reader.uint64())
                case .bytes(2): try decodeRaftAttributes(try reader.bytes(), into: &member)
                case .bytes(3): try decodeAttributes(try reader.bytes(), into: &member)
                default: try reader.skip(tag)
                }
            }
            return member
        }
    }

    /// Decodes `membershippb.Attributes`, and replaces the member's name, client URLs and key by them.
    package static func decodeAttributes(_ bytes: UnsafeRawBufferPointer, into member: inout ClusterMember)
        throws(WireError)
    {
        member.name = ""
        member.clientURLs = []
        member.key = []

        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): member.name = String(decoding: try reader.bytes(), as: UTF8.self)
            case .bytes(2): member.clientURLs.append(String(decoding: try reader.bytes(), as: UTF8.self))
            case .bytes(keyField): member.key = Array(try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }

    /// Encodes `membershippb.ClusterMemberAttrSetRequest`, with which a member publishes its name and client URLs.
    package static func encodeAttributesRequest(_ member: ClusterMember) -> Bytes {
        let own = attributes(texts: [(1, [member.name]), (2, member.clientURLs)], flag: nil, key: member.key)
        let size = ProtoSize.uint64(1, member.id.rawValue) + ProtoSize.message(2, count: own.count)
        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            writer.uint64(1, member.id.rawValue)
            writer.message(2, own)
            writer.finish()
        }
    }

    private static func decodeRaftAttributes(
        _ bytes: UnsafeRawBufferPointer, into member: inout ClusterMember
    ) throws(WireError) {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .bytes(1): member.peerURLs.append(String(decoding: try reader.bytes(), as: UTF8.self))
            case .varint(2): member.isLearner = try reader.bool()
            case .varint(roleField): member.role = ClusterMember.Role(rawValue: try reader.uint64()) ?? .storeOnlyHost
            default: try reader.skip(tag)
            }
        }
    }

    /// Encodes a message of repeated strings, and of one flag with value true if `flag` is a field number.
    private static func attributes(
        texts: [(number: UInt32, values: [String])], flag: UInt32?, key: [UInt8] = [],
        role: ClusterMember.Role = .server
    ) -> Bytes {
        var size = flag.map { ProtoSize.bool($0, true) } ?? 0
        size += ProtoSize.bytes(keyField, count: key.count) + ProtoSize.uint64(roleField, role.rawValue)
        for (number, values) in texts {
            for value in values { size += ProtoSize.message(number, count: value.utf8.count) }
        }

        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            for (number, values) in texts {
                for value in values { writer.stringAlways(number, value) }
            }
            if let flag { writer.bool(flag, true) }
            writer.bytes(keyField, Bytes(key))
            writer.uint64(roleField, role.rawValue)
            writer.finish()
        }
    }
}
