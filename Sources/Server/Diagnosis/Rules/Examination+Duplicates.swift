/// The rules for a member that was started on two machines.
extension Examination {
    mutating func checkDuplicates() {
        let reported: [DuplicateMember] = cluster.members.flatMap { $0.report?.start.duplicates ?? [] }

        for member in cluster.members {
            // If the member has moved again since, the advice could name the machine on which it now runs.
            let duplicate = reported.first { $0.id == member.id && member.peerURLs.contains($0.recordedURL) }
            guard let duplicate else { continue }
            about(member) { $0.addDuplicate(duplicate, of: member) }
        }
    }

    /// Adds the finding for a stopped member whose disk is a clone, or was left behind by a move.
    package mutating func addDuplicateDisk() {
        add(
            .warning, .duplicateMember,
            "The member has run on another machine, and this data is an older copy.",
            why: "It does not start while the member runs there. Otherwise it recovers before it votes.",
            remedy: "If that machine is gone, start the member here. If it is in use, run this here:",
            command: "systemctl disable --now \(service)")
    }

    private mutating func addDuplicate(_ duplicate: DuplicateMember, of member: ObservedMember) {
        add(
            .warning, .duplicateMember,
            "\(member.title) has moved to \(duplicate.recordedURL), but was also started on its old machine, "
                + "\(duplicate.formerURL).",
            why: "The old machine is shut out, but it can take the member's place whenever the new one is down.",
            remedy: "This finding clears \(DuplicateMember.reportedMinutes) minutes after the old machine's last "
                + "connection. Run this on the old machine only:",
            command: "systemctl disable --now \(service)")
    }
}
