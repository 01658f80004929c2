package import MartletPrimitives
package import NIOCore

/// The state of the connections with one other member, for metrics and `martletctl top`. Counters start when the member
/// becomes known.
package struct PeerStatus: Sendable {
    /// The upper bounds of the buckets of `roundTripCounts` in seconds. One more bucket counts longer times. Same as
    /// for `etcd_network_peer_round_trip_time_seconds`.
    package static let roundTripBounds: [Double] = (0..<16).map { 0.0001 * Double(1 << $0) }

    package var member: MemberID
    package var urls: [String]
    /// True if the connection to the member is open and the member responds to probes.
    package var isConnected = false
    /// When `isConnected` last changed.
    package var changedAt = NIODeadline.uptimeNanoseconds(0)
    /// The URL of the open connection, or of the last attempt to connect.
    package var url = ""
    /// Why the last connection or attempt ended; nil while connected and before the first failure.
    package var lastError: String?
    /// The number of failed attempts to connect and of broken connections.
    package var failures: UInt64 = 0
    /// The time at which the member opened its message stream to this member; nil if it has no open stream.
    package var heardSince: NIODeadline?
    /// When the member's last probe arrived.
    var probedAt = NIODeadline.distantPast
    /// A member with an open stream counts as active for this long after its last probe. The stream alone proves
    /// little, because a member of 0.2.0 may send no pings on it.
    private static let silenceMax = TimeAmount.seconds(10)

    /// Since when the member has been connected in at least one direction; nil when it is not. Same as etcd's
    /// `ActiveSince`.
    package var activeSince: NIODeadline? {
        if isConnected { return heardSince.map { min($0, changedAt) } ?? changedAt }

        guard let heardSince else { return nil }
        let wasHeardRecently: Bool = .now() < max(heardSince, probedAt) + Self.silenceMax
        return wasHeardRecently ? heardSince : nil
    }

    /// The moving average of the round-trip time in nanoseconds, with weight 1/8 for the newest value; 0 before the
    /// first.
    package var roundTripNanoseconds: Int64 = 0
    package var roundTripCounts = [UInt64](repeating: 0, count: roundTripBounds.count + 1)
    package var roundTripNanosecondsSum: UInt64 = 0

    package var messagesSent: UInt64 = 0
    package var messagesReceived: UInt64 = 0
    /// Bytes of encoded messages and of snapshots.
    package var bytesSent: UInt64 = 0
    package var bytesReceived: UInt64 = 0
    /// Messages dropped because the queue was full or the member could not be reached.
    package var messagesDropped: UInt64 = 0
    /// Bytes of messages waiting to be sent, without those just passed to the socket.
    package var queuedBytes = 0

    package var snapshotsSent: UInt64 = 0
    package var snapshotsSendFailed: UInt64 = 0
    /// Acknowledged bytes of the snapshot being sent; nil when none is being sent.
    package var snapshotBytesConsumed: UInt64?
    /// Snapshot chunks sent to the member with compression, and without it because the network was faster than the
    /// compressor.
    package var snapshotChunksCompressed: UInt64 = 0
    package var snapshotChunksStored: UInt64 = 0
    package var snapshotsReceived: UInt64 = 0
    package var snapshotsReceiveFailed: UInt64 = 0

    init(member: MemberID, urls: [String]) {
        self.member = member
        self.urls = urls
    }

    /// Records a measured round-trip time.
    mutating func note(roundTrip: TimeAmount) {
        let nanoseconds = max(0, roundTrip.nanoseconds)
        let seconds = Double(nanoseconds) / 1e9
        roundTripCounts[Self.roundTripBounds.firstIndex { seconds <= $0 } ?? Self.roundTripBounds.count] += 1
        roundTripNanosecondsSum += UInt64(nanoseconds)
        roundTripNanoseconds =
            roundTripNanoseconds == 0 ? nanoseconds : (roundTripNanoseconds * 7 + nanoseconds) / 8
    }
}
