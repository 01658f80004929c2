import MartletPrimitives

/// The rules for a member's backup location.
extension Examination {
    /// The placeholder for the backup location in a suggested command, and the hint that explains it. The reports
    /// contain only a digest of the location. On a host that is set up, the commands find the location themselves.
    private var location: (word: String, hint: String) {
        isSetUp ? ("", ", on that member's host") : (" PLACE", ", with the value of --backup-to as PLACE")
    }

    mutating func checkBackupLocation(_ member: ObservedMember, _ report: MemberReport) {
        let backups = report.backups
        if !backups.withheldFor.isEmpty {
            add(
                .critical, .backupWithheld,
                "\(member.title) writes no backups: it lacks the --backup-recipient of \(backups.withheldFor).",
                why: "Its backups would contain the cluster's Secrets in clear text.",
                remedy: "Give it the same --backup-recipient as the other members, and run on its host:",
                command: "systemctl restart \(service)")
        }

        if backups.withheldFor.isEmpty, !backups.unknownRecipients.isEmpty {
            add(
                .critical, .backupWithheld,
                "\(member.title) writes no backups: its file member/backup-peers cannot be read, and "
                    + "\(backups.unknownRecipients) may have a --backup-recipient.",
                why: "Its backups could contain the cluster's Secrets in clear text.",
                remedy: "Start that member. If no member encrypts, you can instead delete that file in the data "
                    + "directory, and run on its host:",
                command: "systemctl restart \(service)")
        }

        if backups.isLocationFull {
            let thinning = report.flags.filter { $0.name.hasPrefix("backup-keep-") && $0.value != "0" }
            let flags = (["backup-keep"] + thinning.map(\.name)).map { "--" + $0 }.joined(separator: " or ")
            let others = backups.otherHistories.isEmpty ? "" : " give up another history with `backup remove`, or"
            add(
                .warning, .backupLocationFull, "The backup location of \(member.title) is full.",
                why: "No new backup is saved. The location needs space for one more snapshot than it keeps. On the "
                    + "host's own disk, backups also leave a reserve for the store and the pods.",
                remedy: "Free space there, and the backups resume by themselves. If that is not possible,\(others) "
                    + "lower \(flags). That takes a restart on the member's host, which leaves the waiting changes "
                    + "out of the history:",
                command: "systemctl restart \(service)")
        }

        if !backups.thinnedThrough.isEmpty {
            add(
                .note, .backupThinned,
                "The backup location of \(member.title) ran short of space, so its incremental files up to "
                    + "\(backups.thinnedThrough) were removed.",
                why: "Before that moment, a restore or an undelete finds only what the snapshots contain.",
                remedy: "Give the location more space, or stop the client that writes so much. This shows what is "
                    + "written most:",
                command: "martletctl du")
        }

        if !backups.otherBranch.isEmpty, cluster.members.count == 1 {
            addOutdatedImage(member, backups)
        } else if !backups.otherBranch.isEmpty {
            add(
                .warning, .backupForked,
                "The backup location of \(member.title) has backups with changes that the member lacks: "
                    + "\(backups.otherBranch).",
                why: "A clone of the member uses the same location, or the member has started from an old copy of its "
                    + "disk. A restore may use the data of either.",
                remedy: "If a clone runs, stop it or give it another --backup-to. Restore those backups if you want "
                    + "their data. Otherwise move them away: their names contain that file's chain number or term "
                    + "(-t). This lists the backups\(location.hint):",
                command: "martletctl backup list\(location.word)")
        }

        if !backups.otherHistories.isEmpty { checkOtherHistories(member, backups) }
    }

    /// Adds the critical finding for a single member that lacks changes which are in its backups. It has no peer that
    /// could stop it, so only the backups show that its history has continued elsewhere.
    private mutating func addOutdatedImage(_ member: ObservedMember, _ backups: BackupReport) {
        let replacing = isSetUp ? "martletctl invite --replace \(shellWord(member.title))" : "martletctl member replace"
        add(
            .critical, .backupForked,
            "The backup location of \(member.title) has backups with changes that the member lacks: "
                + "\(backups.otherBranch).",
            why:
                "Its history has continued elsewhere. The member has started from an old copy of its disk, or a clone "
                + "of it runs. It may serve as a second cluster alongside the real one, and a restore may use "
                + "the data of either.",
            remedy: "If the cluster has grown since that copy, those backups are the real ones. Stop this host, run "
                + "\(replacing) on another, and move away the chain that this host has begun since its start. If a "
                + "clone runs, stop it or give it another --backup-to. In the other cases, restore those backups if "
                + "you want their data, or else move them away: their names contain that file's chain number or term "
                + "(-t). This lists the backups\(location.hint):",
            command: "martletctl backup list\(location.word)")
    }

    private mutating func checkOtherHistories(_ member: ObservedMember, _ backups: BackupReport) {
        let text = "The backup location of \(member.title) has backups of another history: \(backups.otherHistories)."
        guard backups.mayHaveLostData else {
            let id = backups.otherHistoryIDs.count == 1 ? backups.otherHistoryIDs[0] : "ID"
            add(
                .note, .backupOtherHistory, text,
                why: "They stay until you remove them, and a restore may need --history to choose between the "
                    + "histories. \(backups.lossByRemoval)",
                remedy: "Leave them if you may need that data, or if they belong to a cluster that still runs. "
                    + "Otherwise this shows what a removal would delete\(location.hint):",
                command: "martletctl backup remove\(location.word) --history \(id)")
            return
        }

        add(
            .warning, .backupOtherHistory, text,
            why: "The member may have started empty after it lost its data, or its disk is not mounted. "
                + backups.lossByRemoval,
            remedy:
                "If those backups contain the data that you want, restore them with "
                + "\(isSetUp ? "restore" : "snapshot restore") --history. If nobody needs them, backup remove "
                + "--history removes them. This lists the backups\(location.hint):",
            command: "martletctl backup list\(location.word)")
    }
}

extension BackupReport {
    /// Says what is lost with the backups of the other histories.
    fileprivate var lossByRemoval: String {
        guard !predecessorIDs.isEmpty else { return "After a removal, their data can never be restored from here." }
        return "The backups of this cluster from before its restore are in history "
            + "\(predecessorIDs.joined(separator: " and ")). A removal loses all of them: you could no longer restore "
            + "or undelete anything from that time, nor recover the writes that the restore left out."
    }
}
