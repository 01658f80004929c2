import MartletMemberCore
import MartletPrimitives

/// The hashes that `StoredHashCheck` compares.
enum HashSubject {
    /// The hashes that were taken at the last compactions.
    case compactions
    /// A new hash of all records. The call names the revision and the compact revision.
    case records
}

/// The calls that one member makes to another (`PeerNetwork.call`).
enum PeerCallKind: Equatable {
    case leader(LeaderRequest)
    case storedHash(HashSubject)
    /// A member's report for the console.
    case report
    /// Asks for a member's `BackupAnnouncement`.
    case backupAnnouncement
    /// Asks for a snapshot that repairs the caller's store. The body is the lowest acceptable index
    /// (`LeaderRequest.pack`).
    case repair
    /// Asks for the key of the cluster's CA, which only voters get.
    case authorityKey
    /// Asks for the members (`MemberList`).
    case members
    /// Asks a member to dial the caller at these URLs (`AddressChange`).
    case dialBack
    /// Exchanges what two members know of their cluster's identity (`IdentityMonitor`).
    case meet
    /// Asks a server for its `FollowedSettings`.
    case settings

    /// The numbers go over the wire, so none of them changes or is used again.
    private static let table: [(number: UInt32, kind: PeerCallKind)] = [
        (1, .leader(.leaseRenew)), (2, .leader(.leaseTimeToLive)), (3, .leader(.leaseLeases)),
        (4, .leader(.memberAdd)), (5, .leader(.memberRemove)), (6, .leader(.memberUpdate)),
        (7, .leader(.memberPromote)), (100, .storedHash(.compactions)), (101, .report), (102, .storedHash(.records)),
        (103, .backupAnnouncement), (110, .repair),
        (120, .leader(.memberJoin)), (121, .authorityKey), (122, .members), (123, .dialBack), (124, .meet),
        (125, .settings),
    ]

    /// Returns nil for a call of a later release.
    init?(number: UInt32) {
        guard let row = Self.table.first(where: { $0.number == number }) else { return nil }
        self = row.kind
    }

    var number: UInt32 {
        guard let row = Self.table.first(where: { $0.kind == self }) else { invariantFailed("\(self) has no number") }
        return row.number
    }
}
