import MartletPrimitives

/// The rules for disks that do not respond.
extension Examination {
    var quorum: Int { cluster.members.count { !$0.isLearner } / 2 + 1 }

    /// The number of voters that count towards a quorum.
    var workingVoters: Int { presentVoters.count - stalledVoters.count }

    var stalledVoters: [ObservedMember] { presentVoters.filter { $0.report?.disk.isStalled == true } }

    private var presentVoters: [ObservedMember] {
        cluster.members.filter { !$0.isLearner && $0.responds && $0.report?.isRecovering != true }
    }

    mutating func checkStalls(_ member: ObservedMember, _ disk: DiskReport) {
        if disk.isStalled {
            let age: String = disk.stallSeconds.map(Wording.duration) ?? "5 s or more"
            var why = "Do not count on this member for a majority, even if it still serves."
            if workingVoters == quorum, !member.isLearner { why += " One more failure stops all writes." }
            add(
                .critical, .diskStalled, "The disk of \(member.title) has not responded for \(age).", why: why,
                remedy: "Until it responds, add no member and remove no other. Look for disk errors on its host:",
                command: "journalctl -k -n 100", ageSeconds: disk.stallSeconds)
        }

        guard disk.recentStalls > 1 else { return }
        add(
            .warning, .repeatedStalls,
            "The disk of \(member.title) has stalled \(disk.recentStalls) times, for up to "
                + "\(Wording.duration(disk.longestStallSeconds)).",
            why: "Writes that need this disk time out in each stall. A worn disk often stalls before it fails.",
            remedy: "Check your backups. Replace the disk, unless another program overloads it. Look for disk errors "
                + "on its host:",
            command: "journalctl -k -n 100")
    }

    /// Reports a quorum that would exist without the stalls. The members that run have all their data, so the advice
    /// for a lost majority would do harm.
    mutating func addQuorumLostToStalls() {
        let voters = cluster.members.count { !$0.isLearner }
        // The finding about its disk says everything about a single voter.
        guard voters > 1 else { return }

        let stalled: [String] = stalledVoters.map { "the disk of \($0.title) stalls" }
        let silent: [String] = silentMembers.map { "\($0.title) does not respond" }
        let causes: String = (stalled + silent).joined(separator: ", ")
        let ages: [Double] = stalledVoters.map { $0.report?.disk.stallSeconds ?? .infinity }.sorted()
        let missingVoters = quorum - workingVoters
        add(
            .critical, .quorumLost, "The cluster can count on \(workingVoters) of \(voters) voting members: \(causes).",
            why: "Writes need \(quorum) members whose disks respond.",
            remedy: "Start any member that is stopped, and restart no other. Look for disk errors on the hosts:",
            command: "journalctl -k -n 100", ageSeconds: ages[missingVoters - 1])
    }
}

extension DiskReport {
    var isStalled: Bool { hasUntimedStall || stallSeconds != nil }

    /// The age of the stall; nil without one, or if the age is unknown.
    fileprivate var stallSeconds: Double? { if busySeconds >= Limits.stallSeconds { busySeconds } else { nil } }
}
