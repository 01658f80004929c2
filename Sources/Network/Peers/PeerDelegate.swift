package import MartletPrimitives
package import MartletRaftCore
package import MartletTransport
package import NIOCore

/// The server's side of a peer network. Methods must not block, except those that a snapshot thread calls.
package protocol PeerDelegate: AnyObject, Sendable {
    /// Called on an event loop with the messages of one batch, in order.
    func received(_ messages: [Message], from member: MemberID)

    /// Called when messages to `member` were dropped or the connection to it broke, to be passed to
    /// `Raft.reportUnreachable`. Called on any thread, even inside a call of `send`.
    func unreachable(_ member: MemberID)

    /// Called on an event loop when a connection to `member` has opened. Messages sent earlier may be lost.
    func connected(_ member: MemberID)

    /// Called on an event loop when a connection on which `member` had responded breaks, probably because its process
    /// has exited. A call of `unreachable` follows.
    func disconnected(_ member: MemberID)

    /// Called on an event loop, exactly once for each `.snapshot` message given to `send`, when the snapshot was sent
    /// or has failed.
    func snapshotSent(to member: MemberID, succeeded: Bool)

    /// Called on an event loop, once, when another member says that this one was removed from the cluster.
    func wasRemoved()

    /// Returns whether `member` was removed from the cluster. Its calls are then refused. Called on an event loop.
    func isRemoved(_ member: MemberID) -> Bool

    /// Opens the image for the `.snapshot` message `request`. The returned message, which has the image's metadata, is
    /// sent to the receiver. Called on the thread that produces chunks; may block. An error fails the snapshot.
    func openSnapshot(for request: Message) throws -> OutgoingSnapshot

    /// Returns whether this member needs the snapshot that `member` offers or continues. If not, the sender counts the
    /// snapshot as sent, and this member must report its log position to the sender. Called on the thread that receives
    /// snapshots.
    func needsSnapshot(_ message: Message, from member: MemberID) -> Bool

    /// Begins to receive a snapshot from `member`. Called, like all methods of the returned sink, on the thread that
    /// receives snapshots; may block. An error refuses the snapshot.
    func beginSnapshot(_ message: Message, from member: MemberID) throws -> any SnapshotSink

    /// Returns the data that the server attaches to a probe of `member`, or to the response to its probe. Called on an
    /// event loop.
    func probeBytes(for member: MemberID) -> Bytes

    /// Called on an event loop with the data that `member` attached to its probe, or to its response to a probe.
    func probed(by member: MemberID, bytes: Bytes)

    /// Returns the encoded list of members for a server that wants to join the cluster. Called on an event loop.
    func membersBytes() -> Bytes

    /// Responds to a call that `member` has forwarded. `reply` must be called exactly once, on any thread, now or
    /// later.
    func respond(
        method: UInt32, body: Bytes, from member: MemberID,
        reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void)

    /// Responds to a server that wants to become a member. The caller is not authenticated. `reply` is as for
    /// `respond`.
    func respondToJoin(_ body: Bytes, reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void)

    /// Responds to the introduction of a member of any cluster. After UNIMPLEMENTED, the caller falls back to
    /// `Members`. Called on an event loop.
    ///
    /// - Parameter isAnonymous: true if members are admitted by their keys, and the caller has shown no certificate.
    func meet(_ body: Bytes, from address: String?, isAnonymous: Bool) -> Result<Bytes, RPCStatus>

    /// Returns whether a member has the key with this digest. If members are admitted by their keys, only they get
    /// `membersBytes`. Called on an event loop.
    func hasMember(withKey digest: [UInt8]) -> Bool

    /// The bootstrap ID of this member's cluster; 0 while it is unknown. Any thread may read it.
    var bootstrap: UInt64 { get }

    /// True if this member has neither data nor entries, so that it cannot know who has served. Any thread.
    var isEmpty: Bool { get }

    /// True if this member knows a leader. Any thread.
    var hasLeader: Bool { get }

    /// Returns whether this member's data comes from a restore that was meant to replace the given cluster. Called on
    /// an event loop.
    func wasRestored(fromCluster clusterID: UInt64, bootstrap: UInt64) -> Bool

    /// Called on an event loop when this member has dialled `member`, and the holder of that member's key has responded
    /// that it was restored from a backup of this cluster.
    func peerWasRestored(_ member: MemberID)

    /// The error with which every call except `Members`, `Join` and `Meet` fails; nil to accept the calls. Read on an
    /// event loop.
    var refusal: RPCStatus? { get }

    /// Returns the response to a member's call if its sender is shut out; nil to take the call. Called on an event
    /// loop.
    ///
    /// - Parameter url: the first peer URL that the sender records for itself.
    func refusal(of member: MemberID, recordedAt url: String) -> RPCStatus?

    /// Returns whether a connection may be lent to a member. Called on an event loop, after each probe of a member that
    /// has not dialled this one.
    func mayLend(to member: MemberID) -> Bool

    /// Called on an event loop when a member of any cluster opens its stream of messages, before the call is checked.
    func called(by caller: PeerCaller)

    /// Called on an event loop when a caller and this member do not trust each other's certificates.
    func distrusted(_ address: SocketAddress?, reason: String)
}

extension PeerDelegate {
    package var bootstrap: UInt64 { 0 }
    package var refusal: RPCStatus? { nil }
    package func refusal(of member: MemberID, recordedAt url: String) -> RPCStatus? { nil }
    package func mayLend(to member: MemberID) -> Bool { true }
    package func called(by caller: PeerCaller) {}
    package var isEmpty: Bool { false }
    package var hasLeader: Bool { false }
    package func wasRestored(fromCluster clusterID: UInt64, bootstrap: UInt64) -> Bool { false }
    package func peerWasRestored(_ member: MemberID) {}
    package func distrusted(_ address: SocketAddress?, reason: String) {}
    package func hasMember(withKey digest: [UInt8]) -> Bool { false }

    package func meet(_ body: Bytes, from address: String?, isAnonymous: Bool) -> Result<Bytes, RPCStatus> {
        .failure(RPCStatus(.unimplemented, "the member does not run yet"))
    }

    package func respondToJoin(_ body: Bytes, reply: @escaping @Sendable (Result<Bytes, RPCStatus>) -> Void) {
        reply(.failure(RPCStatus(.unavailable, "the member does not serve yet")))
    }
}

/// A snapshot to be sent: its raft message and the source of its bytes.
package struct OutgoingSnapshot {
    package var message: Message
    package var source: any SnapshotSource

    package init(message: Message, source: any SnapshotSource) {
        self.message = message
        self.source = source
    }
}

/// Produces the bytes of a snapshot in chunks. Used by one thread at a time, and released, on any thread, as soon as it
/// is not needed any more.
package protocol SnapshotSource: AnyObject {
    /// Returns the next chunk, which must not be empty; nil after the last one. An error fails the snapshot.
    ///
    /// - Parameter compressing: Whether the chunk should be compressed.
    func nextChunk(compressing: Bool) throws -> Bytes?
}

/// Stores a received snapshot. All methods are called on the thread that receives snapshots. The last call is either a
/// successful `finish` or `abort`.
package protocol SnapshotSink: AnyObject {
    /// Stores the next bytes. They are acknowledged to the sender when this method returns. An error refuses the
    /// snapshot, and a call of `abort` follows.
    func append(_ bytes: Bytes) throws
    /// Completes the snapshot: verifies it, makes it durable and hands it over. The sender is told of success when this
    /// method returns, and of failure when it throws; a call of `abort` then follows.
    func finish() throws
    /// Removes the incomplete snapshot.
    func abort()
}
