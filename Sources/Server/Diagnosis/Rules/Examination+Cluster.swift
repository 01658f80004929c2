import MartletPrimitives

/// The rules that compare members.
extension Examination {
    /// Reports a lost quorum, a missing leader, members that do not respond, and a cluster of only two voters.
    mutating func checkQuorum() {
        let voters = cluster.members.count { !$0.isLearner }
        let responding = workingVoters
        let needed = quorum

        let silent = silentMembers
        let problem =
            silent.map { silent.count == 1 ? $0.titleWithRole : $0.title }.joined(separator: ", ")
            + (silent.count == 1 ? " does" : " do")
            + " not respond; \(responding) of \(voters) voting members \(responding == 1 ? "is" : "are") left."
        let links = silent.compactMap { member in brokenLinks.first { $0.to.id == member.id } }
        let backlogs: [String] = silent.filter(cluster.isCatchingUp).map { " \($0.title) runs, and is catching up." }
        let reasons =
            links.map { " " + $0.text }.joined() + backlogs.joined()
            + silent.filter { silentBesideK3s.contains($0.id) }.map(Self.textOfFirstImage).joined()
        // A peer that refuses a connection is running, so the advice for the refusal replaces the advice to start it.
        let refusal = links.first(where: \.isRefusal).map(advice)

        guard responding >= needed else {
            if responding + stalledVoters.count >= needed { return addQuorumLostToStalls() }
            // If all members respond, some are recovering, and `checkRecovery` has reported that.
            if silent.isEmpty { return }

            let advice = adviceForLostQuorum(silent: silent, needed: needed)
            return add(
                .critical, .quorumLost, problem,
                why: "Writes and linearizable reads fail until \(needed) members reach each other." + reasons,
                remedy: refusal?.remedy ?? "\(advice) If they are stopped, run on their hosts:",
                command: refusal?.command ?? "systemctl start \(service)")
        }

        if cluster.newest?.leader == "" {
            add(
                .critical, .noLeader, "The cluster has no leader.", why: "Writes and linearizable reads fail.",
                remedy: "Look for refused peer connections and stalled disks in the members' logs:",
                command: "journalctl -u \(service) -n 100")
        }

        let repairs = cluster.members.flatMap { $0.report?.peerRepairs ?? [] }
        if silent.count == 1, let repair = repairs.first(where: { $0.member == silent[0].id }) {
            add(
                .warning, .repairing,
                "\(silent[0].title) repairs its store, and has received \(Wording.bytes(repair.receivedBytes)).",
                why: "It neither votes nor serves until it has another member's store.",
                remedy: "It serves again by itself. Look for disk errors on its host:",
                command: "journalctl -k -n 100")
        } else if silent.count == 1, cluster.isCatchingUp(silent[0]) {
            addCatchingUp(silent[0])
        } else if let first = silent.first {
            let isAtRisk = responding == needed && responding < voters
            let isUnstarted = first.name.isEmpty
            let why = isAtRisk ? "One more failure stops all writes." : "The cluster has fewer copies of new writes."
            let remedy =
                isUnstarted
                ? "\(first.id) has never started. Start it, or remove it:"
                : "If its disk is lost, \(replacement(of: first)). \(adviceIfMoved(first))Otherwise run on its host:"
            let command = isUnstarted ? "martletctl member remove \(first.id)" : "systemctl restart \(service)"
            add(
                isAtRisk ? .critical : .warning, isAtRisk ? .quorumAtRisk : .memberDown, problem,
                why: why + reasons, remedy: refusal?.remedy ?? remedy, command: refusal?.command ?? command)
        } else if voters == 2 {
            let third: (remedy: String, command: String) = thirdVoter
            add(
                .warning, .quorumAtRisk, "The cluster has two voting members.",
                why: "The failure of either stops all writes.", remedy: third.remedy, command: third.command)
        }
    }

    /// Adds the finding for a member that gives no report while it receives its backlog.
    package mutating func addCatchingUp(_ member: ObservedMember) {
        add(
            .warning, .catchingUp, "\(member.titleWithRole) is catching up with the writes that it has missed.",
            why: "Until it has them all, the failure of another member can stop writes.",
            remedy: "Keep all members running. This needs no repair, so check again later:",
            command: "martletctl doctor")
    }

    /// Warns that the host may run from a disk image from before `invite`. Such a member listens only on loopback, so
    /// the other members cannot tell it that it is outdated.
    private static func textOfFirstImage(of member: ObservedMember) -> String {
        " The k3s of \(member.title) responds, and its member does not. If that host was started from a disk image "
            + "from before it had peers, it serves a second cluster with old data: stop k3s there, and replace the "
            + "member."
    }

    private func adviceForLostQuorum(silent: [ObservedMember], needed: Int) -> String {
        // A majority that does not respond may only be cut off.
        // Forcing a new cluster would lose the writes it accepts.
        let isMajoritySilent = silent.count(where: { !$0.isLearner }) >= needed
        return isMajoritySilent
            ? "This member may only be cut off, while the others accept writes. Check its network, and run "
                + "martletctl doctor on their hosts. Only if you have seen that they are lost, follow \"A majority "
                + "is lost\" in the manual."
            : "Check the network first: the members that do not respond may run. If their data is lost, "
                + "\(adviceToContinue(without: silent))."
    }

    private func adviceToContinue(without silent: [ObservedMember]) -> String {
        isSetUp && silent.count == cluster.members.count - 1
            ? "run martletctl invite --replace \(shellWord(silent.map(\.title).joined(separator: ","))) on this host"
            : "start one intact member once with --force-new-cluster and add the others again; without such a member, "
                + "restore a backup"
    }

    /// The servers cannot find a store-only member that has moved at the same time as they have.
    private func adviceIfMoved(_ member: ObservedMember) -> String {
        guard isSetUp, member.isStoreOnly else { return "" }
        return
            "If it runs at a new address, run martletctl setup --moved \(shellWord(member.title))=ADDRESS on a server. "
    }

    private func replacement(of member: ObservedMember) -> String {
        if member.isStoreOnly { return "run martletctl invite --store-only on a server" }
        if isSetUp { return "run martletctl invite --replace \(shellWord(member.title)) on another host" }
        return hasOwnAuthority
            ? "replace it with martletctl invite --replace (martletctl member replace on hosts without setup)"
            : "run martletctl member remove \(member.id), and add it again with martletctl member add"
    }

    /// The next step from two voters to three. With join tokens, the cluster promotes a learner by itself.
    private var thirdVoter: (remedy: String, command: String) {
        switch (cluster.members.first(where: \.isLearner), hasOwnAuthority) {
        case (nil, true) where cluster.members.contains(where: \.isStoreOnly):
            (
                "A store-only member needs two servers. Add the second with the command that this prints:",
                "martletctl invite"
            )
        case (nil, true) where isSetUp:
            (
                "Add a third server with martletctl invite. Or let a NAS or any other small machine vote, without k3s, "
                    + "with a command that this prints:", "martletctl invite --store-only"
            )
        case (nil, true):
            ("Start a third member with --join and the token that this prints:", "martletctl token create")
        case (nil, false):
            (
                "Add a third member as a learner, with its name as NAME and its peer URL as URL. Then start "
                    + "it, and promote it:", "martletctl member add NAME --learner --peer-urls URL"
            )
        case (let learner?, true):
            ("The learner \(learner.title) votes once it has caught up. Watch it with:", "martletctl member list")
        case (let learner?, false): ("Promote the learner \(learner.title):", "martletctl member promote \(learner.id)")
        }
    }

    mutating func checkElections() {
        let changes = cluster.members.map { $0.report?.recentLeaderChanges ?? 0 }.max() ?? 0
        guard changes >= Limits.leaderChanges else { return }
        add(
            .warning, .frequentElections, "The leader changed \(changes) times within 15 minutes.",
            why: "Writes wait during each election.",
            remedy: "Unless members were restarted, raise --election-timeout well above the sync and network times "
                + "that this shows:",
            command: "martletctl top")
    }

    mutating func checkClocks() {
        var widest = (seconds: 0.0, ahead: "", behind: "")
        for one in cluster.members {
            for other in cluster.members {
                guard let ahead = one.clockOffsetSeconds, let behind = other.clockOffsetSeconds else { continue }
                let tolerance = Limits.clockSeconds + one.clockErrorSeconds + other.clockErrorSeconds
                guard ahead - behind > tolerance, ahead - behind > widest.seconds else { continue }
                widest = (ahead - behind, one.title, other.title)
            }
        }

        guard widest.seconds > 0 else { return }
        add(
            .warning, .clocksApart,
            "The clock of \(widest.ahead) is \(Wording.duration(widest.seconds)) ahead of \(widest.behind)'s.",
            why: "Members disagree on when certificates and signed tokens are valid, and their logs do not line up.",
            remedy: "Turn on time synchronisation on all hosts:", command: "timedatectl set-ntp true")
    }

    mutating func checkFlags() {
        // The list of flags comes from a server, because a store-only member reports fewer backup flags.
        var servers: ClusterReport = cluster
        servers.members.removeAll(where: \.isStoreOnly)

        for flag in servers.newest?.flags ?? [] {
            let members = cluster.members.filter { !$0.isStoreOnly || Self.flagsOfStoreOnly.contains(flag.name) }
            guard let values = differences(among: members, { $0.flags.first { $0.name == flag.name }?.value }) else {
                continue
            }
            add(
                .warning, .flagsDiffer, "--\(flag.name) differs: \(values).",
                why: flag.name.hasPrefix("backup-keep")
                    ? "With continuous backups the highest number counts, so a lower one frees no space."
                    : "The cluster's behaviour depends on which member leads or gets a request.",
                remedy: "Set the same value everywhere, and restart the changed members one at a time:",
                command: "systemctl restart \(service)")
        }

        guard let versions = differences(among: cluster.members, { $0.version }) else { return }
        let image: String =
            cluster.members.contains(where: \.isContainer) ? "Recreate the container with the new image. " : ""
        add(
            .note, .versionsDiffer, "The versions differ: \(versions).",
            why: "New features are safe only when all members have them.",
            remedy: image + "Install the new version on the remaining hosts, and restart one member at a time:",
            command: "systemctl restart \(service)")
    }

    /// Lists the members' values; nil if the known ones are equal.
    private func differences(among members: [ObservedMember], _ value: (MemberReport) -> String?) -> String? {
        var values: [String] = []
        var parts: [String] = []
        for member in members {
            guard let value = member.report.flatMap(value) else { continue }
            values.append(value)
            parts.append("\(member.title) has \(value)")
        }
        return values.allSatisfy { $0 == values[0] } ? nil : parts.joined(separator: ", ")
    }

    mutating func checkLag(_ member: ObservedMember, _ report: MemberReport) {
        guard let newest = cluster.newest else { return }
        let lag = newest.commitIndex - report.appliedIndex
        // The limit allows for one more second of writes, because the members respond at different times.
        guard Double(lag) > Limits.lagEntries + newest.writesPerSecond else { return }
        add(
            .warning, .memberLags, "\(member.title) is \(lag) entries behind.",
            why: "Its watchers get events late, and its linearizable reads wait.",
            remedy: "Give it a faster disk or network unless the lag shrinks. This shows the lag:",
            command: "martletctl top")
    }
}
