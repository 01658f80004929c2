import Glibc
import MartletBackups
import MartletDataTransfer
import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletSystemIO
import MartletToolSupport
import MartletTransport

/// `snapshot restore --replace`: a restore into the directory of a stopped member.
extension SnapshotRestore {
    /// - Parameter plan: Its members are replaced, unless the flags name them.
    func replaceData(
        _ plan: DataDirectoryRestore.Plan, _ progress: @escaping TransferProgress, _ warn: Warn
    ) throws -> Outcome {
        let files = SystemFileSystem()
        let holdsMember = access(DataLayout(plan.dataDirectory).member, F_OK) == 0
        guard salvages || holdsMember || files.resolved(source.address) != files.resolved(plan.dataDirectory) else {
            throw CommandError.badArguments("--data-dir names the backups: give the member's data directory")
        }

        let replacement = try failingCommand {
            try DirectoryReplacement(plan.dataDirectory, logDirectory: plan.walDirectory)
        }
        defer { replacement.abandon() }
        if replacement.hasRolledBack {
            warn("an earlier restore was interrupted. The old data was put back first")
        }

        let directory = DataDirectory(plan.dataDirectory, logDirectory: plan.walDirectory)
        let owner: DirectoryOwner = replacement.owner
        // If the flags name the members, they are not read from the old store, which may be too damaged to open.
        let isNamed = name != nil && !initialCluster.isEmpty
        var stored = isNamed ? nil : owner.act { StoredMembers(directory) }
        let old = owner.act { ReplacedData(directory) }
        var plan = plan
        try setMembers(of: &plan, keeping: stored, replacement)

        // The new data is staged beside the old, which stays in place until the commit.
        var staged = plan
        staged.dataDirectory = replacement.newData
        staged.walDirectory = replacement.newLog
        staged.owner = owner
        staged.ending.replaced = old.lineage
        staged.ending.replacedLogEnd = old.lastIndex
        staged.formerPeerURLs =
            (old.otherMembers ?? []).flatMap(\.peerURLs) + owner.act { FormerPeers.urls(in: directory.log, files) }
        owner.act {
            UnfinishedStore.removeOnSignal(staged: DataLayout(replacement.newData), logDirectory: replacement.newLog)
        }

        if let others = old.otherMembers { try checkStopped(others, plan) }
        var backupRevision: Int64 = 0
        // Without --initial-cluster the member is alone, whatever name and URLs it gets below.
        let numbering = RestoreNumbering(old: old, isAlone: plan.members.count == 1, bump: plan.revisionBump)
        staged.saltsClusterID = numbering.isAlone

        var outcome = try restore(staged, progress, warn) { saved, staged in
            backupRevision = saved.image.currentRevision
            // The plan's bump already includes the later revisions of a backup location.
            let newest = saved.image.currentRevision.addingReportingOverflow(staged.revisionBump - numbering.bump)
            let skipped = try numbering.skippedRevisions(after: newest.overflow ? .max : newest.partialValue)
            staged.revisionBump = min(staged.revisionBump, .max - skipped) + skipped

            // If neither the old store nor the flags name the members, they come from the backup.
            guard stored == nil, initialCluster.isEmpty else { return }
            stored = try owner.act { try StoredMembers(saved, in: parentDirectory(of: replacement.newData)) }
            try setMembers(of: &plan, keeping: stored, replacement)
            staged.members = plan.members
            staged.memberID = plan.memberID
        }

        try numbering.check(clusterID: outcome.result.clusterID)
        if old.otherMembers == nil, let stored, stored.all.count > 1 { try checkStopped(stored.all, plan) }
        let stagedLog = DataDirectory(staged.dataDirectory, logDirectory: staged.walDirectory).log
        let known = (old.otherMembers ?? []) + (stored?.all ?? [])
        let noteOfOthers = try owner.act { try settleOldMembers(known, plan, replacement, stagedLog: stagedLog) }

        UnfinishedStore.ignoreSignals()
        let stamp = UTCTime.stamp(UTCTime.now)
        try failingCommand { try replacement.commit(stamp: stamp) }

        outcome.replacement = numbering.account(of: backupRevision)
        let lacksLog = old.lacksLog && plan.walDirectory.isEmpty
        outcome.warnings = [
            outcome.isNewestOfLocation ? numbering.warning(ofNewestBackup: backupRevision) : nil,
            lacksLog ? warningOfMissingLog(keptIn: replacement.keptDirectories.first) : nil,
            numbering.warning(restoredRevision: outcome.result.currentRevision),
        ].compactMap { $0 }
        outcome.keptDirectories = replacement.keptDirectories
        outcome.memberID = plan.memberID
        outcome.notes = notes(plan, stored, replacement) + (noteOfOthers.map { [$0] } ?? [])
        return outcome
    }

    /// Throws if the member would be a cluster of its own beside the old one, whose clients could then write to both.
    private func checkStopped(_ members: [ClusterMember], _ plan: DataDirectoryRestore.Plan) throws(CommandError) {
        guard plan.members.count == 1, !ignoresRunningMembers else { return }
        let others = members.filter { $0.peerURLs != plan.members[0].peerURLs }
        let running = RunningMembers.find(among: others, heldPort: heldPort)
        guard !running.isEmpty else { return }

        throw .failure(
            "other members of the old cluster still respond: \(running.joined(separator: ", ")). Clients could write "
                + "to both clusters, and lose those writes. Nothing was changed. Stop the service on those hosts, and "
                + "run this command again. If only this member is broken, let it join them again instead. To rehearse, "
                + "restore into another directory. If those addresses belong to another cluster now, add "
                + "--ignore-running-members")
    }

    /// Decides whether the members of the old cluster stop when they reach the restored one, and says so.
    ///
    /// They stop only if none of them responds now. A restore beside running members may be a test, and stops nobody.
    private func settleOldMembers(
        _ known: [ClusterMember], _ plan: DataDirectoryRestore.Plan, _ replacement: DirectoryReplacement,
        stagedLog: String
    ) throws -> String? {
        let files = SystemFileSystem()
        let urls = FormerPeers.urls(in: stagedLog, files).filter { (try? ServerURL($0))?.host != "localhost" }
        guard plan.members.count == 1, !urls.isEmpty else { return nil }

        let former = urls.map { url in
            ClusterMember(id: .none, name: known.first { $0.peerURLs.contains(url) }?.name ?? "", peerURLs: [url])
        }
        let names = former.map { $0.name.isEmpty ? $0.peerURLs[0] : $0.name }.joined(separator: ", ")

        // Only a member with its old key can prove the restore to the others.
        guard replacement.hasAuthority, !ignoresRunningMembers,
            RunningMembers.find(among: former, heldPort: heldPort).isEmpty
        else {
            return
                "Old members that are running, or start later, keep serving their old data: \(names). `martletctl "
                + "doctor` then reports two clusters"
        }

        try failingCommand { try StartMarkers(in: stagedLog, files).clear(.beside) }
        return "Old members that are started serve their old data until they reach this host, and then stop: \(names)"
    }

    private func warningOfMissingLog(keptIn kept: String?) -> String {
        // The log belongs to the old store, so a second salvage must read that one.
        let remedy =
            salvages
            ? "salvage \(kept ?? "the old data") into this directory, and name the log with both "
                + "--salvage-wal-dir and --wal-dir"
            : "run this command again with that flag"
        return "the member's log is not in its data directory. If it has --wal-dir, \(remedy)"
    }

    private func setMembers(
        of plan: inout DataDirectoryRestore.Plan, keeping stored: StoredMembers?, _ replacement: DirectoryReplacement
    ) throws {
        let all = stored?.all ?? []
        let own =
            all.first { $0.name == name } ?? all.first { $0.id == stored?.ownID } ?? (all.count == 1 ? all[0] : nil)
        let hasTokens = replacement.hasAuthority || all.contains { !$0.key.isEmpty }

        // The same command on every host would create a separate cluster on each.
        if initialCluster.isEmpty, all.count > 1, !hasTokens {
            let list = all.flatMap { member in member.peerURLs.map { "\(member.name)=\($0)" } }.sorted()
            throw CommandError.failure(
                "the cluster has \(all.count) members. Restore each of them with its --name and --initial-cluster "
                    + "\(list.joined(separator: ",")), or list only this member there to continue with a single member")
        }

        let keptName = own.flatMap { $0.name.isEmpty ? nil : $0.name }
        let ownName = name ?? keptName ?? Self.defaultName
        let urls = peerURLs.map { $0.split(separator: ",").map(String.init) } ?? own?.peerURLs
        let alone = (urls ?? [Self.defaultPeerURL]).map { "\(ownName)=\($0)" }.joined(separator: ",")
        (plan.members, plan.memberID) = try members(
            initialCluster.isEmpty ? alone : initialCluster, own: ownName, advertised: peerURLs)

        guard plan.members.count == 1 || !replacement.hasAuthority else {
            throw CommandError.failure(
                "this member belongs to a cluster with join tokens: restore it without --initial-cluster, and add the "
                    + "others with tokens")
        }
    }

    private func notes(
        _ plan: DataDirectoryRestore.Plan, _ stored: StoredMembers?, _ replacement: DirectoryReplacement
    ) -> [String] {
        var notes = plan.members.filter { $0.id == plan.memberID }.map {
            "The member is \($0.name) at \($0.peerURLs.joined(separator: ","))"
        }
        notes.append(
            replacement.keptDirectories.isEmpty
                ? "Nothing was replaced: \(plan.dataDirectory) held no data. Check that it is the member's directory"
                : "The old data is in \(replacement.keptDirectories.joined(separator: " and "))")

        let all = stored?.all ?? []
        guard plan.members.count == 1 else { return notes }
        let hasTokens = replacement.hasAuthority || all.contains { !$0.key.isEmpty }
        guard hasTokens else { return notes }

        notes.append(
            replacement.hasAuthority
                ? "The cluster's CA is kept, so the clients' certificates stay valid"
                : "The key of the cluster's CA is not here: put a saved copy of ca.key into member/pki before the "
                    + "start. Without a copy, start the member with --cluster-init, which creates a new CA; all "
                    + "clients then need new certificates")
        if all.count > 1 {
            notes.append("The member is now alone: start it without --join, and add the others with new tokens")
        }
        return notes
    }
}
