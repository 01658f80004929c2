// Peers: the network communication between members.
//
// A server uses one `PeerNetwork`. It listens on the peer URLs, and keeps one connection to each other member for what
// it sends, and a second one while it sends a snapshot. The other member dials this one for what it sends itself. If it
// cannot, this member lends it connections (`LentConnection.swift`), so that it suffices if one can dial the other.
//
// All services use gRPC (plaintext for http://, TLS for https://) and are defined in `PeerProtocol`:
//   /martlet.Peer/Messages   client stream: batches of raft messages, in order; answered only at its end
//   /martlet.Peer/Snapshot   bidirectional: the bytes of a snapshot, and acknowledgements in return
//   /martlet.Peer/Probe      unary: measures the round-trip time, and carries data of the server both ways
//   /martlet.Peer/Members    unary: returns cluster ID and members to a server that wants to join
//   /martlet.Peer/Call       unary: a call that a follower forwards to another member
//   /martlet.Peer/Lend       bidirectional: the bytes of a connection that the called member uses as a client
//   /martlet.Peer/Join       unary: a server without a certificate shows a join token
//   /martlet.Peer/Meet       unary: two members of any clusters describe themselves to each other
//
// Threads: the state of a link (`PeerLink`, `SnapshotSending`) belongs to its event loop, an incoming stream to the
// event loop of its connection. One thread receives snapshots, because their commits block, and another produces the
// chunks of outgoing ones. The methods of `PeerNetwork` may be called on any thread.
//
// Invariants:
// - Messages that one thread sends to a member arrive in order or are lost. This layer repeats only heartbeats
//   (`HeartbeatRelay`).
// - A slow, dead or hostile member costs at most the memory and connections that `PeerLimits` allows.
// - A snapshot never delays a heartbeat, because it has a connection of its own.
// - A connection on which bytes move is alive, however long a message takes.
// - The delegate is told exactly once, for each snapshot message given to `send`, whether the snapshot was sent.
// - The message of a call, except `Members`, `Join` and `Meet`, is processed only after the cluster, receiver, sender
//   and protocol version in its headers were checked.

package import MartletPrimitives
package import MartletRaftCore
package import MartletTransport
package import NIOCore

/// The limits and timeouts of the peer network.
package struct PeerLimits: Sendable {
    /// The maximum size of the encoded messages that wait for one member. Appends beyond the limit are dropped, and the
    /// delegate is told that the member is unreachable. An empty queue takes a message of any size.
    package var queuedBytesMax = 48 << 20
    /// Additional bytes for messages other than appends (votes, heartbeats, responses), so that appends cannot displace
    /// them. Messages beyond this limit are dropped too.
    package var controlBytesMax = 1 << 20
    /// The maximum number of messages other than appends that are kept for an unreachable member. The oldest is dropped
    /// first.
    package var controlMessagesKeptMax = 32
    /// The HTTP/2 window of a stream from another member. A stream carries at least half of it in each round trip: 200
    /// MB/s over 40 ms.
    package var windowBytes: Int32 = 16 << 20
    /// The maximum size of a sent batch. A larger message is sent alone.
    package var batchBytesMax = 1 << 20
    /// The maximum size of a received batch. A stream with a larger one is refused. All members must have the same
    /// limit.
    package var receivedBatchBytesMax = (64 << 20) + (1 << 20)
    /// The maximum size of a forwarded call's request or response.
    package var callBytesMax = 8 << 20
    /// The maximum number of pending forwarded calls to one member. Further calls fail with RESOURCE_EXHAUSTED.
    package var callsMax = 4096
    /// The maximum number of connections accepted from other members. Further ones are closed at once.
    package var connectionsMax = 1024
    /// The timeout for connecting, including the TLS handshake.
    package var connectTimeout = TimeAmount.seconds(5)
    /// The delay before the next attempt to connect. It doubles from `backoffMin` to `backoffMax`. Random jitter
    /// shortens it by up to a half.
    package var backoffMin = TimeAmount.milliseconds(100)
    package var backoffMax = TimeAmount.seconds(2)
    /// The time between two probes, and the silence after which an unanswered probe ends the connection.
    package var probeInterval = TimeAmount.seconds(1)
    package var probeTimeout = TimeAmount.seconds(3)
    /// The time for which a reachable member may fail to dial this one before connections are lent to it.
    package var lendDelay = TimeAmount.milliseconds(800)
    /// The limit of snapshot bytes that are sent and not yet acknowledged. The sender keeps them for resending. A
    /// receiver stops reading when twice as many wait to be processed.
    package var snapshotWindowBytes = 8 << 20
    /// The time for which a sender tries to continue a snapshot after its connection broke. Then the snapshot fails.
    package var snapshotResumeTime = TimeAmount.seconds(30)
    /// The time for which a receiver keeps an incomplete snapshot after the sender's connection broke.
    package var snapshotKeepTime = TimeAmount.seconds(60)
    /// The time for which a snapshot may make no progress before its sender gives up.
    package var snapshotStallTime = TimeAmount.seconds(60)
    /// The time that the receiver may take to verify and sync a complete snapshot.
    package var snapshotFinishTime = TimeAmount.seconds(600)

    package init() {}
}

/// The settings of one member's peer network.
package struct PeerConfiguration: Sendable {
    package var clusterID: UInt64
    /// The ID of this member.
    package var memberID: MemberID
    /// `--listen-peer-urls`.
    package var listenURLs: [ServerURL]
    /// The TLS settings for https URLs; nil without certificates.
    package var tls: PeerTLS?
    /// Encodes a message as a `raftpb.Message`; `decode` does the reverse. Both are called on event loops and on all
    /// threads that send.
    package var encode: @Sendable (Message) -> Bytes
    package var decode: @Sendable (UnsafeRawBufferPointer) throws -> Message
    package var limits = PeerLimits()
    /// The IP address from which others are dialled; nil for the system's choice.
    package var localAddress: String?
    /// True if other processes may listen on the same ports (SO_REUSEPORT).
    package var reusesPort = false
    /// The bandwidth limit for one snapshot in bytes per second; 0 for none.
    package var snapshotBytesPerSecondMax = 0
    /// The seed for the random part of delays and for the IDs of snapshots.
    package var seed: UInt64

    package init(
        clusterID: UInt64, memberID: MemberID, listenURLs: [ServerURL], tls: PeerTLS? = nil, seed: UInt64,
        encode: @escaping @Sendable (Message) -> Bytes,
        decode: @escaping @Sendable (UnsafeRawBufferPointer) throws -> Message
    ) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.listenURLs = listenURLs
        self.tls = tls
        self.seed = seed
        self.encode = encode
        self.decode = decode
    }
}

/// An error of the peer network outside calls: while it is created or started, or while members are fetched.
package struct PeerError: Error, Sendable, Equatable, CustomStringConvertible {
    package enum Code: Sendable, Equatable {
        /// A flag, URL or file cannot be used.
        case configuration
        /// An address cannot be listened on.
        case listen
        /// No member responded at any of the URLs.
        case unreachable
        /// A member's response does not follow the protocol.
        case malformed
    }

    package var code: Code
    package var message: String

    package init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    package var description: String { message }
}
