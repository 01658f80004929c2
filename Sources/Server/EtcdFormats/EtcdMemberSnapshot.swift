import MartletIOInterfaces
import MartletPrimitives
import MartletStateMachine
import MartletWire

/// A file `TERM-INDEX.snap`, from which etcd 3.4 and 3.5 take their members.
///
/// The file is a protobuf message: CRC-32C (1), `raftpb.Snapshot` (2). The snapshot's data is the tree of etcd's v2 API
/// as JSON. Members are at `/0/members/ID/{raftAttributes,attributes}` and `/0/removed_members/ID`. Keys are below
/// `/1`.
struct EtcdMemberSnapshot {
    var members = MemberTable()
    var hasV2Keys = false

    static func path(in directory: String, at position: EntryID) -> String {
        "\(directory)/\(position.term.rawValue.hex(width: 16))-\(position.index.rawValue.hex(width: 16)).snap"
    }

    static func read(_ path: String, _ fileSystem: any FileSystem) throws -> EtcdMemberSnapshot {
        try decoding(path) {
            let file = try fileSystem.contents(path).withUnsafeBytes(ProtoFields.init(decoding:))
            guard let data = file.strings[2], checksum(data) == file.numbers[1] else {
                throw EtcdFormatError.damaged(path, "its checksum does not match")
            }

            var json = JSONScanner(try data.withUnsafeBytes { try RaftSnapshotRecord(decoding: $0) }.data.array)
            var root = Node()
            try json.object { (json, name) throws(JSONError) in
                if name == "Root" { try root.read(&json) } else { try json.skip() }
            }

            let members = try (root["0"]["members"].children ?? [:]).map { name, node in
                var member = EtcdMember(id: MemberID(hex: name) ?? .none)
                for half in [node["raftAttributes"], node["attributes"]] where !half.value.isEmpty {
                    try member.merge(Bytes(utf8: half.value))
                }
                return member.member
            }

            let removed = root["0"]["removed_members"].children?.keys.compactMap { MemberID(hex: $0) }
            return EtcdMemberSnapshot(
                members: MemberTable(members: members, removed: removed ?? []),
                hasV2Keys: root["1"].children?.isEmpty == false)
        }
    }

    func write(in directory: String, at position: EntryID, _ fileSystem: any FileSystem) throws {
        var root = Node(children: ["1": Node(children: [:])])
        for member in members.members {
            let raft = ClusterMember(id: member.id, name: "", peerURLs: member.peerURLs, isLearner: member.isLearner)
            let own = ClusterMember(id: member.id, name: member.name, peerURLs: [], clientURLs: member.clientURLs)
            root["0"]["members"]["\(member.id)"]["raftAttributes"].value = EtcdMember(raft).json().text
            root["0"]["members"]["\(member.id)"]["attributes"].value = EtcdMember(own).json().text
        }
        for id in members.removed { root["0"]["removed_members"]["\(id)"] = Node() }

        var json = JSONText()
        json.object { json in
            json.field("Root", object: { root.write(path: "", to: &$0) })
            json.field("CurrentVersion", 2)
        }

        let metadata = RaftSnapshotMetadataRecord(
            configuration: members.configuration, index: position.index.rawValue, term: position.term.rawValue)
        let data = RaftSnapshotRecord(data: Bytes(json.bytes), metadata: metadata).encoded()
        let file = ProtoFields(numbers: [1: Self.checksum(data)], strings: [2: data])
        try fileSystem.create(Self.path(in: directory, at: position), file.encoded())
    }

    private static func checksum(_ data: Bytes) -> UInt64 { UInt64(data.withUnsafeBytes { CRC32C.checksum($0) }) }

    private struct Node {
        var value = ""
        /// Nil unless the node is a directory.
        var children: [String: Node]?

        subscript(name: String) -> Node {
            get { children?[name] ?? Node() }
            set {
                if children == nil { children = [:] }
                children?[name] = newValue
            }
        }

        mutating func read(_ json: inout JSONScanner) throws(JSONError) {
            try json.object { (json, name) throws(JSONError) in
                if name == "Value" {
                    value = try json.string()
                } else if name == "Children", json.peek() == UInt8(ascii: "{") {
                    try json.object { (json, name) throws(JSONError) in try self[name].read(&json) }
                } else {
                    try json.skip()
                }
            }
        }

        func write(path: String, to json: inout JSONText) {
            json.field("Path", path.isEmpty ? "/" : path)
            json.field("Value", value)
            guard let children else { return }
            json.name("Children")
            json.object { json in
                for name in children.keys.sorted() {
                    json.field(name, object: { self[name].write(path: "\(path)/\(name)", to: &$0) })
                }
            }
        }
    }
}
