package import MartletPrimitives

/// The type of a message. Raw values are those of `raftpb.MessageType`; its process-internal types (hup, beat, check
/// quorum, storage threads, ...) are methods here and have no case.
package enum MessageType: UInt8, Sendable, Hashable, CaseIterable {
    /// Proposals that a member forwards to the leader. Raft's caller sends and handles these itself.
    case propose = 2
    case append = 3
    case appendResponse = 4
    case vote = 5
    case voteResponse = 6
    case snapshot = 7
    case heartbeat = 8
    case heartbeatResponse = 9
    case transferLeader = 13
    case timeoutNow = 14
    case readIndex = 15
    case readIndexResponse = 16
    case preVote = 17
    case preVoteResponse = 18
}

extension MessageType {
    /// True if only a leader sends this type.
    package var isFromLeader: Bool {
        switch self {
        case .append, .heartbeat, .snapshot: true
        default: false
        }
    }
}

/// One message between members. Source: `raftpb.Message`, of which it carries every field but `responses`
/// (`Ready.messagesAfterAppend` serves that purpose) and the snapshot's data (streamed apart).
package struct Message: Sendable, Hashable {
    package var type: MessageType
    package var to: MemberID
    package var from: MemberID
    /// The sender's term; zero for `propose` and `readIndex`, which bind to no term.
    package var term: Term
    /// The wire field behind `previousEntry`, `candidateLastEntry`, `conflictHint`, `voterCommittedEntry`,
    /// `receivedEntry` and `readerTerm`. In `propose`, Raft's caller defines its meaning.
    package var logTerm: Term
    /// `append`: the entry before the first of `entries`. `appendResponse`: the last entry known to match, or the
    /// rejected `index`. `vote`, `preVote`: the candidate's last entry. `readIndexResponse`: the read index.
    /// `heartbeat`: the fence of the receiver's recovery. `heartbeatResponse`: see `receivedEntry`.
    package var index: LogIndex
    /// The sender's commit index: in `append`, `heartbeat` (as far as the receiver is known to match) and, unlike
    /// etcd, in `voteResponse` and `preVoteResponse`. For `vote` and `preVote`, see `Raft.provesNewestState`.
    package var commit: LogIndex
    /// The bootstrap that the sender's state began with, 0 while it knows none (`Raft.bootstrap`). Carried in
    /// `raftpb.Message.vote`, which has no other use between members.
    package var bootstrap: UInt64
    package var reject: Bool
    package var rejectHint: LogIndex
    package var entries: [Entry]
    /// Set for `snapshot` only. The caller may replace it, before sending, by the metadata of the (equal or newer)
    /// image it really streams.
    package var snapshot: SnapshotMetadata?
    /// `heartbeat`, `heartbeatResponse`: the read round, echoed. `vote`, `preVote`: `Message.transferContext` when
    /// the election is forced by a leadership transfer, or `Message.vouchContext`. `append`:
    /// `Message.commitNoticeContext`, or empty.
    package var context: Bytes
    /// `nonce` identifies the sender's process. `echo` is the last nonce that the sender got from the receiver. 0 means
    /// unknown. Raft ignores both; its caller uses them to detect forged messages.
    package var nonce: UInt64 = 0
    package var echo: UInt64 = 0
    /// The number of the sender's recovery; from a leader, that of the receiver's. 0 for none.
    package var recovery: UInt64 = 0
    /// True if the receiver has served clients before, as far as the sender knows. Raft ignores it.
    package var knowsReceiver = false
    /// The fence of the receiver's last recovery, as far as the sender knows; zero for none. Raft ignores it.
    package var fence = EntryID.zero

    package init(
        type: MessageType, to: MemberID = .none, from: MemberID = .none, term: Term = .zero,
        logTerm: Term = .zero, index: LogIndex = .zero, commit: LogIndex = .zero, bootstrap: UInt64 = 0,
        reject: Bool = false, rejectHint: LogIndex = .zero, entries: [Entry] = [],
        snapshot: SnapshotMetadata? = nil, context: Bytes = Bytes()
    ) {
        self.type = type
        self.to = to
        self.from = from
        self.term = term
        self.logTerm = logTerm
        self.index = index
        self.commit = commit
        self.bootstrap = bootstrap
        self.reject = reject
        self.rejectHint = rejectHint
        self.entries = entries
        self.snapshot = snapshot
        self.context = context
    }

    /// The context of a vote request that a leadership transfer caused: it is not subject to the leader's lease.
    package static let transferContext: Bytes = "CampaignTransfer"
    /// The context of a vote request whose candidate has every committed entry for certain (`Raft.vouches`).
    package static let vouchContext: Bytes = "CampaignVouched"
    /// Marks an append that only announces the commit index. A follower that accepts it sends no response.
    static let commitNoticeContext = Bytes([1])
}
