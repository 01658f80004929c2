package import MartletPrimitives

/// A request that only the leader can handle, because it needs the deadlines of leases or the progress of the other
/// members. A follower forwards it over its connection to the leader.
package enum LeaderRequest: Sendable {
    /// The body lists lease IDs, and the response lists their TTLs in seconds, each as 8 bytes little-endian. The TTL
    /// is 0 for an unknown lease, and `LeaderRequest.pendingRenewal` for a lease that cannot be renewed yet.
    case leaseRenew
    // This and the following requests use the API's messages as body and response.
    case leaseTimeToLive
    case leaseLeases
    case memberAdd
    case memberRemove
    case memberUpdate
    case memberPromote
    /// Adds a learner that has shown a join token. The body is the member with its ID and key (`MemberCodec`).
    case memberJoin

    /// The TTL in the response for a lease whose renewal waits for the log. The caller must ask again.
    package static let pendingRenewal: Int64 = -2

    /// True if the request changes the membership. It must then not be executed twice.
    package var changesMembers: Bool {
        switch self {
        case .leaseRenew, .leaseTimeToLive, .leaseLeases: false
        case .memberAdd, .memberRemove, .memberUpdate, .memberPromote, .memberJoin: true
        }
    }

    /// Encodes the integers of a `leaseRenew` request or response.
    package static func pack(_ values: some Collection<Int64>) -> Bytes { LittleEndianNumbers.encode(values) }

    /// Returns nil if the bytes are not a result of `pack`.
    package static func unpack(_ bytes: Bytes) -> [Int64]? { LittleEndianNumbers.decode(bytes) }
}
