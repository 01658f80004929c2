package import MartletPrimitives

/// Checks election safety: each term has at most one leader. Also checks pre-vote: a member that receives no messages
/// keeps its term, so that it does not disturb the cluster when it comes back. Source: the Raft paper, section 5.2; the
/// thesis, section 9.6.
package struct ElectionChecker {
    private var leaders: [Term: MemberID] = [:]
    /// The members that no message can reach, each with the term that it must keep.
    private var isolatedTerms: [MemberID: Term] = [:]
    /// Number of elected leaders.
    package private(set) var elections = 0

    package init() {}

    /// Checks a member's role. Returns true if the member is a new leader.
    package mutating func check(_ member: MemberID, term: Term, isLeader: Bool) throws(Violation) -> Bool {
        if let start = isolatedTerms[member], term > start {
            throw Violation(
                "election",
                "the isolated member \(member.rawValue) raised its term from \(start.rawValue) to \(term.rawValue)"
            )
        }

        guard isLeader else { return false }
        if let known = leaders[term] {
            guard known == member else {
                throw Violation(
                    "election", "term \(term.rawValue) has two leaders, \(known.rawValue) and \(member.rawValue)")
            }
            return false
        }

        leaders[term] = member
        elections += 1
        return true
    }

    /// Marks a member that no message can reach, with its current term. Nil removes the mark.
    package mutating func setIsolated(_ member: MemberID, term: Term?) { isolatedTerms[member] = term }
}
