package import MartletPrimitives
import MartletWire

/// Tells clients which members are store-only. etcd's API has no field for that, so a `MemberListResponse` ends with a
/// field that etcd's clients skip: one for each such member, with its ID and role as `MemberCodec` encodes them. A
/// cluster of servers sends none.
package enum MemberRoles {
    /// The number is high, so that it does not collide with future fields of etcd.
    private static let field: UInt32 = 100

    /// The bytes that follow the response.
    package static func encode(_ members: [ClusterMember]) -> Bytes {
        let records: [Bytes] = members.filter(\.isStoreOnly).map { member in
            var brief = ClusterMember(id: member.id, name: "", peerURLs: [])
            brief.role = member.role
            return MemberCodec.encode(brief)
        }

        return Bytes(count: records.reduce(0) { $0 + ProtoSize.message(field, count: $1.count) }) { buffer in
            var writer = ProtoWriter(buffer)
            for record in records { writer.message(field, record) }
            writer.finish()
        }
    }

    /// Reads a response, or only its unknown fields. Members that are not in the result are servers.
    package static func decode(_ bytes: Bytes) -> [MemberID: ClusterMember.Role] {
        var roles: [MemberID: ClusterMember.Role] = [:]
        try? bytes.withUnsafeBytes { (bytes) throws(WireError) in
            var reader = ProtoReader(bytes)
            while let tag = try reader.nextField() {
                guard tag == .bytes(field) else {
                    try reader.skip(tag)
                    continue
                }

                let member: ClusterMember = try MemberCodec.decode(Bytes(copying: try reader.bytes()))
                roles[member.id] = member.role
            }
        }
        return roles
    }
}
