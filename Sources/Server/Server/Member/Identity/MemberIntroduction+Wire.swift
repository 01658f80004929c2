import MartletBackupCore
import MartletMemberCore
import MartletPeers
import MartletPrimitives
import MartletStateMachine
import MartletWire

/// The protobuf encoding of an introduction: `uint64 cluster_id = 1; uint64 member_id = 2; bytes members = 3; uint64
/// bootstrap = 4; uint64 process = 5; bool is_empty = 6; uint64 leader = 7; repeated uint64 removed = 8; repeated
/// uint64 ancestors = 9; bool is_beside = 10; uint64 index = 11`. Repeated numbers are not packed.
extension MemberIntroduction {
    /// A random number that distinguishes this process from another one with the same member ID.
    static let thisProcess: UInt64 = .random(in: 1...UInt64.max)

    /// Creates the introduction of this process, with only its cluster and its history filled in.
    init(ofThisProcess cluster: Membership) {
        self.init(cluster)
        process = Self.thisProcess
        history = Ancestor.history(clusterID: cluster.clusterID, bootstrap: cluster.bootstrap)
    }

    /// Returns nil if the response cannot be decoded.
    init?(_ response: MetPeer.Response) {
        switch response {
        case .standing(let bytes): self.init(decoding: bytes)
        case .members(let fetched):
            guard let members = MemberList.decode(fetched.members) else { return nil }
            self.init(
                Membership(
                    clusterID: fetched.clusterID, memberID: fetched.memberID, bootstrap: fetched.bootstrap,
                    members: members))
            cluster.hasData = !fetched.isEmpty
            cluster.hasLeader = fetched.hasLeader
            process = fetched.isOfThisProcess ? Self.thisProcess : 0
            history = Ancestor.history(clusterID: cluster.clusterID, bootstrap: cluster.bootstrap)
        }
    }

    /// Returns nil if the bytes are not such a message.
    init?(decoding bytes: Bytes) {
        guard let introduction = try? bytes.withUnsafeBytes(Self.read), introduction.cluster.memberID != .none else {
            return nil
        }

        self = introduction
        cluster.hasLeader = leader != .none
        history = Ancestor.history(clusterID: cluster.clusterID, bootstrap: cluster.bootstrap)
    }

    var encoded: Bytes {
        let members: Bytes = MemberList.encode(cluster.members)
        var numbers: [(field: UInt32, value: UInt64)] = [
            (1, cluster.clusterID), (2, cluster.memberID.rawValue), (4, cluster.bootstrap), (5, process),
            (6, cluster.hasData ? 0 : 1), (7, leader.rawValue), (10, isBeside ? 1 : 0), (11, index.rawValue),
        ]
        for id in removed { numbers.append((8, id.rawValue)) }
        for history in ancestors { numbers.append((9, history)) }

        let size: Int = numbers.reduce(0) { $0 + ProtoSize.uint64($1.field, $1.value) }
        return Bytes(count: size + ProtoSize.bytes(3, count: members.count)) { buffer in
            var writer = ProtoWriter(buffer)
            for (field, value) in numbers { writer.uint64(field, value) }
            writer.bytes(3, members)
            writer.finish()
        }
    }

    private static func read(_ bytes: UnsafeRawBufferPointer) throws(WireError) -> MemberIntroduction? {
        var introduction = MemberIntroduction(Membership(clusterID: 0, memberID: .none, members: []))
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag {
            case .varint(1): introduction.cluster.clusterID = try reader.uint64()
            case .varint(2): introduction.cluster.memberID = MemberID(try reader.uint64())
            case .bytes(3):
                guard let members = MemberList.decode(Bytes(copying: try reader.bytes())) else { return nil }
                introduction.cluster.members = members
            case .varint(4): introduction.cluster.bootstrap = try reader.uint64()
            case .varint(5): introduction.process = try reader.uint64()
            case .varint(6): introduction.cluster.hasData = try !reader.bool()
            case .varint(7): introduction.leader = MemberID(try reader.uint64())
            case .varint(8): introduction.removed.append(MemberID(try reader.uint64()))
            case .varint(9): introduction.ancestors.append(try reader.uint64())
            case .varint(10): introduction.isBeside = try reader.bool()
            case .varint(11): introduction.index = LogIndex(try reader.uint64())
            default: try reader.skip(tag)
            }
        }
        return introduction
    }
}
