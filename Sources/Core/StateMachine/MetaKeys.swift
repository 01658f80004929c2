package import MartletPrimitives

/// The keys of the state machine's entries in the store's meta table.
package enum MetaKeys {
    /// The cluster ID, 8 bytes big-endian. It is present once bootstrap has finished.
    package static let cluster: Bytes = "cluster"
    /// Distinguishes this cluster from another one that was bootstrapped with the same members: the ID of the first
    /// request that was ever applied, or 0 before that; 8 bytes big-endian. Missing in clusters that an earlier version
    /// bootstrapped.
    package static let bootstrap: Bytes = "founding"
    /// See `TermHistory`. Absent in a store to which only an earlier version has applied entries.
    package static let terms: Bytes = "terms"
    /// The target version of a downgrade, as text. Absent unless one is enabled.
    package static let downgrade: Bytes = "downgrade"
    /// One record for each member, see `MemberCodec`.
    package static let memberPrefix: Bytes = "member/"
    /// One record for each lease, see `LeaseRecord`.
    package static let leasePrefix: Bytes = "lease/"
    /// One empty record for each active alarm.
    package static let alarmPrefix: Bytes = "alarm/"

    /// True if authentication is enabled: one byte.
    package static let authEnabled: Bytes = "auth/enabled"
    /// The revision of users and roles, 8 bytes big endian. Absent before the first change.
    package static let authRevision: Bytes = "auth/revision"
    /// One `authpb.User` per user, by number.
    package static let authUserPrefix: Bytes = "auth/user/"
    /// One `authpb.Role` per role, by number.
    package static let authRolePrefix: Bytes = "auth/role/"

    /// One empty record for each removed member.
    package static let removedPrefix: Bytes = "removed/"
    /// The applied index of the last installed image, 8 bytes big-endian. See `SnapshotInstall`.
    package static let installed: Bytes = "installed"

    /// Records that both voters of a cluster of two commit every later entry; see `LogRecord.pair`.
    package static let pair: Bytes = "pair"

    /// See `LogRecord.fence` and `.floor`: the cluster ID, the term and the index, 8 bytes big-endian each.
    package static func fence(_ id: MemberID) -> Bytes { keyed("fence/", id.rawValue) }
    package static func removed(_ id: MemberID) -> Bytes { keyed(removedPrefix, id.rawValue) }
    package static func member(_ id: MemberID) -> Bytes { keyed(memberPrefix, id.rawValue) }
    package static func lease(_ id: LeaseID) -> Bytes { keyed(leasePrefix, UInt64(bitPattern: id.rawValue)) }
    package static func authUser(_ number: UInt64) -> Bytes { keyed(authUserPrefix, number) }
    package static func authRole(_ number: UInt64) -> Bytes { keyed(authRolePrefix, number) }
    package static func alarm(_ kind: Int32, member: MemberID) -> Bytes {
        keyed(Bytes(alarmPrefix.array + [UInt8(truncatingIfNeeded: kind), 0x2f]), member.rawValue)
    }

    /// Decodes a key that `alarm(_:member:)` made. Returns nil for a key of another length.
    package static func parseAlarm(_ key: Bytes) -> (kind: Int32, member: MemberID)? {
        let prefix = alarmPrefix.count
        guard key.count == prefix + 10 else { return nil }
        let id = key.array[(prefix + 2)...].reduce(UInt64(0)) { $0 << 8 | UInt64($1) }
        return (Int32(key[prefix]), MemberID(id))
    }

    /// Decodes a key that `removed(_:)` made. Returns nil for a key of another length.
    package static func parseRemoved(_ key: Bytes) -> MemberID? {
        parseNumber(key, after: removedPrefix).map { MemberID($0) }
    }

    /// The 8 bytes that follow a prefix in a key.
    package static func parseNumber(_ key: Bytes, after prefix: Bytes) -> UInt64? {
        parseBigEndian(Bytes(Array(key.array.dropFirst(prefix.count))))
    }

    package static func bigEndian(_ value: UInt64) -> [UInt8] {
        (0..<8).map { UInt8(truncatingIfNeeded: value >> UInt64(56 - 8 * $0)) }
    }

    package static func parseBigEndian(_ bytes: Bytes) -> UInt64? {
        guard bytes.count == 8 else { return nil }
        return bytes.array.reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func keyed(_ prefix: Bytes, _ id: UInt64) -> Bytes { Bytes(prefix.array + bigEndian(id)) }
}
