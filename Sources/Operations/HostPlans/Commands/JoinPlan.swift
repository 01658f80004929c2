import MartletPrimitives

/// The plan of `join`.
extension HostPlan {
    /// - Parameter request: Only its name, its address and `keepsK3sSettings` are used.
    package static func join(
        _ invitation: Invitation, _ request: SetupRequest, on host: HostFacts
    ) throws(PlanRefusal) -> HostPlan {
        if let plan = keepMembership(invitation, request, on: host) { return plan }
        if invitation.isStoreOnly { return try joinStoreOnly(invitation, request, on: host) }

        try host.checkHandMadeSettings(as: .server)
        try host.checkStoreDisk()
        try host.checkNoMemberOfEtcd()

        var request = request
        // A join with a new code keeps the flags of the first one.
        if let earlier = PendingJoin(on: host) { request = request.completed(by: earlier.request) }
        if host.state.holder == .formerEtcdPeers {
            request.address = request.address ?? SetupRequest(savedOn: host).address
        }
        request.clusterUID = invitation.cluster?.uid

        // If this code has already made the host a member, only the steps of `setup` remain.
        switch host.state.progress {
        case .joined(invitation.id): return try setup(request, on: host)
        case let progress where progress.leavesDataAlone && host.record?.invitation == invitation.id:
            return try setup(request, on: host)
        case .joining(invitation.id): return try enrol(invitation, request, isResumed: true, on: host)
        default: return try enrol(invitation, request, isResumed: false, on: host)
        }
    }

    /// Returns the plan for a host that another code has already made the working member that this one asks for.
    private static func keepMembership(_ invitation: Invitation, _ request: SetupRequest, on host: HostFacts)
        -> HostPlan?
    {
        guard let store = host.store, let own = store.own, host.record?.invitation != invitation.id else { return nil }

        let isFinished = host.state.isSetUp && host.state.progress.isSettled
        let isWorking = store.contents != nil && !own.isLearner && host.hasOwnSettings
        let isListed = host.membersOfInviter?.contains(own.id) == true
        guard isFinished, isWorking, isListed else { return nil }

        let hasRole = own.isStoreOnly == invitation.isStoreOnly
        let hasName = request.name == nil || request.name == own.name
        let hasAddress = request.address == nil || request.address == MemberURL.host(of: own.peerURL)
        let isUsedByK3s = own.isStoreOnly || !host.hasK3sOwnData
        guard hasRole, hasName, hasAddress, isUsedByK3s else { return nil }

        let text = "\(own.title) is already a member of this cluster. Nothing was changed, and the code was not used"
        var plan = HostPlan()
        plan.steps = [.report(Line("store", text))]
        return plan
    }

    /// - Parameter isResumed: True if the old data is moved aside already, and the members may have admitted this host.
    private static func enrol(
        _ invitation: Invitation, _ request: SetupRequest, isResumed: Bool, on host: HostFacts
    ) throws(PlanRefusal) -> HostPlan {
        var plan = HostPlan()
        var request = request
        // A disk that was copied from a member has that member's name and address in its settings.
        if invitation.names.contains(host.settings[Settings.name] ?? "") {
            request.name = request.name ?? host.hostName
            if !host.hasOwnSettings, host.lostAddress == nil {
                request.address = request.address ?? host.nodeAddress
            }
        }
        var member = try MemberSettings(request, isShared: true, on: host)

        let transfer = invitation.server.map { ServerTransfer(record: $0, host: host, takesManifests: false) }
        if !isResumed {
            if !request.keepsK3sSettings {
                try transfer?.check()
                try invitation.checkElections(on: host)
            }
            try check(invitation, for: member, on: host)
            try host.checkElectionsAreOn(beside: [])
            plan.steps.append(.tryJoin(token: invitation.token, name: member.name, peerURL: member.peerURL))
        }

        member.forgetBackups()
        member.claim(invitation.settings)
        try plan.prepareBackupLocation(of: invitation, on: host)

        plan.tell(
            "store", "join \(invitation.names.joined(separator: ", ")) as \(member.name) at \(member.address ?? "")")
        if let cluster = invitation.cluster, cluster.uid != nil {
            plan.tell("data", "k3s gets \(cluster.title(now: host.now))")
        }
        transfer?.describe(in: &plan)
        if let record = invitation.server { plan.warnOfOtherVersion(than: record, on: host) }
        plan.summary += invitation.electionPlan(on: host).summary
        if let metrics = member.metrics { plan.summary.append(metrics.summary) }

        plan.steps += host.writing(.invitation, PendingJoin(code: invitation.code, request).text)
        if !isResumed {
            // The marker gets the invitation's ID only after the old data is moved aside, so that an earlier rerun
            // moves it.
            plan.steps += [.mark(.joining(invitation: ""))] + (host.isK3sAttached ? host.stopping([.k3s]) : [])
            plan.steps += host.disabling([.volatileStore, .martlet]) + [.moveAsideStore]
            if host.store != nil { plan.tell("store", "move \(host.titleOfStore) aside") }
            let placing = member.placeNewStore(in: &plan)
            plan.steps += placing + [.mark(.joining(invitation: invitation.id))]
        }

        if host.hasK3sOwnData { plan.tell("k3s", "stop it, and move \(host.titleOfK3sData) aside. Its pods will stop") }
        let movesDataAside = host.hasK3sOwnData || (host.store != nil && !isResumed)
        if movesDataAside || host.running.contains(.k3s) {
            plan.question = host.running.contains(.k3s) ? "Stop k3s and continue?" : "Continue?"
        }

        // A reboot must not start a k3s that used the old store before it has the new token. An embedded etcd must stop
        // too, because it holds the member's ports.
        if host.isK3sAttached || host.k3s.etcd != nil { plan.steps += host.disabling([.k3s]) }

        // A member that votes and does not start at boot would take the majority from a cluster of two.
        plan.steps += member.steps + [.enable(.martlet), .startMember(.join(token: invitation.token))]
        plan.steps.append(.awaitVote)
        plan.steps += [.fetchSecrets(invitation), .mark(.joined(invitation: invitation.id))]
        plan.steps.append(.delete(key: invitation.storeKey))

        // `HostFile.invitation` has the flags of this command, and those of an earlier one must not outlast it.
        plan.save(SetupRequest(), on: host)

        let secrets = invitation.expectedSecrets(on: host)
        try plan.goOnAsSetup(request, with: invitation.expectedStore, secrets: secrets, on: host)
        return plan
    }

    /// A newer k3s upgrades the cluster's data, which repeats an upgrade that a restore has just undone.
    private mutating func warnOfOtherVersion(than record: ServerRecord, on host: HostFacts) {
        let installed = host.k3s.version
        guard !installed.isEmpty, !record.version.isEmpty, installed != record.version else { return }

        tell(
            "warning",
            "k3s \(installed) would start on the data of k3s \(record.version). To keep the cluster on one version, "
                + "first \(record.installationAdvice)")
    }

    /// Adds the step that prepares the cluster's backup directory. A code without a directory stands for a bucket.
    private mutating func prepareBackupLocation(of invitation: Invitation, on host: HostFacts) throws(PlanRefusal) {
        guard let directory = invitation.settings[Settings.location] else { return try host.checkCurlLibrary() }

        try host.checkLocation(directory)
        if invitation.hasBackupsElsewhere, host.directories[directory]?.isOnStoreDisk == true {
            throw PlanRefusal("the cluster's backups go to \(directory), which is not mounted on this host: mount it")
        }

        steps.append(.prepareDirectory(directory))
        tellOfSplitBackups(in: directory, on: host)
    }

    /// Throws if this host cannot join with this code.
    static func check(_ invitation: Invitation, for member: MemberSettings, on host: HostFacts)
        throws(PlanRefusal)
    {
        if invitation.peerURLs.contains(where: host.isOwn) {
            throw PlanRefusal("this host's address is that of a member: run `martletctl join` on the new host")
        }
        if let store = host.store, store.contents != nil, !store.isCopy, store.own?.isLearner == false,
            !store.others.isEmpty
        {
            let others = store.others.map(\.title).joined(separator: ", ")
            throw PlanRefusal("this host is in a cluster with \(others): run `martletctl leave` first")
        }

        // A store-only member works with a wrong clock, unlike k3s. So the servers judge its code, in `Step.tryJoin`.
        let reachesMember = invitation.peerURLs.contains(where: host.responding.contains)
        let isJudgedByServers = invitation.isStoreOnly && reachesMember
        if host.now > invitation.expiry, !isJudgedByServers {
            let command = invitation.isStoreOnly ? "martletctl invite --store-only" : "martletctl invite"
            throw PlanRefusal("the join code has expired, or this host's clock is ahead: run `\(command)` again")
        }
        if let secret = host.k3s.handMadeSecret, let hint = invitation.tokenHint, Invitation.hint(of: secret) != hint {
            throw host.refusalOfHandMadeToken
        }
        if invitation.names.contains(member.name) {
            throw PlanRefusal(
                "the cluster has a member named \(member.name). Give this one another --name, or use the join code "
                    + "from `martletctl invite --replace \(shellWord(member.name))`")
        }

        guard reachesMember else {
            let urls = invitation.peerURLs.joined(separator: ", ")
            throw PlanRefusal("no member responds at \(urls): open the ports 2379 and 2380 between the hosts")
        }
        try host.checkPorts()
    }
}

/// The facts about the cluster that a joining host can predict from the code.
extension Invitation {
    fileprivate var expectedStore: StoreFacts {
        var store = StoreFacts()
        store.others = zip(names, peerURLs).map { StoreFacts.Member(id: 0, name: $0, peerURL: $1) }
        store.hasQuorum = true
        store.isEnrolled = true
        store.cluster = cluster
        store.contents = StoreFacts.Contents()
        store.contents?.hasK3sData = tokenHint != nil
        return store
    }

    /// The code has no secret, so placeholders stand for the key, the token and a bucket.
    fileprivate func expectedSecrets(on host: HostFacts) -> RecoveryFile {
        var file = RecoveryFile()
        let recipient = Settings.recipients(in: settings[Settings.recipients]).first ?? host.freshKey.recipient
        file.keys = [RecoveryFile.Key(secret: host.freshKey.secret, recipient: recipient)]
        file.settings = Settings([Settings.location: "s3://", Settings.recipients: recipient]).overridden(by: settings)

        let own = host.k3s.token.flatMap { Self.hint(of: $0) == tokenHint ? $0 : nil }
        file.k3sToken = host.k3s.handMadeSecret ?? own ?? host.freshToken
        file.server = server
        file.elections = elections
        return file
    }

    fileprivate func electionPlan(on host: HostFacts) -> ElectionPlan {
        var record: ServerRecord = server ?? ServerRecord()
        record.elections = elections
        return ElectionPlan(elections.choice, beside: [record.name], records: [record], inviter: elections, on: host)
    }

    /// Throws if the user's own timers could give a component two leaders.
    fileprivate func checkElections(on host: HostFacts) throws(PlanRefusal) {
        guard elections.choice != nil, !electionPlan(on: host).rivals.isEmpty else { return }
        throw PlanRefusal(
            "this host has its own leader-elect timers. With k3s before 1.27, and combined with the cluster's timers, "
                + "they could give a controller two leaders. Remove them, or give --keep-k3s-settings")
    }
}
