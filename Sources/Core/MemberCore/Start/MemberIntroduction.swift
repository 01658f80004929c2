package import MartletPrimitives
import MartletStateMachine

/// What a running member tells of itself when it meets another (`Meeting`).
package struct MemberIntroduction: Sendable, Equatable {
    /// Its cluster, as far as it has applied the log. `memberID` is its own.
    package var cluster: Membership
    /// The log index up to which `cluster` includes every change; zero for release 0.7 and earlier.
    package var index = LogIndex.zero
    /// The members that its cluster has removed.
    package var removed: [MemberID] = []
    /// `.none` if it knows no leader, or is of a release that does not name it.
    package var leader = MemberID.none
    /// A random number of its process.
    package var process: UInt64 = 0
    /// Names its cluster's ID together with the founding.
    package var history: UInt64 = 0
    /// The histories from which its data were restored, and those that a restore has replaced.
    package var ancestors: [UInt64] = []
    /// True if no command has said that the members of those histories will stop (`StartMarker.beside`).
    package var isBeside = false
    /// True if it leads without peers, and has applied its whole log. A member knows that only of itself.
    package var isAlone = false
    /// See `StartFacts.origin`. A member knows that only of itself.
    package var origin: Origin?

    package init(_ cluster: Membership) { self.cluster = cluster }

    /// Returns whether this member's data are a restore that was meant to end that history.
    package func ends(_ history: UInt64) -> Bool { !isBeside && ancestors.contains(history) }

    /// Returns whether this member's data came from the other's by a restore, or by changes of the members.
    ///
    /// Within a history, no ID that was ever a member's is forgotten, and no removal is undone. So two tables of which
    /// neither contains the other are those of siblings.
    func descends(from other: MemberIntroduction) -> Bool {
        guard cluster.clusterID == other.cluster.clusterID, cluster.bootstrap == other.cluster.bootstrap else {
            return ancestors.contains(other.history)
        }
        let (known, theirs) = (everMembers, other.everMembers)
        return known.isSuperset(of: theirs) && Set(removed).isSuperset(of: other.removed)
            && (known.count > theirs.count || removed.count > other.removed.count)
    }

    /// Returns whether both have a history in common, as their own or as an ancestor.
    func isKin(of other: MemberIntroduction) -> Bool {
        !Set([history] + ancestors).isDisjoint(with: [other.history] + other.ancestors)
    }

    var isLeader: Bool { leader == cluster.memberID }

    var voters: [MemberID] { cluster.members.filter { !$0.isLearner }.map(\.id).sorted() }

    private var everMembers: Set<MemberID> { Set(cluster.members.map(\.id) + removed) }
}
