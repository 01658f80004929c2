extension Examination {
    /// Finds a leader that commits nothing although a majority responds to it. This runs before the rule for the
    /// quorum, because a link that drops large packets also drops the other members' reports.
    mutating func checkReplication() {
        guard let leader = cluster.members.first(where: { $0.report?.isCommitStalled == true }) else { return }

        // A stalled disk and a recovery have the same effect, and rules of their own.
        let reports = cluster.members.compactMap(\.report)
        if reports.contains(where: { $0.disk.isStalled || $0.isRecovering }) { return }

        add(
            .critical, .entriesStall, "The entries of \(leader.title) reach no majority, although its heartbeats do.",
            why:
                "Writes fail. Probably the network drops large packets, as with a wrong MTU on a tunnel or VPN. It may "
                + "also be very slow, or the other members' disks may be.",
            remedy: "Compare the MTU of the hosts' interfaces with that of the path between them, and lower it to fit:",
            command: "ip link show")
    }
}
