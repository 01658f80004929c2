/// The plans of `invite`, `join` and `leave`.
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
        guard host.record != nil, let store = host.store, [nil, .changing].contains(host.unfinished) else {
            throw Refusal("this host is not set up, or not to the end: run `martletctl setup` first")
        }
        var lost: [StoreFindings.Member] = []
        for name in replaced.map({ $0.split(separator: ",", omittingEmptySubsequences: false) }) ?? [] {
            if let old = try predecessor(String(name), in: store, on: host) { lost.append(old) }
        }
        var after = host
        var forcing: [Step] = []
        if !store.hasQuorum, !store.others.isEmpty {
            guard store.others.allSatisfy({ lost.contains($0) && !host.answering.contains($0.peerURL) }) else {
                throw Refusal(
                    "the cluster has no majority. Start its members; `martletctl doctor` says what keeps them. If all "
                        + "others are lost for good, give --replace \(store.others.map(\.title).joined(separator: ","))"
                )
            }
            forcing = [.mark(.changing), .startMember(.forceNewCluster)]
            after.store?.others = []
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
            plan.question = "Go on?"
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

    /// - Parameter request: Only its name and its address count.
    package static func join(
        _ invitation: Invitation, _ request: SetupRequest, on host: HostFindings
    ) throws(Refusal) -> HostPlan {
        try host.checkHandMadeSettings()
        var plan = HostPlan()
        let isDone = host.unfinished == nil || host.unfinished == .changing
        if host.unfinished == .joined(invitation: invitation.id) || isDone && host.record?.invitation == invitation.id {
            return try setup(request, on: host)
        }
        let isResumed = host.unfinished == .joining(invitation: invitation.id)
        var member = try MemberSettings(request, isShared: true, on: host)
        if !isResumed {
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
        } else {
            try host.checkCurlLibrary()
        }
        plan.tell(
            "store", "join \(invitation.names.joined(separator: ", ")) as \(member.name) at \(member.address ?? "")")
        if !isResumed {
            // While the mark names another command, a repetition sets the old data aside.
            plan.steps += [.mark(.joining(invitation: ""))] + (host.isK3sAttached ? host.stopping([.k3s]) : [])
            plan.steps += host.disabling([.volatileStore, .martlet]) + [.setAsideStore]
            plan.steps.append(.mark(.joining(invitation: invitation.id)))
            if host.store != nil { plan.tell("store", "set this host's present data aside") }
        }
        if host.isK3sOnSQLite { plan.tell("k3s", "stop it, and set its present cluster aside") }
        if host.isK3sOnSQLite || host.running.contains(.k3s) || host.store != nil && !isResumed {
            plan.question = host.running.contains(.k3s) ? "Stop k3s and go on?" : "Go on?"
        }
        // A k3s of the old data must not come back at a boot before it has the new token.
        if host.isK3sAttached { plan.steps += host.disabling([.k3s]) }
        plan.steps += member.steps + [.startMember(.join(token: invitation.token)), .enable(.martlet), .awaitVote]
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
        if let store = host.store, store.contents != nil, store.own?.isLearner == false, !store.others.isEmpty {
            let others = store.others.map(\.title).joined(separator: ", ")
            throw Refusal("this host is a member beside \(others): run `martletctl leave` first")
        }
        if host.now > invitation.expiry {
            throw Refusal("the code has expired, or this host's clock is ahead: run `martletctl invite` again")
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

    package static func leave(on host: HostFindings) throws(Refusal) -> HostPlan {
        var plan = HostPlan()
        guard host.record != nil || host.unfinished != nil else {
            guard host.store == nil else { throw Refusal("`martletctl setup` has not made this host: run it first") }
            plan.steps = [.report(Line("store", "this host has none"))]
            return plan
        }
        try host.checkHandMadeSettings()
        var startsK3s = host.isK3sOnSQLite
        if host.unfinished == .left {
            plan.tell("store", "finish an interrupted `martletctl leave`")
            startsK3s = host.k3s.hasSQLite
        } else if case .joining = host.unfinished, host.store?.own?.isLearner != false {
            plan.tell("store", "give up the join. The next one removes this host from `martletctl member list`")
            plan.steps = host.isK3sAttached ? host.disabling([.k3s]) + [.setAsideK3s] : []
        } else if let store = host.store, !store.others.isEmpty {
            try plan.leaveOthers(store, on: host)
        } else {
            let exports = host.isK3sAttached && host.unfinished != .importing
            try plan.giveDataBack(exports: exports, on: host)
            startsK3s = exports || host.k3s.hasSQLite
        }
        startsK3s = startsK3s && host.installed.contains(.k3s)
        let keepsToken =
            host.k3s.token == nil && (host.k3s.hasSQLite || plan.steps.contains(.exportSQLite))
        plan.steps += [.mark(.left)] + host.removing(HostFile.k3sConnections + [.k3sVolatile, .k3sOneServer])
        plan.steps += host.removing(keepsToken ? [] : [.k3sToken])
        plan.steps += host.disabling([.doctorTimer, .volatileStore, .martlet]) + [.setAsideStore]
        plan.steps += host.removing([.dropIn, .settings, .inheritance, .record])
        if startsK3s {
            plan.steps += [.enable(.k3s), .start(.k3s), .checkK3s, .report(Line("k3s", "runs on SQLite"))]
        } else if host.installed.contains(.k3s) {
            let advice = "stopped and disabled. On another server: k3s kubectl delete node \(host.hostName)"
            plan.steps.append(.report(Line("k3s", advice)))
        }
        plan.steps += [.report(Line("store", "stopped and disabled. The backups and their key stay")), .mark(nil)]
        return plan
    }

    private mutating func leaveOthers(_ store: StoreFindings, on host: HostFindings) throws(Refusal) {
        let voters = store.others.filter { !$0.isLearner }
        let up = voters.filter { host.answering.contains($0.peerURL) }
        guard store.hasQuorum, up.count > voters.count / 2 else {
            let silent = store.others.filter { !up.contains($0) }.map(\.title).joined(separator: ", ")
            throw Refusal(
                "the other members would have no majority\(silent.isEmpty ? "" : ", because \(silent) cannot vote"). "
                    + "Start them. Take out one that is lost with `martletctl member remove ID`, or in a cluster of "
                    + "two with `martletctl invite --replace NAME`")
        }
        tell("store", "leave \(store.others.map(\.title).joined(separator: ", ")), and set this host's data aside")
        if voters.count == 2 { tell("", "Two members stop when either fails. Add another, or let one more leave.") }
        let hasServer = host.installed.contains(.k3s) && !host.isK3sOnSQLite
        if hasServer { tell("k3s", "stop and disable it. Its pods keep running until a reboot") }
        question = "Go on?"
        steps = [.mark(.changing)] + (hasServer ? host.disabling([.k3s]) : [])
        let endpoints = up.compactMap { MemberURL.host(of: $0.peerURL) }.map { MemberURL.make($0, port: 2379) }
        if let own = store.own { steps.append(.removeMember(own.id, through: endpoints)) }
        // With its folder, this k3s would start a second cluster from the SQLite of long ago.
        if !host.isK3sOnSQLite { steps.append(.setAsideK3s) }
    }

    private mutating func giveDataBack(exports: Bool, on host: HostFindings) throws(Refusal) {
        question = host.running.contains(.k3s) && exports ? "Stop k3s and go on?" : "Go on?"
        tell("store", "stop it, and set its data aside")
        guard exports else { return }
        guard host.store != nil else {
            throw Refusal(
                "\(HostPath.data) has no data to give to k3s. Mount its disk, or run `martletctl restore` first")
        }
        try host.checkSQLiteLibrary()
        tell("k3s", "stop it, and give it all data in SQLite. Pods keep running")
        // A store's file is complete only after its member has started and stopped in order.
        steps = [.mark(.changing)] + host.stopping([.k3s]) + (host.store?.contents == nil ? [.startMember(nil)] : [])
        steps += [.stop(.volatileStore), .stop(.martlet), .exportSQLite]
        steps += host.removing(HostFile.k3sConnections)
    }
}
