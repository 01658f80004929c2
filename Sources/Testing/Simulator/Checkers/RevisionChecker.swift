package import MartletPrimitives

/// Checks revisions. Stores that have applied the same entries have the same revision. A store's revision never
/// decreases while its process runs, and its history has every revision once.
package struct RevisionChecker {
    private struct Last {
        var index: LogIndex
        var revision: Int64
        var compactRevision: Int64
    }

    private var lasts: [MemberID: Last] = [:]

    package init() {}

    /// Called when a member's process has ended or its store was replaced. Its revision may then be lower, because
    /// unpersisted entries are applied again.
    package mutating func noteRestart(_ member: MemberID) { lasts[member] = nil }

    package mutating func check(
        _ member: MemberID, applied: LogIndex, revision: Int64, compactRevision: Int64, in history: CommittedHistory
    ) throws(Violation) {
        let expected = history.revision(at: applied)
        guard revision == expected else {
            throw Violation(
                "revisions",
                "member \(member.rawValue) has revision \(revision), not \(expected), after entry \(applied.rawValue)")
        }

        guard compactRevision == history.compactRevision(at: applied) else {
            throw Violation(
                "revisions", "member \(member.rawValue) is compacted at \(compactRevision) after \(applied.rawValue)")
        }

        if let last = lasts[member] {
            guard applied >= last.index, revision >= last.revision, compactRevision >= last.compactRevision else {
                throw Violation(
                    "revisions",
                    "member \(member.rawValue) went from \(last.revision) at entry \(last.index.rawValue) back to "
                        + "\(revision) at \(applied.rawValue)")
            }
        }

        lasts[member] = Last(index: applied, revision: revision, compactRevision: compactRevision)
    }

    /// Checks that the revisions of a history increase by one each time.
    package static func checkSequence(_ revisions: [Int64], after: Int64) throws(Violation) {
        var expected = after + 1
        for revision in revisions {
            guard revision == expected else {
                throw Violation("revisions", "revision \(revision) follows where \(expected) is expected")
            }
            expected += 1
        }
    }
}
