import MartletPrimitives
import MartletStateMachine

/// Checks a process when it begins to serve clients. The process has applied every entry that a client saw before the
/// start, and the list of members has its client URLs.
struct ReadinessChecker {
    let member: MemberID
    let clientURLs: [String]
    /// The newest entry that a client had seen when the process started.
    let floor: LogIndex

    func check(applied: LogIndex, members: [ClusterMember]) throws(Violation) {
        guard applied >= floor else {
            throw violation("at entry \(applied.rawValue), but clients saw \(floor.rawValue) before its start")
        }
        guard members.contains(where: { $0.id == member && $0.clientURLs == clientURLs }) else {
            throw violation("before its client URLs are published")
        }
    }

    private func violation(_ text: String) -> Violation {
        Violation("readiness", "member \(member.rawValue) serves \(text)")
    }
}
