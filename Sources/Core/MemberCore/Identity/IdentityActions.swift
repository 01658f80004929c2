package import MartletPrimitives
package import MartletStateMachine

/// An event for `IdentityTurn`.
package enum IdentityEvent: Sendable {
    /// A round is due (`IdentityTurn.nextRound`).
    ///
    /// - Parameters:
    ///   - linked: the peers to which this member has a connection.
    ///   - former: see `FormerPeers`.
    ///   - lastIndex: the end of this member's log.
    case round(linked: [MemberID], former: [String], lastIndex: LogIndex)
    /// A member of any cluster, which names these URLs, has called the member `expected` at this one's address.
    case caller(Membership, urls: [String], expected: MemberID)
    /// A caller has introduced itself. It gets this member's introduction, unless the turn refuses it.
    case introduction(MemberIntroduction, Meeting.Contact, sourceAddress: String?)
    /// The result of `IdentityAction.dial`; nil if no member has responded.
    case dialled(IdentityDial, (other: MemberIntroduction, contact: Meeting.Contact)?)
    /// The result of `IdentityAction.call`.
    case called(IdentityCall, IdentityCall.Response)
    /// The result of `IdentityAction.survey`.
    case surveyed(AddressSurvey)
    case disconnected(MemberID)
    /// A peer refuses this member, because the peer was restored. Release 0.5 reveals its ancestors in no other way.
    case peerRestored(MemberID)
    /// A peer does not dial this member, and could use a lent connection.
    case borrower(MemberID, isRepairing: Bool)
}

/// What `IdentityTurn` asks its caller to do.
package enum IdentityAction: Sendable {
    /// Exchange introductions with the process at a URL.
    case dial(IdentityDial)
    /// Exchange introductions with a peer, over its connection.
    case call(IdentityCall)
    /// Dial the peers, and the survey's URLs.
    case survey(AddressSurvey)
    /// Lend a connection to the borrower.
    case lend
    /// Do not respond to the caller's introduction.
    case refuseCaller
    /// Dial the members at the URLs of `IdentityTurn.introduction`, and also at those that a peer has listed.
    case updateAddresses(listed: [ClusterMember])
    /// Restart, so that the start checks the address. Only a start refuses to run.
    case restart(predatesMove: Bool, recordedURLs: [String])
    /// Stop serving in favour of another cluster. The reason is never `.copy`.
    case giveWay(Meeting.Reason)
    /// Report that `IdentityTurn.refuses` shuts this machine out.
    case reportOldMachine(OldMachine, holderURL: String)
    /// Report a split that has just been confirmed.
    case reportRival(Rival)
}

/// A check that other machines can cause. At most one of each kind runs at a time, and a pause follows it.
enum IdentityCheck: Hashable, Sendable {
    case unknownCaller
    case ownURLs
    case survey
    case oldMachine(MemberID)
    case borrower(MemberID)
}

/// See `IdentityAction.dial`.
package struct IdentityDial: Sendable {
    /// The URL to dial, and those to try after it.
    var urls: ArraySlice<String>
    /// Nil in a round.
    var check: IdentityCheck?
    /// See `Meeting.Contact.dialled`.
    package var expected = MemberID.none
    /// True for the URL of a former peer. With join tokens, it is dialled without certificates, because a failed
    /// handshake would keep an empty member there from bootstrapping a cluster.
    package var isFormer = false
    /// The caller that is an old machine if its member responds at one of the URLs.
    var suspect: OldMachine?

    package var url: String { urls[urls.startIndex] }
}

/// See `IdentityAction.call`.
package struct IdentityCall: Sendable {
    package enum Response: Sendable {
        case introduction(MemberIntroduction)
        /// Release 0.5 and earlier do not know the call.
        case unsupported
        case failed
    }

    package let peer: MemberID
    /// True if the response decides about a lent connection.
    let isForLoan: Bool
}
