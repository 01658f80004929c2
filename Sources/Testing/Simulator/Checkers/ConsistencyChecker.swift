package import MartletMemberCore
package import MartletPrimitives

/// Checks the comparison of the members' states. The alarm CORRUPT names a member whose state differs, and no other
/// member while a majority has equal states. A member that the alarm names gives clients nothing from its store.
package struct ConsistencyChecker {
    /// Members whose state was changed by a fault, with the first wrong entry.
    private var altered: [MemberID: LogIndex] = [:]
    /// Members that an alarm has named at any time.
    private var named: Set<MemberID> = []

    package init() {}

    /// Called when a fault changes what a member applies at `index`.
    package mutating func altered(_ member: MemberID, at index: LogIndex) { altered[member] = index }

    /// Called when a leader raises CORRUPT for a member.
    package func accused(_ suspect: StateSuspect) throws(Violation) {
        guard !altered.isEmpty else {
            throw complaint("an alarm names member \(suspect.member.rawValue), but all states are equal")
        }
        // Without a majority of equal states, the alarm names the members of both sides.
        guard suspect.isProven, altered[suspect.member] == nil else { return }
        throw complaint("member \(suspect.member.rawValue) counts as corrupt, but its state is right")
    }

    /// Called when an alarm for a member has taken effect; 0 stands for all members.
    package mutating func named(_ member: MemberID) { named.insert(member) }

    /// Called when a member applies a request without telling its client the result. Only a member that an alarm names
    /// may do so.
    package func kept(_ member: MemberID) throws(Violation) {
        guard named.contains(member) || named.contains(MemberID(0)) else {
            throw complaint("member \(member.rawValue) does not respond to its clients, but no alarm names it")
        }
    }

    /// Called when a member responds to a client from its store.
    ///
    /// - Parameter isNamed: true if the member has applied an alarm CORRUPT that names it.
    package func served(_ member: MemberID, isNamed: Bool) throws(Violation) {
        if isNamed { throw complaint("member \(member.rawValue) serves clients, although the alarm CORRUPT names it") }
    }

    /// The violation for a member whose state differs and that no alarm names.
    package func complaint(_ member: MemberID) -> Violation {
        complaint("member \(member.rawValue) differs since entry \(altered[member]?.rawValue ?? 0), and nobody noticed")
    }

    private func complaint(_ message: String) -> Violation { Violation("consistency", message) }
}
