package import MartletPrimitives

/// What a member reports about itself in each probe, and in each response to a probe.
package enum ProbeReport: Sendable, Equatable {
    /// The member takes part in the cluster, and these are the newest hashes of its state.
    case running(MemberHashes, stalls: [Stall] = [])
    /// The member takes no part, because it fetches another member's store.
    case repairing(receivedBytes: Int)

    /// Follows the hashes of a member that has stalls, and precedes one byte with their bits. Releases before 0.10
    /// ignore such a report.
    private static let stallsMark: UInt8 = 0x73

    /// The length tells the cases apart: a repair is one number of 8 bytes, little-endian, and no list of hashes has
    /// that length, with stalls or without. Returns nil for other bytes, which a later version may send.
    package init?(decoding bytes: Bytes) {
        if let numbers = LeaderRequest.unpack(bytes), numbers.count == 1 {
            self = .repairing(receivedBytes: Int(clamping: numbers[0]))
        } else if let hashes = MemberHashes(decoding: bytes) {
            self = .running(hashes)
        } else if bytes.array.dropLast().last == Self.stallsMark {
            guard let hashes = MemberHashes(decoding: Bytes(Array(bytes.array.dropLast(2)))) else { return nil }
            let bits: UInt8 = bytes[bytes.count - 1]
            self = .running(hashes, stalls: Stall.allCases.filter { bits & $0.rawValue != 0 })
        } else {
            return nil
        }
    }

    package var encoded: Bytes {
        switch self {
        case .running(let hashes, let stalls):
            if stalls.isEmpty { return hashes.encoded }
            let bits: UInt8 = stalls.reduce(0) { $0 | $1.rawValue }
            return Bytes(hashes.encoded.array + [Self.stallsMark, bits])
        case .repairing(let receivedBytes): return LeaderRequest.pack([Int64(receivedBytes)])
        }
    }
}
