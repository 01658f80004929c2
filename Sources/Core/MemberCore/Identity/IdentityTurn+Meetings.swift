import MartletPrimitives
import MartletStateMachine

/// Chooses the processes to meet, and acts on the verdicts of `Meeting`.
extension IdentityTurn {
    /// Meets the peers, any process at this member's own URLs, and the members from before a restore or
    /// `--force-new-cluster`.
    mutating func meetAll(linked: [MemberID], former: [String], as own: MemberIntroduction) {
        let members: [ClusterMember] = own.cluster.members
        for member in members where linked.contains(member.id) {
            actions.append(.call(IdentityCall(peer: member.id, isForLoan: false)))
        }

        let recorded: [String] = members.flatMap(\.peerURLs)
        let unlinked: [String] = members.filter { !linked.contains($0.id) }.flatMap(\.peerURLs)
        for url in unlinked + former.filter({ !recorded.contains($0) }) {
            guard !run.ownURLs.contains(url), run.options.identifiesMember(url) else { continue }
            actions.append(.dial(IdentityDial(urls: [url], isFormer: !recorded.contains(url))))
        }
    }

    /// Dials the URLs of an unknown caller. This is needed only if this member runs alone and may be stale, or if it
    /// may have missed the addition of its leader.
    mutating func callBack(_ caller: Membership, at urls: [String], expected: MemberID, as own: MemberIntroduction) {
        let isPeer: Bool =
            caller.clusterID == own.cluster.clusterID && own.cluster.others.contains { $0.id == caller.memberID }
        guard !isPeer, own.isAlone || !own.knowsLeader else { return }

        start(.unknownCaller, dialling: urls, expected: expected)
    }

    /// Handles a caller's introduction. A caller without a certificate is refused unless its cluster is related.
    mutating func greet(
        _ caller: MemberIntroduction, _ contact: Meeting.Contact, from address: String?, as own: MemberIntroduction
    ) {
        var location: String = caller.cluster.own?.peerURLs.first ?? "an unknown address"
        // A copy of this member names this member's own URL, so only its source address identifies it.
        if let address, own.cluster.own?.peerURLs.contains(location) == true { location = address }

        let meeting: Meeting = meet(caller, at: location, contact, as: own)
        if contact != .anonymous {
            checkCaller(caller, as: own)
        } else if meeting == .strangers {
            actions.append(.refuseCaller)
        }
    }

    /// Handles the response to a dial or a call.
    mutating func hear(
        _ other: MemberIntroduction, at location: String, _ contact: Meeting.Contact, as own: MemberIntroduction
    ) {
        if contact != .anonymous { restartIfNeeded(after: survey(own, with: other), mayPredateMove: mayPredateMove) }
        if meet(other, at: location, contact, as: own) == .together { learnMembers(of: other, as: own) }
    }

    /// The link has already verified the peer's key at its URL.
    mutating func peerWasRestored(_ id: MemberID, as own: MemberIntroduction) {
        guard let peer = own.cluster.others.first(where: { $0.id == id }), let url = peer.peerURLs.first else { return }

        var other = MemberIntroduction(Membership(clusterID: 0, memberID: id, members: []))
        other.ancestors = [own.history]
        _ = meet(other, at: url, .dialled(url, key: peer.key, expected: .none), as: own)
    }

    // MARK: Verdicts

    private mutating func meet(
        _ other: MemberIntroduction, at location: String, _ contact: Meeting.Contact, as own: MemberIntroduction
    ) -> Meeting {
        let meeting: Meeting = .between(own, and: other, contact)
        if meeting == .together, contact != .anonymous, survey(own, with: other).isDisputed { checkAddress(of: own) }

        switch meeting {
        case .givesWay(.copy): checkAddress(of: own)
        case .givesWay(let reason): actions.append(.giveWay(reason))
        case .split(let relation): noteRival(other, relation, at: location)
        case .together, .apart: rivals.forget(at: location)
        // A caller can name any URL, so an unrelated caller cannot clear the suspicion of a split.
        case .strangers: if case .dialled = contact { rivals.forget(at: location) }
        }
        return meeting
    }

    /// Adopts a peer's list of members. A member that has missed the addition of its leader cannot respond to it, and
    /// would never catch up. With join tokens, `MemberUpkeep` does this instead, because only a member with a recorded
    /// key can vouch for the keys of others.
    private mutating func learnMembers(of peer: MemberIntroduction, as own: MemberIntroduction) {
        let isListed: Bool = peer.cluster.members.contains { $0.id == own.cluster.memberID }
        guard !run.options.hasJoinTokens, !own.knowsLeader, !own.cluster.others.isEmpty, isListed else { return }

        actions.append(.updateAddresses(listed: peer.cluster.members))
    }

    private mutating func noteRival(
        _ other: MemberIntroduction, _ relation: Meeting.ClusterRelation, at location: String
    ) {
        var name: String = other.cluster.own?.name ?? ""
        if name.isEmpty { name = "member \(other.cluster.memberID)" }
        let rival = Rival(
            name: name, location: location, relation: relation, expiresAt: now + Rivals.lifetimeNanoseconds)

        let delay: UInt64 = 3 * max(Self.second, run.options.electionNanoseconds)
        if rivals.note(rival, confirmedAfter: delay, now: now) { actions.append(.reportRival(rival)) }
    }
}

extension MemberIntroduction {
    /// Whether the leader is among the known members. It is not if this member has missed the leader's addition.
    fileprivate var knowsLeader: Bool { cluster.members.contains { $0.id == leader } }
}
