package import MartletAuth
package import MartletPrimitives
package import MartletRaftCore
import MartletWire

/// One request for the log: the encoded `InternalRaftRequest` and the ID that matches it to its response.
package struct Proposal: Sendable {
    package let id: UInt64
    package let payload: Bytes
    /// True for the expiry or the checkpoint of a lease. Such a request is dropped if this member no longer leads,
    /// because a new leader may have renewed the lease.
    package let isLeaderOnly: Bool
    /// The tick at which the replica received the proposal.
    var tick: UInt64 = 0

    package init(id: UInt64, payload: Bytes, isLeaderOnly: Bool = false) {
        self.id = id
        self.payload = payload
        self.isLeaderOnly = isLeaderOnly
    }

    /// The proposal of one request of the API.
    ///
    /// - Parameter caller: the user whose permissions count when the request is applied.
    package static func request(
        id: UInt64, fieldNumber: UInt32, body: Bytes, caller: Caller = .anonymous, isLeaderOnly: Bool = false
    ) -> Proposal {
        let payload = InternalRaftRequest.encode(
            id: id, fieldNumber: fieldNumber, body: body, userName: caller.name, authRevision: caller.revision)
        return Proposal(id: id, payload: payload, isLeaderOnly: isLeaderOnly)
    }
}

/// An event for the replica.
package enum ReplicaEvent: Sendable {
    /// One heartbeat interval has passed.
    case tick
    /// A request for the log. The replica holds it until a leader is known, and submits it again if a leader change
    /// loses it. A refusal appears in `ReplicaActions.dropped`.
    case propose(Proposal)
    /// A change of the membership, see `StateMachine.MemberChange`. Waits while another change is not applied yet;
    /// comes back in `ReplicaActions.dropped` when this member does not lead, or ceases to before the change is
    /// committed.
    case proposeChange(id: UInt64, change: ConfigurationChange, kind: EntryKind, payload: Bytes)
    /// The state machine has applied the membership change at `index`; `change` is nil if it was refused. These events
    /// come in log order, each before the `.applied` that covers its entry.
    case changeApplied(index: LogIndex, change: ConfigurationChange?)
    /// Everything up to this append number is on disk.
    case appendDurable(through: UInt64)
    /// The state machine has learned the cluster's bootstrap ID. Sent once, before the `.applied` of that entry.
    case founded(UInt64)
    /// The state machine has applied through this index.
    case applied(through: LogIndex)
    /// A probe has shown that another member has applied through this index.
    case peerApplied(MemberID, through: LogIndex)
    /// The store has persisted through this index: the log before it may be deleted.
    case persisted(through: LogIndex)
    /// The log on disk begins at this entry now. Earlier ones are gone.
    case logBegins(at: LogIndex)
    /// The response to `LogItem.read`: at least one entry, from `LogRead.from` on and without gaps.
    case logEntries([Entry])
    /// The response to `LogItem.read` when the entries are gone. A `.logBegins` event reports the log's new start.
    case logUnavailable
    /// A linearizable read asks for its index. Contexts do not repeat while one is waiting.
    case read(context: UInt64)
    /// A message from another member. The replica takes only the term and the leader from a `.snapshot` message;
    /// `SnapshotInstall` handles the image.
    case received(PeerMessage)
    /// Requests a leadership transfer. Has no effect if the target is not a voter.
    case transferLeadership(to: MemberID)
    /// Messages to this member are probably lost.
    case unreachable(MemberID)
    /// A working connection to this member broke, so its process has probably exited. If the member was the leader, the
    /// election timeout is shortened.
    case disconnected(MemberID)
    /// The connection to this member has just opened. Messages sent earlier may be lost.
    case connected(MemberID)
    /// Reports the success or failure of a `.snapshot` message. Required for each one in `ReplicaActions.messages`.
    case snapshotSent(to: MemberID, succeeded: Bool)
    /// Gives up leadership because this member is stalled or corrupt. Transfers to the pending target, or else to the
    /// best successor, and steps down if that fails. It has no effect on a follower or a sole voter, and may be
    /// repeated.
    case abdicate
    /// The operator lets a recovering member vote, and accepts the loss of the writes that no running member has.
    case acceptLoss
}

/// Hard state and entries that become durable together, in the order of `number`.
package struct AppendBatch: Sendable {
    package let number: UInt64
    package let hardState: HardState?
    package let entries: [Entry]
    /// False if only the commit index changed, which needs no sync.
    package let mustSync: Bool
    /// To be sent once this batch is durable.
    package let messagesAfterAppend: [Message]
}

/// A request to read the entries `from ..< to` from disk for a lagging member. The read stops at `bytesMax` bytes of
/// payload, but returns at least one entry.
package struct LogRead: Sendable, Hashable {
    package let from: LogIndex
    package let to: LogIndex
    package let bytesMax: Int

    package init(from: LogIndex, to: LogIndex, bytesMax: Int) {
        self.from = from
        self.to = to
        self.bytesMax = bytesMax
    }
}

/// Limits of a replica.
package struct ReplicaOptions: Sendable {
    /// Bytes of applied entries that a leader keeps in memory for members that lack them.
    package var recentEntriesBytesMax = 32 << 20
    /// A returning member that has missed fewer bytes of the log gets them, however small the store is. See
    /// `SnapshotChoice`.
    package var missedBytesMin = 16 << 20
    /// While more bytes of committed entries wait for the state machine, a leader refuses proposals with
    /// `.uncommittedBytesExceeded`, and a follower accepts no entries.
    package var unappliedBytesMax = 96 << 20
    /// See `RaftConfiguration.unsyncedBytesMax`.
    package var unsyncedBytesMax = 32 << 20
    /// The byte limit for proposals that wait for a leader; more are dropped with `.noLeader`.
    package var heldBytesMax = 16 << 20
    /// The byte limit for unacknowledged forwarded proposals; more are dropped with `.uncommittedBytesExceeded`.
    package var forwardedBytesMax = 64 << 20
    /// After this many ticks without a receipt, a follower sends its oldest proposals again.
    package var forwardRetryTicks = 5
    /// After this many ticks proposals and reads that wait are dropped.
    package var heldTicksMax = 70
    /// A move waits this many ticks for the mover to acknowledge its floor.
    package var floorTicksMax = 20
    /// The limit of reads that wait for their index; more are refused.
    package var waitingReadsMax = 1 << 16
    /// After this many ticks without a response, a follower asks the leader for the read index again.
    package var readRetryTicks = 5
    /// Payload bytes of one `LogRead`.
    package var logReadBytesMax = 4 << 20
    /// The number of the first ReadIndex request. The value also identifies this process in forwarded proposals, so it
    /// must change with each restart. Production takes it from the wall clock.
    package var firstContext: UInt64 = 1
    /// A random number that each process draws and reveals only to cluster members. See `PeerNonces`.
    package var nonce: UInt64 = 0
    /// The number of election timeouts for which a member listens to the others before it accepts a loss. A member of
    /// version 0.3 is heard only when it campaigns, which takes up to two timeouts.
    package var listeningElections = 3

    package init() {}
}
