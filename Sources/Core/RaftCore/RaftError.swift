package import MartletPrimitives

/// Why a proposal was dropped. Nothing of it is, or ever will be, committed.
package enum ProposalError: Error, Sendable, Hashable {
    /// No leader is known.
    case noLeader
    /// This member leads, and is handing leadership over.
    case leadershipTransferring(to: MemberID)
    /// The leader's uncommitted tail has reached `uncommittedBytesMax`, or `Raft.isApplyBehind` is set.
    case uncommittedBytesExceeded
    /// This member leads but is no longer part of the configuration.
    case notMember
    /// A membership change is in the log and not applied yet.
    case configurationChangePending
    /// The change does not fit the current configuration.
    case configurationChangeInvalid(ConfigurationChangeError)
    /// This member does not lead, and only a leader may propose this.
    case notLeader
    /// The leader was replaced before the proposal's entry was committed.
    case superseded
}

/// Why a received message was not processed. Its only possible effect is that this member adopted a newer term. Only
/// the errors that prove a loss of data are a reason to stop (`isContradiction`).
package enum RaftError: Error, Sendable, Hashable {
    /// A response from a member that is not in the configuration.
    case unknownSender(MemberID)
    /// The message is not addressed to this member, or claims to come from it.
    case misaddressed
    /// The message is invalid: for example, it has gaps between entries, lacks its snapshot, or comes from a second
    /// leader of the term.
    case malformed(MessageType)
    /// The leader's log has another entry at an index that is committed here: the members that elected it have lost
    /// durable state. This member must not follow.
    case contradictsCommitted(LogIndex)
    /// This member acknowledged entries through `commit` but no longer has them, so its own durable state was lost. The
    /// member must recover.
    case lostDurableEntries(commit: LogIndex, last: LogIndex)
    /// This member is empty, but the sender knows it from before. The member must recover.
    case wiped(MemberID)
    /// The sender knows that this member has recovered or moved on another disk since this one was in use. It must
    /// recover.
    case oldCopy(MemberID)
    /// The sender belongs to another bootstrap of the cluster. This happens when a cluster is bootstrapped again with
    /// the same members, after disks were lost.
    case otherFounding(MemberID, isLeader: Bool)
    /// The message's term or an index in it is beyond what a cluster can reach: the sender is broken or hostile.
    case implausible(MemberID, term: Term, index: LogIndex)
}

extension RaftError {
    /// True if the message, unless it is forged, proves that this member's log contradicts the leader's.
    package var isContradiction: Bool {
        switch self {
        case .contradictsCommitted, .otherFounding(_, isLeader: true): true
        default: isLossOfLog
        }
    }

    /// True if this member has forgotten entries, while the cluster's history is sound.
    package var isLossOfLog: Bool {
        switch self {
        case .lostDurableEntries, .wiped, .oldCopy: true
        default: false
        }
    }
}

extension RaftError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .unknownSender(let member): "member \(member) is not in the configuration"
        case .misaddressed: "the message is for another member"
        case .malformed(let type): "a message of type \(type) is malformed"
        case .contradictsCommitted(let index):
            "the leader's entry \(index) differs from the one that this member has committed"
        case .lostDurableEntries(let commit, let last):
            "this member had acknowledged entry \(commit), but its log ends at entry \(last)"
        case .wiped(let member):
            "this member has already been bootstrapped according to member \(member), but it has no data"
        case .oldCopy(let member):
            "this member's files are from before its last recovery or move, according to member \(member)"
        case .otherFounding(let member, _):
            "member \(member) belongs to a cluster that was bootstrapped again with the same members"
        case .implausible(let member, let term, let index):
            "member \(member) sent an implausibly high term or log index (term \(term), index \(index))"
        }
    }
}

/// Why a read could not be queued.
package enum ReadIndexError: Error, Sendable, Hashable {
    case noLeader
    /// `pendingReadsMax` reads are waiting.
    case tooManyPending
}
