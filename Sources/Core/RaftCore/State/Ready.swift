package import MartletPrimitives

/// The role of a member in its term.
package enum Role: UInt8, Sendable, Hashable {
    case follower
    case preCandidate
    case candidate
    case leader
}

/// The leader and this member's role, for logs, metrics and redirects.
package struct SoftState: Sendable, Hashable {
    /// The leader of the current term as far as known, or `.none`.
    package var leader: MemberID
    package var role: Role

    package init(leader: MemberID, role: Role) {
        self.leader = leader
        self.role = role
    }
}

/// The response to a read: linearizable as soon as the state machine has applied through `index`.
package struct ReadState: Sendable, Hashable {
    /// The value that the caller passed to `readIndex(context:)`.
    package var context: UInt64
    package var index: LogIndex

    package init(context: UInt64, index: LogIndex) {
        self.context = context
        self.index = index
    }
}

/// The work the core has for its caller, taken by `Raft.ready()`. The caller:
///
/// 1. sends `messages` at once, in order (a leader's appends leave before its own disk has synced them);
/// 2. when `needsAppend`: makes `appends` and `hardState` durable, in that order, after those of all Readys
///    before (with a sync if `mustSync`); it may take further Readys meanwhile;
/// 3. once *that and every Ready before* is durable, calls `Raft.appendDurable(through: number)` and sends
///    `messagesAfterAppend`. A Ready without `needsAppend` has no `messagesAfterAppend` unless one before it is still
///    in flight; calling `appendDurable` for a Ready without `needsAppend` is not required (a later number covers it);
/// 4. applies `committed` (after those of all Readys before), and calls `Raft.applied(through:)`;
/// 5. responds to `readStates` when the state machine has applied their index.
package struct Ready: Sendable {
    /// Counts Readys of this `Raft` value, from 1.
    package var number: UInt64
    /// Set if the leader or the role has changed.
    package var softState: SoftState?
    /// Set when changed since the last Ready that carried one.
    package var hardState: HardState?
    /// True if the caller must sync before it calls `appendDurable`: there are entries, or term or vote changed.
    package var mustSync: Bool
    /// Entries to append, contiguous. When the first has an index that was appended before, everything stored from
    /// that index on is superseded.
    package var appends: [Entry]
    package var messages: [Message]
    /// Messages to other members that must wait until this Ready and those before it are durable.
    package var messagesAfterAppend: [Message]
    /// The entries to apply, which are committed. Those after `Raft.storableIndex` are not durable on this member.
    /// Their size is limited by the configuration's `applyBatchBytesMax`, which a single entry may exceed.
    package var committed: [Entry]
    package var readStates: [ReadState]
    /// The contexts of this member's `readIndex` calls that get no response, because it no longer leads. The caller
    /// must repeat them.
    package var abortedReads: [UInt64]

    /// True when there is something to make durable.
    package var needsAppend: Bool { hardState != nil || !appends.isEmpty }

    /// True when there is nothing to do.
    package var isEmpty: Bool {
        !needsAppend && softState == nil && messages.isEmpty && messagesAfterAppend.isEmpty && committed.isEmpty
            && readStates.isEmpty && abortedReads.isEmpty
    }

    package init(number: UInt64) {
        self.number = number
        mustSync = false
        appends = []
        messages = []
        messagesAfterAppend = []
        committed = []
        readStates = []
        abortedReads = []
    }
}
