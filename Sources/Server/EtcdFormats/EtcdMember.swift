import MartletPrimitives
import MartletStateMachine
import MartletWire

/// A member in etcd's JSON format. etcd uses it in the store, in membership changes and, split in two, in `.snap`
/// files.
struct EtcdMember {
    var member = ClusterMember(id: .none, name: "", peerURLs: [])
    /// True in a membership change that promotes this learner to a voter.
    var isPromotion = false

    init(_ member: ClusterMember) { self.member = member }
    init(id: MemberID) { member.id = id }
    init(json: Bytes) throws { try merge(json) }

    /// Sets the fields that the JSON has.
    mutating func merge(_ json: Bytes) throws {
        var scanner = JSONScanner(json.array)
        try scanner.object { (json, name) throws(JSONError) in
            switch name {
            case "id":
                guard let id = UInt64(try json.number()) else { throw json.failure("not a member ID") }
                member.id = MemberID(id)
            case "name": member.name = try json.string()
            case "peerURLs": member.peerURLs = try Self.strings(&json)
            case "clientURLs": member.clientURLs = try Self.strings(&json)
            case "isLearner": member.isLearner = try json.bool()
            case "isPromote": isPromotion = try json.bool()
            default: try json.skip()
            }
        }
    }

    /// Encodes all fields. Where etcd expects only some of them, it ignores the others.
    func json() -> Bytes {
        var json = JSONText()
        json.object { json in
            json.field("id", member.id.rawValue)
            json.field("peerURLs", unlessEmpty: member.peerURLs)
            json.field("isLearner", unlessFalse: member.isLearner)
            json.field("name", unlessEmpty: member.name)
            json.field("clientURLs", unlessEmpty: member.clientURLs)
            json.field("isPromote", unlessFalse: isPromotion)
        }
        return Bytes(json.bytes)
    }

    private static func strings(_ json: inout JSONScanner) throws(JSONError) -> [String] {
        var strings: [String] = []
        if json.peek() == UInt8(ascii: "n") {
            try json.null()
        } else {
            try json.array { (json) throws(JSONError) in strings.append(try json.string()) }
        }
        return strings
    }
}

extension MemberID {
    init?(hex: some StringProtocol) {
        guard let number = UInt64(hex, radix: 16) else { return nil }
        self.init(number)
    }
}

extension MemberTable {
    var configuration: RaftConfStateRecord {
        RaftConfStateRecord(voters: voters.map(\.rawValue), learners: learners.map(\.rawValue))
    }
}
