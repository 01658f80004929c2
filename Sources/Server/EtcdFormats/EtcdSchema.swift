import MartletMVCC
import MartletPrimitives
import MartletStateMachine
import MartletWire

/// The buckets of etcd's store other than the revisions, and their translation from and to Martlet's meta table.
///
/// Records of keys, leases, users and roles are the same protobuf messages in both stores. Numbers are big-endian.
struct EtcdSchema {
    /// The bucket of the revisions. `EtcdRevisionKey` has the form of its keys.
    static let revisions: Bytes = "key"

    enum Bucket: String, CaseIterable {
        case alarm, auth, authRoles, authUsers, cluster, lease, members, meta
        case removed = "members_removed"

        var name: Bytes { Bytes(utf8: rawValue) }
    }

    private enum Key {
        static let index: Bytes = "consistent_index"
        static let term: Bytes = "term"
        static let configuration: Bytes = "confState"
        static let storageVersion: Bytes = "storageVersion"
        static let clusterVersion: Bytes = "clusterVersion"
        static let compactions: [Bytes] = ["scheduledCompactRev", "finishedCompactRev"]
        static let auth: [(etcd: Bytes, own: Bytes)] = [
            ("authEnabled", MetaKeys.authEnabled), ("authRevision", MetaKeys.authRevision),
        ]
    }

    private var buckets: [Bucket: [Bytes: Bytes]] = [:]

    private subscript(bucket: Bucket, key: Bytes) -> Bytes? {
        get { buckets[bucket]?[key] }
        set { buckets[bucket, default: [:]][key] = newValue }
    }

    func rows(_ bucket: Bucket) -> [(key: Bytes, value: Bytes)] { buckets[bucket]?.sorted(by: <) ?? [] }

    // MARK: From etcd

    init(_ reader: BoltReader) throws {
        for bucket in Bucket.allCases { try reader.forEachRow(in: bucket.name) { self[bucket, $0.key] = $0.value } }
    }

    /// The last applied entry. etcd 3.4 stores no term.
    func applied() throws -> EntryID {
        EntryID(term: Term(try number(Key.term) ?? 0), index: LogIndex(try number(Key.index) ?? 0))
    }

    /// The revision of the last compaction; -1 if there was none. An unfinished compaction counts, because etcd has
    /// acknowledged it.
    func compactRevision() throws -> Int64 {
        try Key.compactions.compactMap(number).map { Int64(bitPattern: $0) }.reduce(-1, max)
    }

    /// Nil before etcd 3.6.
    var storageVersion: String? { self[.meta, Key.storageVersion]?.text }
    /// Nil until the members have agreed on a version.
    var clusterVersion: String? { self[.cluster, Key.clusterVersion]?.text }

    func members() throws -> MemberTable {
        MemberTable(
            members: try rows(.members).map { try EtcdMember(json: $0.value).member },
            removed: rows(.removed).compactMap { MemberID(hex: $0.key.text) })
    }

    func alarms() throws -> [Alarm] {
        try rows(.alarm).compactMap { row in
            let alarm = try row.key.withUnsafeBytes { try AlarmMember(decoding: $0) }
            return AlarmKind(rawValue: alarm.alarm).map { Alarm(member: MemberID(alarm.memberID), kind: $0) }
        }
    }

    /// The leases, alarms, users and roles as entries of Martlet's meta table.
    func meta() throws -> [MetaChange] {
        var meta = rows(.lease).map { MetaChange(key: Bytes(MetaKeys.leasePrefix.array + $0.array), value: $1) }
        meta += try alarms().map { MetaChange(key: MetaKeys.alarm($0.kind.rawValue, member: $0.member), value: "") }
        meta += Key.auth.map { MetaChange(key: $0.own, value: self[.auth, $0.etcd]) }

        // Imported users and roles are numbered down from the maximum. New ones are numbered by the auth revision, so
        // the numbers never collide.
        for (position, row) in rows(.authUsers).enumerated() {
            meta.append(MetaChange(key: MetaKeys.authUser(.max - UInt64(position)), value: row.value))
        }
        for (position, row) in rows(.authRoles).enumerated() {
            meta.append(MetaChange(key: MetaKeys.authRole(.max - UInt64(position)), value: row.value))
        }
        return meta
    }

    private func number(_ key: Bytes) throws -> UInt64? {
        guard let value = self[.meta, key] else { return nil }
        guard value.count >= 8 else { throw WireError.truncated(offset: value.count) }
        return value.number(UInt64.self, at: 0).byteSwapped
    }

    // MARK: To etcd

    /// Translates Martlet's meta table. The cluster version is left out, because etcd refuses a later version than its
    /// own, and sets a missing one.
    init(_ summary: ImageSummary, meta: [(key: Bytes, value: Bytes)], storageVersion: String?) throws {
        var members: [ClusterMember] = []
        for (key, value) in meta {
            func has(_ prefix: Bytes) -> Bool { key.array.starts(with: prefix.array) }
            if has(MetaKeys.leasePrefix) {
                self[.lease, Bytes(key.array.suffix(8))] = value
            } else if has(MetaKeys.authUserPrefix) {
                self[.authUsers, try value.withUnsafeBytes { try AuthUser(decoding: $0).name }] = value
            } else if has(MetaKeys.authRolePrefix) {
                self[.authRoles, try value.withUnsafeBytes { try AuthRole(decoding: $0).name }] = value
            } else if has(MetaKeys.memberPrefix) {
                members.append(try MemberCodec.decode(value))
            } else if has(MetaKeys.removedPrefix), let id = MetaKeys.parseRemoved(key) {
                self[.removed, Bytes(utf8: id.description)] = "removed"
            } else if has(MetaKeys.alarmPrefix), let (kind, member) = MetaKeys.parseAlarm(key) {
                // etcd has no alarm for a full disk.
                if kind == AlarmKind.diskFull.rawValue { continue }
                self[.alarm, AlarmMember(memberID: member.rawValue, alarm: kind).encoded()] = Bytes()
            } else if let names = Key.auth.first(where: { $0.own == key }) {
                self[.auth, names.etcd] = value
            }
        }

        for member in members { self[.members, Bytes(utf8: member.id.description)] = EtcdMember(member).json() }
        self[.meta, Key.configuration] = Self.configuration(MemberTable(members: members))
        self[.meta, Key.index] = Bytes(MetaKeys.bigEndian(summary.appliedIndex.rawValue))
        self[.meta, Key.term] = Bytes(MetaKeys.bigEndian(summary.appliedTerm.rawValue))
        self[.meta, Key.storageVersion] = storageVersion.map { Bytes(utf8: $0) }

        // etcd's next compaction removes the compacted records that the sweep has not reached.
        for key in Key.compactions where summary.compactRevision >= 0 {
            self[.meta, key] = EtcdRevisionKey.with(Revision(main: summary.compactRevision)) { Bytes(copying: $0) }
        }
    }

    private static func configuration(_ table: MemberTable) -> Bytes {
        var json = JSONText()
        json.object { json in
            for (name, ids) in [("voters", table.voters), ("learners", table.learners)] where !ids.isEmpty {
                json.field(name, array: { json in for id in ids { json.value(id.rawValue) } })
            }
            json.field("auto_leave", false)
        }
        return Bytes(json.bytes)
    }
}
