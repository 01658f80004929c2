import MartletPrimitives

/// The plans for a store-only member, the third vote of two servers. Its host has no k3s of the cluster, no backups and
/// none of their secrets.
extension HostPlan {
    /// What the user must know before the data goes to another machine.
    private static let warningsOfStoreOnly: [Line] = [
        Line(
            "warning", "whoever can read its data directory or volume has all Secrets, and can administer the cluster"),
        Line("disk", "it writes every few seconds, so the disks of its machine will not spin down"),
    ]

    // MARK: On a server

    /// A cluster has at most one store-only member, so the new one replaces the present one.
    static func inviteStoreOnly(to store: StoreFacts, seconds: Int64, on host: HostFacts) throws(PlanRefusal)
        -> HostPlan
    {
        let servers: [StoreFacts.Member] = store.otherServers.filter { !$0.isLearner }
        guard !servers.isEmpty else {
            throw PlanRefusal(
                "a store-only member needs two servers. With only one, the cluster would stop if either machine "
                    + "failed. Add the second server first: martletctl invite")
        }
        guard !servers.count.isMultiple(of: 2) else {
            throw PlanRefusal(
                "\(servers.count + 1) servers need no further vote: it would not let the cluster survive more failures")
        }

        for server in servers {
            guard let release = server.release, store.hasQuorum else {
                throw PlanRefusal("\(server.title) does not respond. Start it: all servers must run for this command")
            }
            let version: [Int] = release.split(separator: ".").map { Int($0) ?? 0 }
            guard !version.lexicographicallyPrecedes([0, 7]) else {
                throw PlanRefusal(
                    "\(server.title) runs Martlet \(release), and a store-only member needs 0.7.0: upgrade it")
            }
        }

        var plan = HostPlan()
        plan.tell("store", "add a member that votes and keeps all data, but runs no k3s and writes no backups")
        let old: StoreFacts.Member? = store.storeOnlyMember
        if let old { plan.tell("store", "it replaces \(old.title), which stays a member until the join code is used") }
        plan.summary += warningsOfStoreOnly
        plan.steps = [.inviteStoreOnly(replacing: old?.id, seconds: seconds)]
        return plan
    }

    /// The plan of `leave` if fewer than two servers stay beside a store-only member; nil otherwise. That member is
    /// removed first, so an interruption leaves a cluster of servers.
    static func leaveAfterStoreOnly(to choice: K3sDatastore?, on host: HostFacts) throws(PlanRefusal) -> HostPlan? {
        guard let store = host.store, !store.isCopy, store.own?.isLearner == false, store.hasQuorum,
            let third = store.storeOnlyMember, store.otherServers.count(where: { !$0.isLearner }) < 2
        else { return nil }

        var after: HostFacts = host
        after.store?.others = store.otherServers
        var plan: HostPlan = try leave(to: choice, on: after)

        let endpoints: [String] = ([store.own].compactMap { $0 } + store.otherServers).compactMap {
            MemberURL.client(ofPeer: $0.peerURL)
        }
        plan.summary.insert(Line("store", "first remove \(third.title): a store-only member needs two servers"), at: 0)
        let command: String =
            third.isContainer ? "docker rm --force martlet && docker volume rm martlet" : "martletctl leave"
        plan.steps.insert(.removeStoreOnly(third.id, through: endpoints), at: 0)
        plan.steps.append(
            .report(Line("next", "\(third.title) still has a copy of the data. On its machine: \(command)")))
        return plan
    }

    // MARK: On its own host

    static func joinStoreOnly(_ invitation: Invitation, _ request: SetupRequest, on host: HostFacts)
        throws(PlanRefusal) -> HostPlan
    {
        let state: HostState = host.state
        if state.progress.leavesDataAlone, host.record?.invitation == invitation.id {
            return try setup(request, on: host)
        }

        let isServer = host.isK3sAttached || (state.isSetUp && state.role == .server)
        guard !isServer else {
            throw PlanRefusal(
                "this host is set up as a server, and a store-only member needs a machine of its own. Use another "
                    + "machine, or run `martletctl leave` here first")
        }
        try host.checkHandMadeSettings(as: .storeOnly)
        try host.checkStoreDisk()

        let request: SetupRequest = PendingJoin(on: host).map { request.completed(by: $0.request) } ?? request
        var member = try MemberSettings(request, isShared: true, role: .storeOnly, on: host)
        member.forgetBackups()

        var plan = HostPlan()
        let identity: String = "as \(member.name) at \(member.address ?? "")"
        plan.tell("store", "join \(invitation.names.joined(separator: ", ")) \(identity), as a store-only member")
        plan.summary += warningsOfStoreOnly

        let isResumed: Bool = state.progress == .joining(invitation: invitation.id)
        if !isResumed {
            // The member that this code replaces may still run here.
            var successor: HostFacts = host
            if state.role == .storeOnly { successor.store = nil }
            try check(invitation, for: member, on: successor)
            plan.steps.append(.tryJoin(token: invitation.token, name: member.name, peerURL: member.peerURL))
        }

        plan.steps += host.writing(.invitation, PendingJoin(code: invitation.code, request).text)
        if !isResumed {
            if host.store != nil {
                plan.tell("store", "move \(host.titleOfStore) aside")
                plan.question = "Continue?"
            }
            plan.steps += [.mark(.joining(invitation: ""))] + host.disabling([.martlet]) + [.moveAsideStore]
            plan.steps.append(.mark(.joining(invitation: invitation.id)))
        }

        var record: HostRecord = host.recordOfStoreOnly(request)
        record.invitation = invitation.id
        plan.steps += host.writing(.record, record.text) + member.steps
        plan.steps += [.enable(.martlet), .startMember(.join(token: invitation.token)), .awaitVote]
        plan.steps += host.startingDoctor + outcomeOfStoreOnly + [.mark(nil), .remove(.invitation)]
        plan.save(SetupRequest(), on: host)
        return plan
    }

    static func setupStoreOnly(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) -> HostPlan {
        let state: HostState = host.state
        guard state.progress.leavesDataAlone else {
            guard state.progress.isJoining else { throw HostFacts.refusalOfInterruptedLeave }
            throw PlanRefusal("a join was interrupted: repeat `martletctl join`, with a new join code if necessary")
        }
        guard request.backupLocation == nil, request.key == nil, request.electionTimers == nil,
            request.startsAfresh == nil, request.leases == nil, request.k3sToken == nil
        else {
            throw PlanRefusal(
                "this host is a store-only member, without backups or k3s. Run this command on the servers. To make "
                    + "this host a server, run `martletctl leave` first")
        }
        guard let store = host.store, store.isEnrolled, store.own != nil || !store.hasQuorum else {
            throw PlanRefusal(
                "this store-only member was removed, or has lost its data. Run `martletctl invite --store-only` on a "
                    + "server, and its join command here")
        }

        try host.checkHandMadeSettings()
        try host.checkStoreDisk()
        try HostGoal.checkURLs(of: request)

        let completed: SetupRequest = request.completed(by: SetupRequest(savedOn: host))
        let member = try MemberSettings(completed, isShared: true, role: .storeOnly, on: host)

        var plan = HostPlan()
        var changes: [Step] = host.writing(.record, host.recordOfStoreOnly(completed).text) + member.steps
        changes += host.enabling(.martlet)
        let needsStart = !member.steps.isEmpty || store.contents == nil || state.progress == .changing
        if needsStart {
            plan.tell("store", "start it as \(member.name) at \(member.address ?? ""), as a store-only member")
            changes.append(
                member.peerURL == host.settings[Settings.peerURL] ? .startMember(nil) : .startMemberAtNewAddress)
        }
        changes += host.startingDoctor + host.removing([.invitation])

        plan.steps = request.testMessage + (changes.isEmpty ? [] : [.mark(.changing)] + changes)
        plan.steps += outcomeOfStoreOnly + [.mark(nil)]
        return plan
    }

    private static let outcomeOfStoreOnly: [Step] = [
        .checkClosed, .report(Line("store", "store-only; closed to other users; starts at boot")),
    ]

    static func leaveAsStoreOnly(on host: HostFacts) throws(PlanRefusal) -> HostPlan {
        try host.checkHandMadeSettings()
        var plan = HostPlan()
        let servers: [StoreFacts.Member] = host.store?.others.filter { !$0.isLearner } ?? []
        let responding: [StoreFacts.Member] = servers.filter { host.responding.contains($0.peerURL) }

        if host.state.progress != .left, let store = host.store, let own = store.own, !store.isCopy {
            plan.question = "Continue?"
            if store.hasQuorum {
                guard responding.count > servers.count / 2 else {
                    let silent = servers.filter { !responding.contains($0) }.map(\.title).joined(separator: ", ")
                    throw PlanRefusal("the servers would have no majority without this member. First start \(silent)")
                }

                plan.tell(
                    "store", "leave \(servers.map(\.title).joined(separator: ", ")), and move this host's data aside")
                if servers.count == 2 { plan.tell("", "Two servers without a third vote stop when either fails.") }
                let endpoints: [String] = responding.compactMap { MemberURL.client(ofPeer: $0.peerURL) }
                plan.steps = [.mark(.leaving), .removeMember(own.id, through: endpoints)]
            } else {
                plan.tell("store", "no cluster responds to this member. Move its data aside")
                plan.tell(
                    "",
                    "If a cluster still lists it, run this on a server: martletctl member remove "
                        + shellWord(own.title)
                )
            }
        }

        plan.steps += [.mark(.left)] + host.disabling([.doctorTimer, .martlet]) + [.moveAsideStore]
        plan.steps += host.removing([.dropIn, .settings, .invitation, .record])
        plan.steps += [.report(Line("store", "stopped and disabled")), .mark(nil)]
        plan.save(SetupRequest(), on: host)
        return plan
    }
}

extension HostFacts {
    /// Throws on a store-only host. `restore` calls this before it looks for backups, because such a host has none.
    package func checkNotStoreOnly() throws(PlanRefusal) {
        guard state.role == .storeOnly else { return }
        throw PlanRefusal("this host is a store-only member. Restore on a server, or run `martletctl leave` here first")
    }

    fileprivate func recordOfStoreOnly(_ request: SetupRequest) -> HostRecord {
        var new: HostRecord = record ?? HostRecord()
        new.isStoreOnly = true
        new.notifyURL = request.notifyURL ?? new.notifyURL
        new.heartbeatURL = request.heartbeatURL ?? new.heartbeatURL
        return new
    }
}

extension StoreFacts.Member {
    /// The command that keeps this member from running, on its machine.
    var commandToStop: String {
        isContainer ? "docker stop martlet" : "systemctl disable --now \(isStoreOnly ? "" : "k3s ")martlet"
    }
}
