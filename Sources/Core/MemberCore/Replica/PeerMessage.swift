import MartletPrimitives
package import MartletRaftCore

/// A decoded message from another member. On the wire everything is a `Message` (`raftpb.Message`), whose fields mean
/// different things for each type. Only this file knows how the replica's own messages use those fields.
package struct PeerMessage: Sendable {
    enum Content {
        /// A message for `Raft.step`.
        case raft(Message)
        /// Proposals for the log of the member that leads `term`.
        case proposals(ForwardIdentity, term: Term, payloads: [Bytes])
        /// The leader's response to `proposals`. Unless `isTaken`, none of them is in the log.
        case receipt(ForwardIdentity, isTaken: Bool)
        /// The last entry of the sender's log. If the sender `asks`, it wants to know the receiver's.
        case logEnd(EntryID, asks: Bool, bootstrap: UInt64)
        /// Bytes without a meaning.
        case malformed
    }

    /// The role that the sender claims, which decides what `PeerNonces` requires of the message.
    enum Claim {
        case leader
        case candidate
        /// The message asks for a transfer of leadership, and `from` is the next leader instead of the sender.
        case transfer
        case member
    }

    let from: MemberID
    let claim: Claim
    /// The number that identifies the sender's process. See `Message.nonce`.
    let nonce: UInt64
    let echo: UInt64
    let content: Content

    /// Any thread may decode.
    package init(_ wire: Message) {
        from = wire.from
        nonce = wire.nonce
        echo = wire.echo
        claim =
            switch wire.type {
            case .vote, .preVote: .candidate
            case .propose where wire.context == Message.logEndContext: .candidate
            case .transferLeader: .transfer
            default: wire.type.isFromLeader ? .leader : .member
            }
        content = wire.type == .propose ? Self.forwarding(wire) : .raft(wire)
    }

    private static func forwarding(_ wire: Message) -> Content {
        if wire.context == Message.logEndContext {
            return .logEnd(EntryID(term: wire.logTerm, index: wire.index), asks: wire.reject, bootstrap: wire.bootstrap)
        }

        guard let identity = ForwardIdentity(wire.context), wire.entries.allSatisfy({ $0.kind == .normal }) else {
            return .malformed
        }
        if wire.entries.isEmpty { return .receipt(identity, isTaken: !wire.reject) }
        return .proposals(identity, term: wire.logTerm, payloads: wire.entries.map(\.payload))
    }
}

extension ReplicaEvent {
    /// The arrival of a message.
    package static func message(_ wire: Message) -> ReplicaEvent { .received(PeerMessage(wire)) }
}

/// The wire forms of the messages that the replica sends beside Raft's.
extension Message {
    /// See `PeerMessage.Content.proposals`.
    static func proposals(
        _ identity: ForwardIdentity, term: Term, payloads: [Bytes], from: MemberID, to: MemberID
    ) -> Message {
        Message(
            type: .propose, to: to, from: from, logTerm: term,
            entries: payloads.map { Entry(term: .zero, index: .zero, payload: $0) }, context: identity.encoded)
    }

    /// See `PeerMessage.Content.receipt`.
    static func receipt(_ identity: ForwardIdentity, isTaken: Bool, term: Term, from: MemberID, to: MemberID) -> Message
    {
        Message(type: .propose, to: to, from: from, logTerm: term, reject: !isTaken, context: identity.encoded)
    }

    /// No `ForwardIdentity` has this length, so version 0.3 drops such a message.
    fileprivate static let logEndContext: Bytes = "end"

    /// See `PeerMessage.Content.logEnd`.
    static func logEnd(_ last: EntryID, asks: Bool, bootstrap: UInt64, from: MemberID, to: MemberID) -> Message {
        Message(
            type: .propose, to: to, from: from, logTerm: last.term, index: last.index, bootstrap: bootstrap,
            reject: asks,
            context: logEndContext)
    }

    /// A response that only shows that this process is running. It confirms no read and has no bootstrap ID.
    static func signOfLife(term: Term, from: MemberID, to: MemberID) -> Message {
        Message(type: .heartbeatResponse, to: to, from: from, term: term)
    }
}
