package import MartletPrimitives

/// What a member reports about itself in each probe, and in each response to a probe.
package enum ProbeReport: Sendable, Equatable {
    /// The member takes part in the cluster, and these are the newest hashes of its state.
    case running(MemberHashes)
    /// The member takes no part, because it fetches another member's store.
    case repairing(receivedBytes: Int)

    /// The length tells the cases apart: a repair is one number of 8 bytes, little-endian, and no list of hashes has
    /// that length. Returns nil for other bytes, which a later version may send.
    package init?(decoding bytes: Bytes) {
        if let numbers = LeaderRequest.unpack(bytes), numbers.count == 1 {
            self = .repairing(receivedBytes: Int(clamping: numbers[0]))
        } else if let hashes = MemberHashes(decoding: bytes) {
            self = .running(hashes)
        } else {
            return nil
        }
    }

    package var encoded: Bytes {
        switch self {
        case .running(let hashes): hashes.encoded
        case .repairing(let receivedBytes): LeaderRequest.pack([Int64(receivedBytes)])
        }
    }
}
