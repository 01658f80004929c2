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
    package static func pack(_ values: some Collection<Int64>) -> Bytes {
        Bytes(count: values.count * 8) { buffer in
            for (position, value) in values.enumerated() {
                buffer.storeBytes(of: value.littleEndian, toByteOffset: position * 8, as: Int64.self)
            }
        }
    }

    /// Decodes a list of 64-bit numbers. Returns nil if the number of bytes is not a multiple of eight.
    package static func unpack(_ bytes: Bytes) -> [Int64]? {
        guard bytes.count % 8 == 0 else { return nil }
        return bytes.withUnsafeBytes { buffer in
            stride(from: 0, to: buffer.count, by: 8).map {
                Int64(littleEndian: buffer.loadUnaligned(fromByteOffset: $0, as: Int64.self))
            }
        }
    }
}
