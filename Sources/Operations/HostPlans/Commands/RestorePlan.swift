/// The arguments of `restore`.
package struct RestoreRequest: Sendable {
    package var location: String?
    package var toTime: String?
    package var toRevision: Int64?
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
        return words.map(Settings.shellWord).joined(separator: " ").filter { !$0.isNewline }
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

        let listed = backup.members + (host.store?.others ?? [])
        let others = host.otherMembers(besides: backup)
        var rest = SetupRequest()
        rest.address = request.address
        rest.keepsK3sSettings = request.keepsK3sSettings
        rest.isGrowing = listed.count > 1 && (backup.members.count > 1 || host.store?.others.isEmpty == false)
        // An interrupted restore has left this member alone already.
        if host.state.progress != .idle, host.recoveryFile(.inheritance)?.hadOtherMembers == true {
            rest.isGrowing = true
        }
        rest.clusterUID = backup.cluster.uid
        var member = try MemberSettings(rest, isShared: rest.isGrowing, on: host)
        var inheritance = inheritance(request, backup, on: host)
        inheritance.hadOtherMembers = rest.isGrowing
        try host.checkHandMadeToken(against: inheritance.k3sToken)
        try host.checkPorts()

        // Only a server that is new to this cluster gets k3s' settings from the backup.
        let transfer = backup.server.map { ServerTransfer(record: $0, host: host, takesManifests: true) }
        let isNewServer = host.isNewServer(of: backup)
        if isNewServer, !request.keepsK3sSettings { try transfer?.check() }
        inheritance.server = isNewServer ? backup.server : nil
        inheritance.elections = inheritance.server?.elections

        // Describe the restore to the user.
        var plan = HostPlan(summary: backup.summary)
        if backup.cluster.uid != nil { plan.tell("data", "k3s gets \(backup.cluster.title(now: host.now))") }
        let placing = host.store == nil ? member.placeNewStore(in: &plan) : []
        if let transfer { plan.describe(transfer, isNewServer: isNewServer) }
        plan.describeLoss(request, backup, on: host)
        plan.tellOfNextBackups(inheritance, on: host)
        if host.store == nil, !request.endsHistory {
            plan.tell("backups", "the old backups stay until you remove them. With --end-history, they age out")
        }
        try plan.describe(others, request, on: host)
        plan.question = host.running.contains(.k3s) ? "Stop k3s and restore?" : "Restore?"

        let order = RestoreOrder(
            choice: backup.choice, settings: backup.settings, name: member.name, peerURL: member.peerURL,
            ignoresMembers: request.ignoresMembers, endsHistory: request.endsHistory)
        var marking: [Step] = [.mark(.restoring(command: request.command(choosing: backup.choice)))]
        switch host.state.progress {
        case .importing, .importAbandoned, .importedEtcd, .emptying, .bootstrapping, .joining, .left:
            // These marks say what the store's data is, and hold until the restore has replaced it.
            marking = []
        case .joined, .restored:
            // An earlier command's mark must not meet this one's secrets.
            plan.steps = [.mark(.changing)]
        case .idle, .untried, .changing, .adopting, .restoring, .leavingEtcd, .leaving, .returnedToEtcd: break
        }

        for (path, text) in inheritance.namedAttachments.sorted(by: { $0.key < $1.key })
        where host.attachments[path] == nil {
            plan.steps.append(.writeAttachment(path: path, text: text))
        }
        if let transfer, !isNewServer, !transfer.differing.isEmpty { plan.steps += transfer.directorySteps }
        plan.steps.append(.write(.inheritance, inheritance.text))
        plan.steps += marking
        plan.steps += host.stopping([.k3s, .volatileStore, .martlet])
        if !request.ignoresMembers, !others.isEmpty {
            plan.steps.append(.claimRestore(against: others.map(\.peerURL).distinct))
        }
        plan.steps += placing
        plan.steps += [.restore(order), .mark(.restored)]
        plan.save(rest, on: host)

        var restored = StoreFacts()
        restored.cluster = backup.cluster
        var after = host
        // Trouble with the next backups must not keep a restored cluster down.
        for path in after.directories.keys { after.directories[path]?.problem = nil }
        try plan.goOnAsSetup(rest, with: restored, secrets: inheritance, on: after)

        plan.steps += adviceOnNodes(of: backup, isNewServer: isNewServer, on: host).map { .report(Line("next", $0)) }
        if let third = others.first(where: \.isStoreOnly) {
            let command: String = "martletctl invite --store-only"
            plan.steps.append(
                .report(Line("next", "Once two servers run again, bring \(third.title) back: \(command)")))
        }
        return plan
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
            // The server keeps its settings, which the user may have changed on purpose.
            let (own, then) = (SharedSettings(host.k3s.recordedSettings), transfer.record.shared)
            for key in (own.contradictions(with: then) + then.contradictions(with: own)).distinct {
                tell("k3s", own.difference(key, from: then, "at that moment"))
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
            "If the machine \($0) is gone, its pods move only after: k3s kubectl delete node \($0)"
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

    /// Returns the secrets and settings of the restored host. The host's own settings override the recovery file's.
    private static func inheritance(
        _ request: RestoreRequest, _ backup: BackupFacts, on host: HostFacts
    ) -> RecoveryFile {
        var file = request.key ?? RecoveryFile()
        let given = file.settings[Settings.recipients] ?? file.keys.first?.recipient
        let own = host.settings[Settings.recipients]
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
        let recipients = [given, hasOwnKey || given != nil ? own : nil].compactMap { $0 }
        file.settings[Settings.recipients] =
            recipients.flatMap { $0.split(separator: ",") }.distinct.joined(separator: ",")

        if let record = host.record {
            file.notifyURL = record.notifyURL.isEmpty ? file.notifyURL : record.notifyURL
            file.heartbeatURL = record.heartbeatURL.isEmpty ? file.heartbeatURL : record.heartbeatURL
        }

        // The backups may be a copy, at a location that the service cannot write to.
        let locations = [host.settings[Settings.location], backup.location].compactMap { $0 }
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
        }

        var isDoubtful = backup.hasSeveralHistories
        let isNewest = backup.revision >= backup.newestRevision
        let isSilent = host.now - backup.newestSeconds > Self.staleSeconds
        let mayBeOwnDirectory = host.directories[backup.location]?.isOnNetwork == false
        let hadOthers = backup.members.count > 1 || host.store?.others.isEmpty == false
        if isNewest, isSilent, hadOthers, revision.map({ $0 > backup.newestRevision }) ?? mayBeOwnDirectory {
            tell(
                "warning",
                "only the leader writes backups, and this directory may lack those written after another member became "
                    + "the leader. Compare `martletctl backup list` on the other hosts")
            isDoubtful = true
        }

        let lacksToken = backup.hasK3sData && backup.k3sToken == nil || backup.secrets.isMissing
        needsPerson = (isDoubtful || lacksToken) && request.history == nil && request.chain == nil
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
    fileprivate func isNewServer(of backup: BackupFacts) -> Bool {
        let hasOtherCluster = store?.cluster?.uid.map { $0 != backup.cluster.uid } ?? false
        return record == nil || !isK3sAttached || k3s.token == nil || hasOtherCluster
    }
}
