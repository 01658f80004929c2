/// The plans of `invite` and `join`.
extension HostPlan {
    /// - Parameters:
    ///   - replaced: The name of the member whose successor is invited. Without a majority, the names of all other
    ///     members, with commas between them.
    ///   - seconds: The time for which the code is valid.
    package static func invite(
        replacing replaced: String?, address: String?, seconds: Int64, on host: HostFindings
    ) throws(Refusal) -> HostPlan {
        if host.record != nil, host.store == nil, host.unfinished == nil {
            throw Refusal("\(HostPath.data) has lost its data: run this command on another member")
        }
        guard host.record != nil, let store = host.store, [nil, .changing, .trying].contains(host.unfinished) else {
            let command = host.unfinished?.finishingCommand ?? "martletctl setup"
            throw Refusal("this host is not set up, or not to the end: run `\(command)` first")
        }
        try host.checkNoCopy()
        var lost: [StoreFindings.Member] = []
        for name in replaced.map({ $0.split(separator: ",", omittingEmptySubsequences: false) }) ?? [] {
            if let old = try predecessor(String(name), in: store, on: host) { lost.append(old) }
        }
        var after = host
        var forcing: [Step] = []
        if !store.hasQuorum, !store.others.isEmpty {
            if let old = lost.first(where: { host.answering.contains($0.peerURL) }) {
                throw Refusal(
                    "the cluster has no majority, although \(old.title) answers: `martletctl doctor` says what keeps it"
                )
            }
            guard store.others.allSatisfy(lost.contains) else {
                throw Refusal(
                    "the cluster has no majority. Start its members; `martletctl doctor` says what keeps them. If all "
                        + "others are lost for good, give --replace \(store.others.map(\.title).joined(separator: ","))"
                )
            }
            forcing = [.mark(.changing), .noWayBack, .startMember(.forceNewCluster)]
            after.store?.others = []
            after.store?.hasQuorum = true
            after.store?.contents = StoreFindings.Contents()
            after.store?.contents?.hasK3sData = true
        } else if lost.count > 1 {
            throw Refusal("the cluster has its majority: replace one member at a time")
        }
        var request = SetupRequest()
        request.isGrowing = true
        request.address = address
        var plan = try setup(request, on: after)
        // A host that is ready for others needs no check of its k3s.
        if !plan.steps.contains(where: { $0 == .mark(.changing) }) { plan.steps = [] }
        if !forcing.isEmpty {
            let names = store.others.map(\.title).joined(separator: " and ")
            plan.tell("store", "has no majority, and gets no answer from \(names): go on alone")
            plan.tell("", "Switch \(names) off for good. Writes that this member has not received are lost.")
            if store.others.count(where: { !$0.isLearner }) > 1 {
                plan.tell("warning", "if only this host is cut off, \(names) still take writes, and all those are lost")
            }
            plan.question = "Go on?"
        } else if let old = lost.first, host.answering.contains(old.peerURL) {
            plan.tell("store", "\(old.title) answers. It is removed, and stops, when its successor has joined")
            plan.question = "Replace \(old.title) all the same?"
        }
        let invitation = Step.invite(replacing: forcing.isEmpty ? lost.first?.id : nil, seconds: seconds)
        plan.steps = forcing + plan.steps.filter { $0 != .mark(nil) } + [invitation]
        if host.unfinished != nil || plan.steps.count > 1 { plan.steps.append(.mark(nil)) }
        return plan
    }

    /// Nil if an interrupted `invite` has removed the member already.
    private static func predecessor(
        _ name: String, in store: StoreFindings, on host: HostFindings
    ) throws(Refusal) -> StoreFindings.Member? {
        if let old = store.others.first(where: { $0.title == name || $0.id == UInt64(name, radix: 16) }) { return old }
        if store.own?.name == name { throw Refusal("\(name) is this host: run the command on a member that stays") }
        // After a power cut, the store's file may not have the name of a new member yet.
        if !store.hasQuorum, store.others.count == 1, store.others[0].name.isEmpty { return store.others[0] }
        if store.others.isEmpty, host.unfinished == .changing { return nil }
        let others = store.others.isEmpty ? "none" : store.others.map(\.title).joined(separator: ", ")
        throw Refusal("no member is named \(name); the others are: \(others). To add a host, leave out --replace")
    }

    /// - Parameter request: Only its name, its address and `keepsK3sSettings` count.
    package static func join(
        _ invitation: Invitation, _ request: SetupRequest, on host: HostFindings
    ) throws(Refusal) -> HostPlan {
        try host.checkHandMadeSettings()
        try host.checkStoreDisk()
        try host.checkNoMemberOfEtcd()
        var plan = HostPlan()
        var request = request
        request.clusterUID = invitation.cluster?.uid
        let isDone = [nil, .changing, .trying].contains(host.unfinished)
        if host.unfinished == .joined(invitation: invitation.id) || isDone && host.record?.invitation == invitation.id {
            return try setup(request, on: host)
        }
        let isResumed = host.unfinished == .joining(invitation: invitation.id)
        // A card that was copied from a member has that member's name and address in its settings.
        if invitation.names.contains(host.settings[Settings.name] ?? "") {
            request.name = request.name ?? host.hostName
            if !host.hasOwnSettings, host.lostAddress == nil {
                request.address = request.address ?? host.addresses.first
            }
        }
        var member = try MemberSettings(request, isShared: true, on: host)
        let transfer = invitation.server.map { ServerTransfer(record: $0, host: host, takesManifests: false) }
        if !isResumed {
            if !request.keepsK3sSettings { try transfer?.check() }
            try check(invitation, for: member, on: host)
            plan.steps.append(.tryJoin(token: invitation.token, name: member.name, peerURL: member.peerURL))
        }
        member.forgetBackups()
        member.claim(invitation.settings)
        if let folder = invitation.settings[Settings.location] {
            try host.checkLocation(folder)
            if invitation.hasBackupsElsewhere, host.folders[folder]?.isOnStoreDisk == true {
                throw Refusal("the cluster's backups go to \(folder), which is not mounted on this host: mount it")
            }
            plan.steps.append(.prepareFolder(folder))
            plan.tellOfSplitBackups(in: folder, on: host)
        } else {
            try host.checkCurlLibrary()
        }
        plan.tell(
            "store", "join \(invitation.names.joined(separator: ", ")) as \(member.name) at \(member.address ?? "")")
        if let cluster = invitation.cluster, cluster.uid != nil {
            plan.tell("data", "k3s gets \(cluster.title(now: host.now))")
        }
        transfer?.describe(in: &plan)
        plan.steps += host.writing(.invitation, PendingJoin(code: invitation.code, request).text)
        if !isResumed {
            // While the mark names another command, a repetition sets the old data aside.
            plan.steps += [.mark(.joining(invitation: ""))] + (host.isK3sAttached ? host.stopping([.k3s]) : [])
            plan.steps += host.disabling([.volatileStore, .martlet]) + [.setAsideStore]
            if host.store != nil { plan.tell("store", "set \(host.titleOfStore) aside") }
            let placing = member.placeNewStore(in: &plan)
            plan.steps += placing + [.mark(.joining(invitation: invitation.id))]
        }
        if host.hasK3sOwnData { plan.tell("k3s", "stop it, and set \(host.titleOfK3sData) aside. Its pods end") }
        if host.hasK3sOwnData || host.running.contains(.k3s) || host.store != nil && !isResumed {
            plan.question = host.running.contains(.k3s) ? "Stop k3s and go on?" : "Go on?"
        }
        // A k3s of the old data must not come back at a boot before it has the new token.
        // An embedded etcd also has the member's ports.
        if host.isK3sAttached || host.k3s.etcd != nil { plan.steps += host.disabling([.k3s]) }
        // A member that votes and does not start at boot would take the majority from a cluster of two.
        plan.steps += member.steps + [.enable(.martlet), .startMember(.join(token: invitation.token)), .noWayBack]
        plan.steps.append(.awaitVote)
        plan.steps += [.fetchSecrets(invitation), .mark(.joined(invitation: invitation.id))]
        plan.steps += [.delete(key: invitation.storeKey), .setUp(request)]
        return plan
    }

    private static func check(_ invitation: Invitation, for member: MemberSettings, on host: HostFindings)
        throws(Refusal)
    {
        if invitation.peerURLs.contains(where: host.isOwn) {
            throw Refusal("this host's address is that of a member: run `martletctl join` on the new host")
        }
        if let store = host.store, store.contents != nil, !store.isCopy, store.own?.isLearner == false,
            !store.others.isEmpty
        {
            let others = store.others.map(\.title).joined(separator: ", ")
            throw Refusal("this host is a member beside \(others): run `martletctl leave` first")
        }
        if host.now > invitation.expiry {
            throw Refusal("the code has expired, or this host's clock is ahead: run `martletctl invite` again")
        }
        if let secret = host.k3s.handMadeSecret, let hint = invitation.tokenHint, Invitation.hint(of: secret) != hint {
            throw host.refusalOfHandMadeToken
        }
        if invitation.names.contains(member.name) {
            throw Refusal(
                "the cluster has a member named \(member.name). Give this one another --name, or use the code of "
                    + "`martletctl invite --replace \(member.name)`")
        }
        guard invitation.peerURLs.contains(where: host.answering.contains) else {
            let urls = invitation.peerURLs.joined(separator: ", ")
            throw Refusal("no member answers at \(urls): open the ports 2379 and 2380 between the hosts")
        }
        try host.checkPorts()
    }
}
