import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire

/// Translates log entries between etcd and Martlet.
///
/// An entry keeps its index, its term and its effect, so members that convert their logs independently still agree. An
/// entry without an effect on the replicated state becomes an empty one.
struct EtcdEntries {
    private typealias Field = InternalRaftRequest.FieldNumber

    private static let storeChanges = [
        Field.put, Field.deleteRange, Field.txn, Field.compaction, Field.leaseGrant, Field.leaseRevoke,
    ]
    private static let passwordChanges = [Field.authUserAdd, Field.authUserChangePassword]
    private static let changes =
        storeChanges + passwordChanges + [
            Field.alarm, Field.leaseCheckpoint, Field.authEnable, Field.authDisable, Field.authUserDelete,
            Field.authUserGrantRole, Field.authUserRevokeRole, Field.authRoleAdd, Field.authRoleDelete,
            Field.authRoleGrantPermission, Field.authRoleRevokePermission, Field.clusterMemberAttrSet,
        ]

    let options: EtcdDirectory.Options
    /// The active alarms before the next entry.
    var alarms: Set<Alarm>
    /// True after an entry that changes a key of the v2 API.
    var hasV2Keys = false

    // MARK: From etcd

    /// Returns whether an entry can change the members or their attributes.
    static func concernsMembers(_ entry: RaftEntryView) throws -> Bool {
        var reader = ProtoReader(entry.data)
        while let tag = try reader.nextField() {
            // Field 2 is a request of the v2 API, with which members publish their attributes before etcd 3.6.
            if tag == .bytes(2) || tag == .bytes(Field.clusterMemberAttrSet) { return true }
            try reader.skip(tag)
        }
        return entry.type != EntryKind.normal.rawValue
    }

    /// Translates the next entry. The result has no request ID: see `StateMachine.apply`.
    mutating func fromEtcd(_ entry: Entry) throws -> Entry {
        var result = entry
        switch entry.kind {
        case .normal: result.payload = try request(entry.payload)
        case .configurationChange:
            result.kind = .configurationChangeV2
            result.payload = MemberChange(requestID: 0, try change(entry)).encoded()
        case .configurationChangeV2: throw EtcdFormatError("entry \(entry.index) has a type that etcd does not use")
        }
        return result
    }

    /// Applies an entry of etcd to the members only.
    mutating func apply(_ entry: Entry, to members: inout MemberTable) throws {
        if entry.kind == .configurationChange {
            let change = try change(entry)
            // The log also has the changes that etcd has refused.
            try? members.apply(change)
        } else if let request = try Request(try request(entry.payload)), request.field == Field.clusterMemberAttrSet {
            let fields = try request.body.withUnsafeBytes(ProtoFields.init(decoding:))
            guard var member = members[MemberID(fields.numbers[1] ?? 0)] else { return }
            try fields.strings[2]?.withUnsafeBytes { try MemberCodec.decodeAttributes($0, into: &member) }
            members.publish(member.id, name: member.name, clientURLs: member.clientURLs)
        }
    }

    private func change(_ entry: Entry) throws -> MemberTable.Change {
        let record = try entry.payload.withUnsafeBytes { try RaftConfChangeRecord(decoding: $0) }
        let id = MemberID(record.nodeID)

        switch UInt8(exactly: record.type).flatMap(ConfigurationChange.Step.init) {
        case .removeMember: return .remove(id)
        case .updateMember: return .update(id, peerURLs: try EtcdMember(json: record.context).member.peerURLs)
        case .addVoter, .addLearner:
            let context = try EtcdMember(json: record.context)
            return context.isPromotion ? .promote(id) : .add(context.member, learnersMax: options.learnersMax)
        case nil: throw EtcdFormatError("entry \(entry.index) changes the members in an unknown way")
        }
    }

    private mutating func request(_ payload: Bytes) throws -> Bytes {
        let fields = try payload.withUnsafeBytes(ProtoFields.init(decoding:))
        if fields.strings[2] != nil { return try v2Request(fields) }
        guard var request = try Request(payload), try !isRefusedByAlarm(request) else { return Bytes() }

        // etcd checks the permissions of these requests only before it logs them. Clearing the user avoids a second
        // check.
        if request.field == Field.compaction || request.field == Field.alarm { request.user = (Bytes(), 0) }
        if request.field == Field.alarm { try noteAlarm(request.body) }
        if Self.passwordChanges.contains(request.field) { request.body = try hashingPassword(request) }
        return request.encoded
    }

    /// Translates a request of the v2 API, whose fields are method (2), path (3) and value (4). Before etcd 3.6,
    /// members publish their attributes with such a request.
    private mutating func v2Request(_ fields: ProtoFields) throws -> Bytes {
        guard fields.strings[2] == "PUT" || fields.strings[2] == "POST" else { return Bytes() }

        let path = fields.strings[3]?.text.split(atByte: "/") ?? []
        if path.first == "1" { hasV2Keys = true }
        guard path.count == 4, path.starts(with: ["0", "members"]), let id = MemberID(hex: path[2]) else {
            return Bytes()
        }

        var attributes = EtcdMember(id: id)
        try attributes.merge(fields.strings[4] ?? Bytes())
        let body = MemberCodec.encodeAttributesRequest(attributes.member)
        return InternalRaftRequest.encode(id: 0, fieldNumber: Field.clusterMemberAttrSet, body: body)
    }

    /// During an alarm, etcd refuses some logged requests that Martlet would apply.
    private func isRefusedByAlarm(_ request: Request) throws -> Bool {
        if alarms.isEmpty { return false }
        if alarms.contains(where: { $0.kind == .corrupt }) { return Self.storeChanges.contains(request.field) }
        guard request.field == Field.txn else { return request.field == Field.put || request.field == Field.leaseGrant }

        return try request.body.withUnsafeBytes { bytes in
            let txn = try TxnRequestView(decoding: bytes)
            return (txn.success + txn.failure).contains { if case .put = $0 { true } else { false } }
        }
    }

    private mutating func noteAlarm(_ body: Bytes) throws {
        let request = try body.withUnsafeBytes { try AlarmRequest(decoding: $0) }
        guard let kind = AlarmKind(rawValue: request.alarm) else { return }
        let alarm = Alarm(member: MemberID(request.memberID), kind: kind)
        if request.action == StateMachine.AlarmAction.activate { alarms.insert(alarm) }
        if request.action == StateMachine.AlarmAction.deactivate { alarms.remove(alarm) }
    }

    /// Returns the request's body with a hashed password, because etcd 3.4 logs passwords in plain text.
    private func hashingPassword(_ request: Request) throws -> Bytes {
        var change = try request.passwordChange()
        let needsHash = change.hashedPassword.isEmpty && !change.password.isEmpty && !change.hasNoPassword
        if needsHash {
            guard let hash = options.hashPassword(change.password) else {
                throw EtcdFormatError("the password of user \(change.name) cannot be hashed")
            }
            change.hashedPassword = Bytes(Base64.standard.encode(hash.array))
        }
        return change.encoded(addsUser: request.field == Field.authUserAdd)
    }

    // MARK: To etcd

    static func toEtcd(_ entry: Entry) throws -> Entry {
        var result = Entry(term: entry.term, index: entry.index)
        if entry.kind == .normal {
            result.payload = try etcdRequest(entry.payload)
        } else if let change = entry.payload.withUnsafeBytes({ MemberChange(decoding: $0) }) {
            var context = EtcdMember(id: change.single.member)
            switch change.change {
            case .add(let member, _): context.member = member
            case .promote: context.isPromotion = true
            case .update(_, let urls): context.member.peerURLs = urls
            case .remove: break
            }

            result.kind = .configurationChange
            result.payload = RaftConfChangeRecord(
                type: Int32(change.single.step.rawValue), nodeID: context.member.id.rawValue, context: context.json()
            ).encoded()
        }
        return result
    }

    private static func etcdRequest(_ payload: Bytes) throws -> Bytes {
        // etcd 3.4 does not know the request for attributes. Members publish them again at each start.
        guard var request = try Request(payload), request.field != Field.clusterMemberAttrSet else { return Bytes() }

        if request.field == Field.alarm {
            let alarm = try request.body.withUnsafeBytes { try AlarmRequest(decoding: $0) }.alarm
            if alarm == AlarmKind.diskFull.rawValue { return Bytes() }
        } else if passwordChanges.contains(request.field) {
            // etcd 3.4 ignores the hash, and would set an empty password. So the request also gets a password that no
            // user knows: the last 64 bytes of the hash.
            let secret = Bytes(try request.passwordChange().hashedPassword.array.suffix(64))
            request.body = Bytes(request.body.array + ProtoFields(strings: [2: secret]).encoded().array)
        }
        return request.encoded
    }

    /// An `InternalRaftRequest` without its ID.
    private struct Request {
        let field: UInt32
        var body: Bytes
        var user: (name: Bytes, authRevision: UInt64)

        /// Returns nil for a request that is not one of `changes`.
        init?(_ payload: Bytes) throws {
            let strings = try payload.withUnsafeBytes(ProtoFields.init(decoding:)).strings
            guard let field = changes.first(where: { strings[$0] != nil }), let body = strings[field] else {
                return nil
            }

            self.field = field
            self.body = body
            user = try payload.withUnsafeBytes { bytes in
                let view = try InternalRaftRequestView(decoding: bytes)
                return (Bytes(copying: view.userName), view.authRevision)
            }
        }

        var encoded: Bytes {
            InternalRaftRequest.encode(
                id: 0, fieldNumber: field, body: body, userName: user.name, authRevision: user.authRevision)
        }

        func passwordChange() throws -> AuthPasswordRequest {
            try body.withUnsafeBytes { try AuthPasswordRequest(decoding: $0, addsUser: field == Field.authUserAdd) }
        }
    }
}
