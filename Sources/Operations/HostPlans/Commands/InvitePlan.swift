/// The plan of `invite`.
extension HostPlan {
    /// - Parameters:
    ///   - replaced: The name of the member whose successor is invited. Without a majority, the names of all other
    ///     members, with commas between them.
    ///   - seconds: The time for which the code is valid.
    ///   - electionTimers: See `SetupRequest`.
    package static func invite(
        replacing replaced: String?, address: String?, seconds: Int64, electionTimers: String? = nil,
        isStoreOnly: Bool = false, on host: HostFacts
    ) throws(PlanRefusal) -> HostPlan {
        let state = host.state
        guard !host.isStoreOnly else {
            throw PlanRefusal("this host is a store-only member: run this command on a server")
        }
        if state.isSetUp, state.holder == .lostStore, state.progress == .idle {
            throw PlanRefusal("\(HostPath.data) has lost its data: run this command on another member")
        }
        guard state.isSetUp, state.progress.leavesDataAlone, let store = host.store else {
            let command = state.progress.unfinishedWork?.command ?? "martletctl setup"
            throw PlanRefusal("this host is not set up, or its setup did not finish: run `\(command)` first")
        }
        try host.checkNoCopy()

        var lost: [StoreFacts.Member] = []
        for name in replaced.map({ $0.split(separator: ",", omittingEmptySubsequences: false) }) ?? [] {
            if let old = try predecessor(String(name), in: store, on: host) { lost.append(old) }
        }
        if isStoreOnly || store.hasQuorum && lost.count == 1 && lost[0].isStoreOnly {
            guard lost.allSatisfy(\.isStoreOnly), address == nil, electionTimers == nil else {
                throw PlanRefusal(
                    "a store-only member replaces no server, and needs no --address or --election-timers here")
            }
            return try inviteStoreOnly(to: store, seconds: seconds, on: host)
        }

        var after = host
        var forcing: [Step] = []
        if !store.hasQuorum, !store.others.isEmpty {
            if let old = lost.first(where: { host.responding.contains($0.peerURL) }) {
                throw PlanRefusal(
                    "the cluster has no majority, although \(old.title) responds: `martletctl doctor` shows the cause"
                )
            }
            guard store.others.allSatisfy(lost.contains) else {
                throw PlanRefusal(
                    "the cluster has no majority. Start its members; `martletctl doctor` shows why they are down. If "
                        + "all others are permanently lost, give --replace "
                        + "\(store.others.map(\.title).joined(separator: ","))"
                )
            }
            forcing = [.mark(.changing), .startMember(.forceNewCluster)]
            after.store?.others = []
            after.store?.hasQuorum = true
            after.store?.contents = StoreFacts.Contents()
            after.store?.contents?.hasK3sData = true
        } else if lost.count > 1 {
            throw PlanRefusal("the cluster has its majority: replace one member at a time")
        }

        var request = SetupRequest()
        request.isGrowing = true
        request.address = address
        request.electionTimers = electionTimers
        var plan = try setupWithoutSaving(request, on: after)
        // A host that is ready for others needs no check of its k3s.
        if !plan.steps.contains(where: { $0 == .mark(.changing) }) { plan.steps = [] }

        if !forcing.isEmpty {
            let names = store.others.map(\.title).joined(separator: " and ")
            plan.tell("store", "has no majority, and gets no response from \(names): continue as the only member")
            plan.tell("", "Switch \(names) off permanently. Writes that this member has not received are lost.")
            if store.others.count(where: { !$0.isLearner }) > 1 {
                plan.tell(
                    "warning",
                    "if only this host is cut off, \(names) still accept writes, and all those writes are lost")
            }
            plan.question = "Continue?"
        } else if let old = lost.first, host.responding.contains(old.peerURL) {
            plan.tell("store", "\(old.title) responds. It is removed, and stops, when its replacement has joined")
            plan.question = "Replace \(old.title) anyway?"
        }

        if forcing.isEmpty, lost.isEmpty, store.otherServers.count == 1,
            let third = store.others.first(where: \.isStoreOnly)
        {
            plan.tell(
                "store", "three servers need no store-only member. Afterwards: martletctl member remove \(third.title)")
        }

        let invitation = Step.invite(replacing: forcing.isEmpty ? lost.first?.id : nil, seconds: seconds)
        plan.steps = forcing + plan.steps.filter { $0 != .mark(nil) } + [invitation]
        if state.progress != .idle || plan.steps.count > 1 { plan.steps.append(.mark(nil)) }
        plan.save(request.completed(by: SetupRequest(savedOn: host)), on: host)
        return plan
    }

    /// Returns the member with this name or ID, or nil if an interrupted `invite` has removed it already.
    private static func predecessor(
        _ name: String, in store: StoreFacts, on host: HostFacts
    ) throws(PlanRefusal) -> StoreFacts.Member? {
        if let old = store.others.first(where: { $0.title == name || $0.id == UInt64(name, radix: 16) }) { return old }
        if store.own?.name == name { throw PlanRefusal("\(name) is this host: run the command on a member that stays") }

        // After a power cut, the store's file may not have the name of a new member yet.
        if !store.hasQuorum, store.others.count == 1, store.others[0].name.isEmpty { return store.others[0] }
        if store.others.isEmpty, host.state.progress == .changing { return nil }

        let others = store.others.isEmpty ? "none" : store.others.map(\.title).joined(separator: ", ")
        throw PlanRefusal("no member is named \(name); the others are: \(others). To add a host, leave out --replace")
    }
}
