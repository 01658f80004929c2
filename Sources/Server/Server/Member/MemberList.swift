import MartletPrimitives
import MartletStateMachine
import MartletWire

/// Encodes the list of members for other members: a protobuf message with the stored members (`MemberCodec`) in field
/// 1.
enum MemberList {
    static func encode(_ members: [ClusterMember]) -> Bytes {
        let records = members.map(MemberCodec.encode)
        let size = records.reduce(0) { $0 + ProtoSize.message(1, count: $1.count) }
        return Bytes(count: size) { buffer in
            var writer = ProtoWriter(buffer)
            for record in records { writer.message(1, record) }
            writer.finish()
        }
    }

    /// Returns nil if the bytes are not such a list.
    static func decode(_ bytes: Bytes) -> [ClusterMember]? {
        try? bytes.withUnsafeBytes { (bytes) throws(WireError) in
            var members: [ClusterMember] = []
            var reader = ProtoReader(bytes)
            while let tag = try reader.nextField() {
                guard tag == .bytes(1) else {
                    try reader.skip(tag)
                    continue
                }
                members.append(try MemberCodec.decode(Bytes(copying: try reader.bytes())))
            }
            return members
        }
    }
}
