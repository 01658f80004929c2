/// The rules for circumstances of a member's start that are suspicious, but do not justify stopping the member.
extension Examination {
    mutating func checkStart(_ member: ObservedMember, _ report: MemberReport) {
        if !report.start.ignoredForce.isEmpty {
            add(
                .warning, .forceIgnored,
                "\(member.title) has ignored --force-new-cluster, because \(report.start.ignoredForce).",
                why: "The flag is meant for one start, and takes effect again only after a start without it.",
                remedy: "Remove the flag from the member's settings, and restart the member:",
                command: "systemctl restart \(service)")
        }

        if report.start.wasEmpty, report.isRecovering, report.leader.isEmpty {
            add(
                .warning, .emptyDisk, "The data directory of \(member.title) was empty at its start.",
                why: "If its disk is merely unmounted, that disk may have writes that no other member has.",
                remedy: "Before you accept a loss, look for the disk on its host. Mount it, and restart the member:",
                command: "lsblk --fs")
        }

        for rival in report.start.rivals { addSplit(between: member, and: rival) }

        // A member of another cluster that connected in the last minute may have joined this cluster since.
        let peerURLs: [String] = cluster.members.filter(\.responds).flatMap(\.peerURLs)
        for stranger in report.start.strangers {
            let hasJoined = stranger.split(separator: " ").contains { peerURLs.contains(String($0)) }
            if hasJoined { continue }

            add(
                .warning, .strangerDials, "\(member.title) receives connections from \(stranger).",
                why: "That cluster mistakes this address for one of its members. Its requests are refused.",
                remedy:
                    "If this member belongs to that cluster, its disk is probably not mounted. Otherwise remove this "
                    + "address from that cluster, or stop the connecting member. A store-only member from before "
                    + "a restore needs a new join code (martletctl invite --store-only). On a host with the "
                    + "package, this stops that member:",
                command: "systemctl disable --now \(service)")
        }
    }

    private mutating func addSplit(between member: ObservedMember, and rival: SplitClusterMember) {
        let descent: String =
            switch rival.kinship {
            case "descendant": "That cluster was restored, forced or grown from this cluster's data."
            case "ancestor": "This cluster was restored, forced or grown from that cluster's data."
            default: "Both were restored, forced or copied from the same data."
            }

        let adding: String = isSetUp ? "with martletctl invite" : "as new members, with empty data directories"
        add(
            .critical, .clusterSplit,
            "\(member.title) and \(rival.name) at \(rival.place) serve as two different clusters.",
            why: "\(descent) Each accepts writes that the other never gets.",
            remedy:
                "If both are meant to run, remove the file member/wal/former-peers on the host that was restored or "
                + "forced, and give each cluster its own addresses. Otherwise choose the cluster to keep, and "
                + "save a snapshot of the other. Then run this on the other's hosts, and add them to the kept "
                + "cluster \(adding):",
            command: "systemctl disable --now \(service)")
    }
}
