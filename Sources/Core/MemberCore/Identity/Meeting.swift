// Detects a split cluster. When two members connect, each compares its own `MemberIntroduction` with the other's, and
// decides whether they are peers, unrelated, or parts of a cluster that has split. Pure; any thread.
//
// A member "gives way" when it stops serving in favour of the other. A "force" is a start with `--force-new-cluster`. A
// "history" is a cluster ID together with its bootstrap ID.
//
// Invariants, which `MeetingPairsTests` checks for all pairs of generated histories:
// - No silent split. If two members descend from one cluster and serve as different clusters, one gives way, or both
//   report the split.
// - No needless stop. A working majority of several members gives way only to a force, or to a restore whose command
//   has said so. A lone member gives way only to a cluster that descends from it, or at whose address it began empty.
//
// A member gives way only to what it has found by dialling, at a member whose certificate it trusts.

package import MartletPrimitives
import MartletStateMachine

/// See the head of this file.
package enum Meeting: Sendable, Equatable {
    /// How this member has received the other's introduction.
    package enum Contact: Sendable, Equatable {
        /// One of the two has shown no certificate of the other's CA, in a cluster with join tokens.
        case anonymous
        /// The other member has connected to this one, or has responded on a connection that it may have opened.
        case called
        /// This member has dialled the URL.
        ///
        /// - Parameters:
        ///   - key: the digest of the responder's key; empty unless the cluster has join tokens.
        ///   - expected: the member that the other has tried to reach at this one's address, or `.none`.
        case dialled(String, key: [UInt8], expected: MemberID)
    }

    /// What the other member's cluster is to this one's. The raw value is part of a member's report.
    package enum ClusterRelation: String, Sendable {
        case descendant, ancestor, sibling
    }

    /// Why a member stops.
    package enum Reason: Sendable, Equatable {
        /// The other process has this member's ID, and runs at this member's recorded URL. That record may be out of
        /// date, so an `AddressSurvey` makes the final decision.
        case copy
        /// The other's cluster has removed this member, perhaps by a force.
        case removed
        /// The other is a member of this one's cluster, and serves a restore of it.
        case superseded
        /// This member is alone, and a cluster that descends from its data expects a member at its address.
        case outgrown
        /// This member began empty at the address of a member of that cluster.
        case displaced(by: Membership)
    }

    /// Both belong to one cluster, or the member has dialled itself.
    case together
    /// The two members are not known to descend from one cluster.
    case strangers
    /// The two members descend from one cluster and belong to two, of which at most one serves.
    case apart
    /// The two members descend from one cluster, and both serve. Only the operator can choose.
    case split(ClusterRelation)
    case givesWay(Reason)

    package static func between(_ own: MemberIntroduction, and other: MemberIntroduction, _ contact: Contact) -> Meeting
    {
        if own.process == other.process { return .together }

        if case .dialled(let url, let key, let expected) = contact {
            let reason: Reason? =
                reason(of: own, toYieldAt: url, to: other, key: key) ?? claim(on: own, by: other, expected: expected)
            if let reason { return .givesWay(reason) }
        }

        // A cluster's ID survives a conversion of etcd's files. But it is derived from flags, so anybody can compute
        // it, and it proves nothing in an anonymous contact.
        let hasSameID: Bool = own.cluster.clusterID == other.cluster.clusterID && contact != .anonymous
        guard hasSameID || own.isKin(of: other) else { return .strangers }
        if own.cluster.sharesHistory(with: other.cluster), !haveParted(own, other) { return .together }

        guard own.cluster.hasLeader, other.cluster.hasLeader else { return .apart }
        if other.descends(from: own) { return .split(.descendant) }
        if own.descends(from: other) { return .split(.ancestor) }
        return .split(.sibling)
    }

    /// Returns why `own` must give way to the process at `url`, if its cluster records a member at that URL.
    private static func reason(
        of own: MemberIntroduction, toYieldAt url: String, to other: MemberIntroduction, key: [UInt8]
    ) -> Reason? {
        guard !own.cluster.others.isEmpty,
            let recorded = own.cluster.members.first(where: { $0.peerURLs.contains(url) })
        else { return nil }

        let isSameMember: Bool = own.cluster.sharesHistory(with: other.cluster) && other.cluster.memberID == recorded.id
        if recorded.id == own.cluster.memberID {
            // A process without peers at that URL is an old disk image or a forced copy. It cannot be the original of
            // this member, which has peers.
            return isSameMember && !other.cluster.others.isEmpty ? .copy : nil
        }

        guard key == recorded.key else { return nil }
        if isSameMember, other.removed.contains(own.cluster.memberID) { return .removed }
        // Without a key, nothing shows that the restore was made on a member's own disk.
        return !key.isEmpty && other.ends(own.history) ? .superseded : nil
    }

    /// Returns why `own` must give way to another cluster that expects a member at its address. This applies only to a
    /// member that is alone or has never had a leader.
    private static func claim(on own: MemberIntroduction, by other: MemberIntroduction, expected: MemberID) -> Reason? {
        guard other.cluster.hasData, !other.cluster.others.isEmpty, let member = own.cluster.own else { return nil }

        let isListed: Bool = other.cluster.members.contains {
            $0.id == expected || $0.peerURLs.contains(where: member.peerURLs.contains)
        }

        // A restored cluster without a leader may only be a test restore that uses the production flags.
        let isRealCluster: Bool = other.cluster.hasLeader || other.history == own.history
        // Two copies of one cluster can remove the same members, so a table with removals proves no descent.
        let isProvenDescent: Bool = other.descends(from: own) && (own.removed.isEmpty || other.history != own.history)
        if own.isAlone, isListed, isRealCluster, isProvenDescent { return .outgrown }

        // The remaining cases concern a member that may have bootstrapped a cluster by mistake (`Origin`).
        var claimant: Membership = other.cluster
        claimant.memberID = expected
        guard let origin = own.origin, own.removed.isEmpty, claimant.hasServed, let listed = claimant.own else {
            return nil
        }

        guard own.cluster.others.isEmpty else {
            // An empty founder need not give way to its own peer. The peer's Raft messages tell it that it was wiped,
            // and it then recovers with its present files.
            let isPeer: Bool =
                other.cluster.clusterID == own.cluster.clusterID
                && own.cluster.members.contains { $0.id == other.cluster.memberID }
            return own.cluster.hasData || isPeer ? nil : .displaced(by: claimant)
        }

        // A cluster without a leader and with other IDs may be what is left of one that the operator has given up.
        let isProven: Bool =
            listed.name == member.name && listed.peerURLs.contains(where: origin.peerURLs.contains)
            && (claimant.hasLeader || claimant.owner == own.cluster.owner)
        return isProven && (own.isAlone || !own.cluster.hasData) ? .displaced(by: claimant) : nil
    }

    /// Returns whether two members of one history follow no common leader. After an election or a removal, that is true
    /// of real peers for a moment.
    private static func haveParted(_ own: MemberIntroduction, _ other: MemberIntroduction) -> Bool {
        if own.removed.contains(other.cluster.memberID) || other.removed.contains(own.cluster.memberID) { return true }
        // Two majorities of the same voters have a member in common.
        if own.voters == other.voters, own.voters.count > 1 { return false }

        let isSameMember: Bool = own.cluster.memberID == other.cluster.memberID
        let haveDifferentLeaders: Bool = own.leader != other.leader && own.leader != .none && other.leader != .none
        return isSameMember || haveDifferentLeaders
    }
}
