package import MartletPrimitives

/// Checks that no two members serve different data at the same revision. The other checkers assume a single history.
/// This check also applies after members have lost entries.
package enum DivergenceChecker {
    /// The data that a member serves.
    package struct View {
        package var member: MemberID
        package var revision: Int64
        /// The hash of all records through `revision`.
        package var hash: UInt32

        package init(member: MemberID, revision: Int64, hash: UInt32) {
            self.member = member
            self.revision = revision
            self.hash = hash
        }
    }

    package static func check(_ views: [View]) throws(Violation) {
        for (position, a) in views.enumerated() {
            for b in views[(position + 1)...] where a.revision == b.revision && a.hash != b.hash {
                throw Violation(
                    "divergence",
                    "members \(a.member.rawValue) and \(b.member.rawValue) both serve revision "
                        + "\(a.revision), and differ"
                )
            }
        }
    }
}
