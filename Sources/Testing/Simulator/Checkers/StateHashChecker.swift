package import MartletPrimitives

/// Checks that members with the same applied index have the same state. The hash covers all records. The digest covers
/// leases, alarms and members.
package struct StateHashChecker {
    private struct Seen {
        var hash: UInt32
        var digest: UInt32?
        var member: MemberID
    }

    private var seen: [LogIndex: Seen] = [:]

    package init() {}

    /// - Parameter digest: the digest of the meta entries; nil if it was not computed.
    package mutating func check(
        _ member: MemberID, applied: LogIndex, hash: UInt32, digest: UInt32?
    ) throws(Violation) {
        guard let known = seen[applied] else {
            seen[applied] = Seen(hash: hash, digest: digest, member: member)
            return
        }

        guard known.hash == hash else {
            throw Violation(
                "state hash",
                "members \(known.member.rawValue) and \(member.rawValue) differ after entry \(applied.rawValue)")
        }

        guard let digest else { return }
        if let other = known.digest, other != digest {
            throw Violation(
                "state hash",
                "the meta entries of members \(known.member.rawValue) and \(member.rawValue) differ after entry "
                    + "\(applied.rawValue)")
        }
        seen[applied]?.digest = digest
    }
}
