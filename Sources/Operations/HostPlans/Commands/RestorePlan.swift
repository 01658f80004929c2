import MartletPrimitives

/// The arguments of `restore`.
package struct RestoreRequest: Sendable {
    package var location: String?
    package var toTime: String?
    package var toRevision: Int64?
    /// True to restore the last moment before the latest upgrade of k3s.
    package var isBeforeUpgrade = false
    /// True to delete the backup's `UpgradeOrders` before k3s starts.
    package var dropsUpgradePlans = false
    package var history: String?
    package var chain: String?
    package var key: RecoveryFile?
    package var address: String?
    /// True to continue even if a process listens at another member's address.
    package var ignoresMembers = false
    /// See `SetupRequest`.
    package var keepsK3sSettings = false
    /// True if the cluster that made the backup will not run again.
    package var endsHistory = false

    package init() {}

    /// The command that restores the same moment, also later and without the user's copy of the recovery file.
    func command(choosing choice: BackupSelection) -> String {
        let options: [(flag: String, value: String?)] = [
            ("--key", key.map { _ in HostFile.inheritance.rawValue }), ("--to-time", choice.toTime),
            ("--to-revision", choice.toRevision.map { "\($0)" }), ("--history", choice.history),
            ("--chain", choice.chain), ("--address", address),
        ]

        var words = ["martletctl", "restore", choice.location]
        words += options.flatMap { option in option.value.map { [option.flag, $0] } ?? [] }
        words += (ignoresMembers ? ["--ignore-members"] : []) + (endsHistory ? ["--end-history"] : [])
        words += keepsK3sSettings ? ["--keep-k3s-settings"] : []
        if dropsUpgradePlans { words.append("--without-upgrade-plans") }
        return words.map(shellWord).joined(separator: " ").filter { !$0.isNewline }
    }
}

/// A moment in the backups. The fields are those of `RestoreRequest`.
package struct BackupSelection: Equatable, Sendable {
    package var location = ""
    package var toTime: String?
    package var toRevision: Int64?
    package var history: String?
    package var chain: String?

    package init(toTime: String? = nil, toRevision: Int64? = nil) {
        self.toTime = toTime
        self.toRevision = toRevision
    }
}

/// The content of `Step.restore`.
package struct RestoreOrder: Equatable, Sendable {
    package let choice: BackupSelection
    /// The settings for a bucket.
    package let settings: Settings
    package let name: String
    package let peerURL: String
    package let ignoresMembers: Bool
    package let endsHistory: Bool
    /// The keys for the restored Secrets, if this host's file lacks them.
    package var keyFile: ServerRecord.File?
}

extension HostPlan {
    /// A location whose newest backup is older than this is assumed to receive no more backups.
    private static let staleSeconds: Int64 = 120

    /// Returns the plan of `restore`, which replaces the store's data and then continues with the steps of `setup`.
    package static func restore(
        _ request: RestoreRequest, from backup: BackupFacts, on host: HostFacts
    ) throws(PlanRefusal) -> HostPlan {
        try host.checkNotStoreOnly()
        try host.checkHandMadeSettings()
        try host.checkStoreDisk()
        try host.checkNoMemberOfEtcd()

        let others = host.otherMembers(besides: backup)
        let setupRequest = requestForSetup(after: request, from: backup, on: host)
        var member = try MemberSettings(setupRequest, isShared: setupRequest.isGrowing, on: host)
        var inheritance = inheritance(request, backup, on: host)
        inheritance.hadOtherMembers = setupRequest.isGrowing
        try host.checkHandMadeToken(against: inheritance.k3sToken)
        try host.checkPorts()

        // The steps of `setup` would ask for a recovery file, which a cluster on k3s' own etcd never had.
        let lacksToken = backup.hasK3sData && inheritance.k3sToken.isEmpty
        if backup.isWrittenByEtcd, lacksToken, host.hasK3sOwnData {
            throw PlanRefusal("k3s needs the token of this snapshot, and \(backup.textOfToken)")
        }

        // Only a server that is new to this cluster gets k3s' settings from the backup.
        let transfer = backup.server.map { ServerTransfer(record: $0, host: host, takesManifests: true) }
        let isNewServer = host.isNewServer(of: backup)
        if isNewServer, !request.keepsK3sSettings { try transfer?.check() }
        inheritance.server = isNewServer ? backup.server : nil
        inheritance.elections = inheritance.server?.elections
        let server = RestoredServer(request, from: backup, on: host)
        inheritance.dataSettings = server.settings
        inheritance.droppedKeys = if request.dropsUpgradePlans { backup.upgradeOrders.keys } else { [] }

        // Describe the restore to the user.
        var plan = HostPlan(summary: backup.summary)
        if backup.cluster.uid != nil { plan.tell("data", "k3s gets \(backup.cluster.title(now: host.now))") }
        let placing = host.store == nil ? member.placeNewStore(in: &plan) : []
        if let transfer { plan.describe(transfer, isNewServer: isNewServer) }
        plan.summary += server.lines
        plan.describeLoss(request, backup, on: host)
        plan.tellOfNextBackups(inheritance, on: host)
        if host.store == nil, !request.endsHistory {
            plan.tell("backups", "the old backups stay until you remove them. With --end-history, they age out")
        }
        try plan.describe(others, request, on: host)
        plan.question = host.running.contains(.k3s) ? "Stop k3s and restore?" : "Restore?"

        // Save all that a rerun needs, before anything is stopped.
        let markers = markersOfRestore(request.command(choosing: backup.choice), after: host.state.progress)
        plan.steps = markers.beforeSecrets
        for (path, text) in inheritance.namedAttachments.sorted(by: { $0.key < $1.key })
        where host.attachments[path] == nil {
            plan.steps.append(.writeAttachment(path: path, text: text))
        }
        if let transfer, !isNewServer, !transfer.differing.isEmpty { plan.steps += transfer.directorySteps }
        plan.steps.append(.write(.inheritance, inheritance.text))
        plan.steps += markers.afterSecrets

        // Stop the services, and replace the data.
        plan.steps += host.stopping([.k3s, .volatileStore, .martlet])
        if !inheritance.droppedKeys.isEmpty, host.enabled.contains(.k3s) {
            // After a power cut, k3s must not start on data that still has the Plans.
            plan.steps.append(.keepFromBoot(.k3s))
        }
        if !request.ignoresMembers, !others.isEmpty {
            plan.steps.append(.claimRestore(against: others.map(\.peerURL).distinct))
        }
        let order = RestoreOrder(
            choice: backup.choice, settings: backup.settings, name: member.name, peerURL: member.peerURL,
            ignoresMembers: request.ignoresMembers, endsHistory: request.endsHistory, keyFile: server.keyFile)
        plan.steps += placing
        plan.steps += [.restore(order), .mark(.restored)]
        plan.save(setupRequest, on: host)

        try plan.setUpAfterRestore(setupRequest, from: backup, secrets: inheritance, on: host)
        if backup.isWrittenByEtcd, backup.hasK3sData {
            // As after an import, the Nodes have finalizers that only k3s' embedded etcd would remove.
            plan.steps.append(.put(key: HostKey.etcdOrigin, value: EtcdOrigin.imported.rawValue))
            if host.installed.contains(.k3s) { plan.steps.append(.releaseFinalizers) }
        }

        plan.steps += adviceOnNodes(of: backup, isNewServer: isNewServer, on: host).map { .report(Line("next", $0)) }
        plan.steps += adviceOnVersions(request, backup, beside: others, on: host).map { .report(Line("next", $0)) }
        if let third = others.first(where: \.isStoreOnly) {
            let command: String = "martletctl invite --store-only"
            plan.steps.append(
                .report(Line("next", "Once two servers run again, bring \(third.title) back: \(command)")))
        }
        return plan
    }

    /// Returns the request for the `setup` that completes the restore.
    private static func requestForSetup(
        after restore: RestoreRequest, from backup: BackupFacts, on host: HostFacts
    ) -> SetupRequest {
        var request = SetupRequest()
        request.address = restore.address
        request.keepsK3sSettings = restore.keepsK3sSettings
        request.clusterUID = backup.cluster.uid

        // An interrupted restore may have removed the other members from the store already.
        let listed = backup.members + (host.store?.others ?? [])
        let hadOthersBeforeInterruption =
            host.state.progress != .idle && host.recoveryFile(.inheritance)?.hadOtherMembers == true
        request.isGrowing = listed.count > 1 || hadOthersBeforeInterruption
        return request
    }

    /// Returns the markers to write before and after `HostFile.inheritance`.
    ///
    /// - Parameter command: The command that finishes the restore after an interruption.
    private static func markersOfRestore(
        _ command: String, after progress: HostState.Progress
    ) -> (beforeSecrets: [Step], afterSecrets: [Step]) {
        let restoring = Step.mark(.restoring(command: command))
        switch progress {
        case .importing, .importAbandoned, .importedEtcd, .emptying, .bootstrapping, .joining, .left:
            // These markers describe the store's data, so they stay until the restore has replaced it.
            return ([], [])
        case .joined, .restored:
            // With the earlier command's marker, `setup` would apply this restore's secrets to the old data.
            return ([.mark(.changing)], [restoring])
        case .idle, .untried, .changing, .adopting, .restoring, .leavingEtcd, .leaving, .returnedToEtcd:
            return ([], [restoring])
        }
    }

    private mutating func setUpAfterRestore(
        _ request: SetupRequest, from backup: BackupFacts, secrets: RecoveryFile, on host: HostFacts
    ) throws(PlanRefusal) {
        var restored = StoreFacts()
        restored.cluster = backup.cluster

        // A problem with future backups must not keep a restored cluster down.
        var expected = host
        for path in expected.directories.keys { expected.directories[path]?.problem = nil }

        try goOnAsSetup(request, with: restored, secrets: secrets, on: expected)
    }

    /// Throws if other members run. The refusal has the plan, so that the user sees it before stopping them.
    private mutating func describe(_ others: [StoreFacts.Member], _ request: RestoreRequest, on host: HostFacts)
        throws(PlanRefusal)
    {
        let running = others.filter { host.responding.contains($0.peerURL) }.map(\.title).distinct
        let silent = others.map(\.title).distinct.filter { !running.contains($0) }.joined(separator: " and ")

        // The other members stop only if this member can prove the restore to them with its old key.
        let stopsThem = !request.ignoresMembers && host.store?.isEnrolled == true && host.hasOwnSettings
        if !silent.isEmpty {
            let end = stopsThem ? "they reach this host, and then stop" : "you stop them"
            tell("silent", "\(silent). If they run or are started, they serve their old data until \(end)")
        }

        guard !running.isEmpty else { return }
        let names = running.joined(separator: " and ")
        guard !request.ignoresMembers else {
            return tell(
                "warning", "the process that responds at \(names) is not stopped, and may continue as a second cluster")
        }

        let members = others.filter { running.contains($0.title) }
        let stops: [String] = members.map(\.commandToStop).distinct.map { command in
            let names: [String] = members.filter { $0.commandToStop == command }.map(\.title).distinct
            return "run this on \(names.joined(separator: " and ")):\n  \(command)\n"
        }
        var refusal = PlanRefusal(
            "other members still run, and would continue as a second cluster. If one of them is restored already, run "
                + "`martletctl invite` there instead. Otherwise first " + stops.joined(separator: "Then ")
                + "For a host that belongs to another cluster now, give --ignore-members")
        refusal.summary = summary
        throw refusal
    }

    private mutating func describe(_ transfer: ServerTransfer, isNewServer: Bool) {
        let host = transfer.host
        if isNewServer {
            transfer.describe(in: &self)
        } else {
            // The user may have changed these on purpose. `RestoredServer` has those that the data depends on.
            let current = SharedSettings(host.k3s.recordedSettings)
            let saved = transfer.record.shared
            let lost = current.lostValues(of: saved)
            let differing = (current.contradictions(with: saved) + saved.contradictions(with: current)).distinct
            for key in differing where lost[key] == nil {
                tell("k3s", current.difference(key, from: saved, "at that moment"))
            }
            for file in transfer.differing where file.role != .manifest {
                tell("file", "\(file.path) has changed since")
            }
            for file in transfer.missing { tell("file", "\(file.path(on: host.layout)) was removed since") }
            if !transfer.differing.isEmpty { tell("file", "put the files of that moment into \(transfer.directory)") }
        }

        guard !transfer.changedManifests.isEmpty else { return }
        tell(
            "warning",
            "these manifests have changed since that moment. k3s applies them at startup, and prunes the objects that "
                + "they do not contain: "
                + transfer.changedManifests.joined(separator: ", "))
    }

    /// Returns the commands for the problems with Nodes that Kubernetes does not fix by itself.
    private static func adviceOnNodes(of backup: BackupFacts, isNewServer: Bool, on host: HostFacts) -> [String] {
        var lines = backup.serverNodes.filter { $0 != host.nodeName && (isNewServer || backup.members.count > 1) }.map {
            "If the machine \($0) is gone, its pods move only after: k3s kubectl delete node \(shellWord($0))"
        }

        if isNewServer, backup.serverNodes.contains(host.nodeName) {
            lines.append(
                "If this is not the same machine as the old \(host.nodeName), it has a different node password: k3s "
                    + "kubectl --namespace kube-system delete secret \(host.nodeName).node-password.k3s")
        }

        guard !backup.agentNodes.isEmpty else { return lines }
        let address = isNewServer ? ". If this server has a new address, first change their K3S_URL" : ""
        return lines + ["On \(backup.agentNodes.joined(separator: ", ")): systemctl restart k3s-agent" + address]
    }

    /// Returns what is left to do if the restore has undone an upgrade of k3s.
    private static func adviceOnVersions(
        _ request: RestoreRequest, _ backup: BackupFacts, beside others: [StoreFacts.Member], on host: HostFacts
    ) -> [String] {
        var lines: [String] = []
        if request.dropsUpgradePlans, !backup.upgradeOrders.plans.isEmpty {
            lines.append("If the upgrade has left a Node cordoned: k3s kubectl uncordon NODE")
        }

        // A host that has kept a newer k3s upgrades the restored data, so the others need no downgrade.
        let servers = others.filter { !$0.isStoreOnly }.map(\.title).distinct
        guard !servers.isEmpty, let record = backup.server, !record.version.isEmpty,
            ["", record.version].contains(host.k3s.version)
        else { return lines }

        let downgrade =
            "If \(servers.joined(separator: " or ")) has a newer k3s than \(record.version), downgrade it before it "
            + "joins: \(record.installationAdvice)"
        return lines + [downgrade]
    }

    /// Returns the secrets and settings of the restored host. The host's own settings override the recovery file's.
    private static func inheritance(
        _ request: RestoreRequest, _ backup: BackupFacts, on host: HostFacts
    ) -> RecoveryFile {
        var file = request.key ?? RecoveryFile()
        let givenRecipients = file.settings[Settings.recipients] ?? file.keys.first?.recipient
        let ownRecipients = host.settings[Settings.recipients]
        let hasOwnKey = host.recoveryFile(.identity) != nil
        file.earlierK3sTokens = file.k3sTokens

        // The recovery file may be older than the server's settings.
        if backup.server != nil { file.k3sSettings = [:] }
        if backup.secrets == .inData { file.k3sSettings[SharedSettings.encryption] = "true" }
        file.attachments.merge(host.attachments) { $1 }

        // The token that decrypts the backup is preferred. A new token is only possible if the backup has no k3s data.
        let tokens = [
            backup.hasK3sData ? backup.k3sToken : host.k3s.handMadeSecret ?? backup.k3sToken, file.k3sToken,
            host.hasK3sOwnData ? nil : host.k3s.token, host.record?.k3sToken,
        ]
        file.k3sToken = tokens.compactMap { $0 }.first { !$0.isEmpty } ?? (backup.hasK3sData ? "" : host.freshToken)

        file.settings = file.settings.overridden(by: host.settings.shared)
        let hasAnyKey = hasOwnKey || givenRecipients != nil
        let recipients = [givenRecipients, hasAnyKey ? ownRecipients : nil].compactMap { $0 }
        file.settings[Settings.recipients] =
            recipients.flatMap { $0.split(separator: ",") }.distinct.joined(separator: ",")

        if let record = host.record {
            file.notifyURL = record.notifyURL.isEmpty ? file.notifyURL : record.notifyURL
            file.heartbeatURL = record.heartbeatURL.isEmpty ? file.heartbeatURL : record.heartbeatURL
        }

        // The backups may be a copy, at a location that the service cannot write to.
        let source = backup.source == .file ? nil : backup.location
        let locations = [host.settings[Settings.location], source].compactMap { $0 }
        let usable = locations.first { $0 != HostPath.localBackups && (try? host.checkLocation($0)) != nil }
        file.settings.moveBackups(to: usable ?? HostPath.localBackups)
        file.meantLocation = host.displacedLocation(by: usable ?? HostPath.localBackups, key: request.key) ?? ""
        return file
    }

    private mutating func describeLoss(_ request: RestoreRequest, _ backup: BackupFacts, on host: HostFacts) {
        let revision = host.store?.revision
        if let revision, revision > backup.revision {
            tell(
                "given up", "all writes after that moment, up to revision \(revision). The current data is moved aside")
        } else {
            tell(
                "given up",
                "all writes after that moment" + (host.store == nil ? "" : ". The current data is moved aside"))
        }
        if let uid = host.store?.cluster?.uid, uid != backup.cluster.uid { tell("given up", host.titleOfStore) }
        if host.hasK3sOwnData {
            tell("given up", "\(host.titleOfK3sData) in k3s' \(host.k3sDatastoreName), which is moved aside")
        }
        if backup.hasK3sData {
            tell(
                "",
                "Pods that are not in the backup will stop. Leases that were in memory are dropped, and created again.")
            tell("", "The contents of volumes are not in the backups, and are not restored.")
        }

        requireConfirmationIfInDoubt(request, backup, on: host)
    }

    /// Makes `--yes` insufficient if this may be the wrong backup, or if k3s could not use it.
    private mutating func requireConfirmationIfInDoubt(
        _ request: RestoreRequest, _ backup: BackupFacts, on host: HostFacts
    ) {
        var isDoubtful = backup.hasSeveralHistories

        let isNewest = backup.revision >= backup.newestRevision
        let isStale = host.now - backup.newestSeconds > Self.staleSeconds
        let mayBeOwnDirectory = host.directories[backup.location]?.isOnNetwork == false
        let hadOthers = backup.members.count > 1 || host.store?.others.isEmpty == false
        let mayLackWrites = (host.store?.revision).map { $0 > backup.newestRevision } ?? mayBeOwnDirectory
        if backup.source == .members, isNewest, isStale, hadOthers, mayLackWrites {
            tell(
                "warning",
                "only the leader writes backups, and this directory may lack those written after another member became "
                    + "the leader. Compare `martletctl backup list` on the other hosts")
            isDoubtful = true
        }

        let lacksToken = backup.hasK3sData && backup.k3sToken == nil
        let isChosenExplicitly = request.history != nil || request.chain != nil
        needsPerson = (isDoubtful || lacksToken || backup.secrets.isMissing) && !isChosenExplicitly
        if needsPerson { tell("", "To restore this backup without a prompt, give --yes --history \(backup.history).") }
    }
}

extension HostFacts {
    /// Throws what `restore` would throw for a backup of the data that this host has now.
    package func checkRestore() throws(PlanRefusal) {
        var backup = BackupFacts()
        backup.location = backupLocation ?? HostPath.localBackups
        backup.hasK3sData = k3s.token != nil
        backup.k3sToken = k3s.token
        _ = try HostPlan.restore(RestoreRequest(), from: backup, on: self)
    }

    /// The members that a restore on this host leaves behind, according to the backup and the store.
    package func otherMembers(besides backup: BackupFacts) -> [StoreFacts.Member] {
        let original = store?.isCopy == true ? [store?.own].compactMap { $0 } : []
        let listed = backup.members + (store?.others ?? [])
        return listed.filter { !isOwn($0.peerURL) && $0.id != store?.own?.id } + original
    }

    /// False if this host's k3s has served the backup's cluster, and so has its settings.
    func isNewServer(of backup: BackupFacts) -> Bool {
        let hasOtherCluster = store?.cluster?.uid.map { $0 != backup.cluster.uid } ?? false
        return record == nil || !isK3sAttached || k3s.token == nil || hasOtherCluster
    }
}
