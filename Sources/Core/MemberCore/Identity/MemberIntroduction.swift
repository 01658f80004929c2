package import MartletPrimitives
import MartletStateMachine

/// A running member's description of itself and its cluster, which it sends when it meets another (`Meeting`).
package struct MemberIntroduction: Sendable, Equatable {
    /// The member's cluster, as far as the member has applied the log. `memberID` is the member's own ID.
    package var cluster: Membership
    /// The log index up to which `cluster` includes every change; zero for release 0.7 and earlier.
    package var index = LogIndex.zero
    /// The members that its cluster has removed.
    package var removed: [MemberID] = []
    /// The known leader. It is `.none` if the member knows none, or if its release does not send this field.
    package var leader = MemberID.none
    /// A random number that identifies the member's process.
    package var process: UInt64 = 0
    /// Identifies the combination of the cluster's ID and its bootstrap ID.
    package var history: UInt64 = 0
    /// The histories from which the member's data was restored, and those that a restore has replaced.
    package var ancestors: [UInt64] = []
    /// True if no command has said that the members of those histories will stop (`StartMarker.beside`).
    package var isBeside = false
    /// True if the member leads without peers, and has applied its whole log. This is not sent to other members.
    package var isAlone = false
    /// See `StartFacts.origin`. This is not sent to other members.
    package var origin: Origin?

    package init(_ cluster: Membership) { self.cluster = cluster }

    /// Returns whether this member's data comes from a restore that was meant to replace `history`.
    package func ends(_ history: UInt64) -> Bool { !isBeside && ancestors.contains(history) }

    /// Returns whether this member's data came from the other's by a restore, or by changes of the members.
    ///
    /// Within a history, no ID that was ever a member's is forgotten, and no removal is undone. So two tables of which
    /// neither contains the other are those of siblings.
    func descends(from other: MemberIntroduction) -> Bool {
        guard cluster.clusterID == other.cluster.clusterID, cluster.bootstrap == other.cluster.bootstrap else {
            return ancestors.contains(other.history)
        }

        let known = everMembers
        let theirs = other.everMembers
        let hasAllTheirChanges = known.isSuperset(of: theirs) && Set(removed).isSuperset(of: other.removed)
        let hasFurtherChanges = known.count > theirs.count || removed.count > other.removed.count
        return hasAllTheirChanges && hasFurtherChanges
    }

    /// Returns whether both have a history in common, as their own or as an ancestor.
    func isKin(of other: MemberIntroduction) -> Bool {
        !Set([history] + ancestors).isDisjoint(with: [other.history] + other.ancestors)
    }

    var isLeader: Bool { leader == cluster.memberID }

    var voters: [MemberID] { cluster.members.filter { !$0.isLearner }.map(\.id).sorted() }

    private var everMembers: Set<MemberID> { Set(cluster.members.map(\.id) + removed) }
}
