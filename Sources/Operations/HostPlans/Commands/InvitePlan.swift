import MartletPrimitives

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
        let store = try storeOfInviter(on: host)

        var predecessors: [StoreFacts.Member] = []
        for name in replaced.map({ $0.split(separator: ",", omittingEmptySubsequences: false) }) ?? [] {
            if let old = try predecessor(String(name), in: store, on: host) { predecessors.append(old) }
        }

        let replacesStoreOnly = store.hasQuorum && predecessors.count == 1 && predecessors[0].isStoreOnly
        if isStoreOnly || replacesStoreOnly {
            guard predecessors.allSatisfy(\.isStoreOnly), address == nil, electionTimers == nil else {
                throw PlanRefusal(
                    "a store-only member replaces no server, and needs no --address or --election-timers here")
            }
            return try inviteStoreOnly(to: store, seconds: seconds, on: host)
        }

        // Without a majority, this member first becomes a cluster of one. The rest is planned for that cluster.
        let forcesNewCluster = !store.hasQuorum && !store.others.isEmpty
        var expected = host
        if forcesNewCluster {
            try checkAllOthersAreLost(predecessors, in: store, on: host)
            expected.store?.others = []
            expected.store?.hasQuorum = true
            expected.store?.contents = StoreFacts.Contents()
            expected.store?.contents?.hasK3sData = true
        } else if predecessors.count > 1 {
            throw PlanRefusal("the cluster has its majority: replace one member at a time")
        }

        // A replacement does not make the cluster larger, and may be urgent.
        if replaced == nil { try checkGrowth(of: store, on: host) }

        // `setup` prepares this host for other members. If it would change nothing, its checks are skipped too.
        var request = SetupRequest()
        request.isGrowing = true
        request.address = address
        request.electionTimers = electionTimers
        let goal = try HostGoal(request, on: expected)
        var planner = SetupPlanner(goal)
        var plan = planner.makePreparation()
        let preparation = plan.steps

        if forcesNewCluster {
            plan.describeForcedCluster(without: store.others)
            plan.steps = [.mark(host.state.markOfChange), .startMember(.forceNewCluster)] + preparation
            plan.steps.append(.invite(replacing: nil, seconds: seconds))
        } else {
            plan.describeNewServer(replacing: predecessors.first, in: store, on: host)
            plan.steps = preparation + [.invite(replacing: predecessors.first?.id, seconds: seconds)]
        }

        // The marker stays until the join code exists. This command runs no trial restore, so that an outage of the
        // backup location cannot keep the cluster from growing. A saved location is that of an interrupted `setup`.
        let hasMarker = host.state.progress != .idle || forcesNewCluster || !preparation.isEmpty
        if host.state.hasUntriedBackups || goal.request.backupLocation != nil {
            plan.tell("backups", "have not passed a trial restore. Afterwards, run: martletctl setup")
            plan.steps.append(.mark(.trying))
        } else if hasMarker {
            plan.steps.append(.mark(nil))
        }

        plan.save(goal.request, on: host)
        return plan
    }

    /// Returns the host's store. Throws unless the host is a server that can invite others.
    private static func storeOfInviter(on host: HostFacts) throws(PlanRefusal) -> StoreFacts {
        guard host.state.role == .server else {
            throw PlanRefusal("this host is a store-only member: run this command on a server")
        }

        let state = host.state
        if state.isSetUp, state.holder == .lostStore, state.progress == .idle {
            throw PlanRefusal("\(HostPath.data) has lost its data: run this command on another member")
        }
        guard state.isSetUp, state.progress.leavesDataAlone, let store = host.store else {
            let command = state.progress.unfinishedWork?.command ?? "martletctl setup"
            throw PlanRefusal("this host is not set up, or its setup did not finish: run `\(command)` first")
        }

        try host.checkNoCopy()
        return store
    }

    /// Throws if the cluster cannot take a further server.
    private static func checkGrowth(of store: StoreFacts, on host: HostFacts) throws(PlanRefusal) {
        let names = store.otherServers.map(\.name)
        try host.checkElectionsAreOn(beside: store.contents?.servers.filter { names.contains($0.name) } ?? [])

        guard let third = store.storeOnlyMember, votersBlockingGrowth(of: store, on: host).contains(third) else {
            return
        }
        throw PlanRefusal(
            "the store-only member does not respond, and no server can join while its vote is missing. Start it, or "
                + "remove it first, because three servers do not need it: martletctl member remove "
                + shellWord(third.title)
        )
    }

    /// Returns the voters that do not respond, if the cluster needs them to accept a further member. The running voters
    /// must be a majority of the enlarged cluster.
    private static func votersBlockingGrowth(of store: StoreFacts, on host: HostFacts) -> [StoreFacts.Member] {
        let others = store.others.filter { !$0.isLearner }
        let silent = others.filter { !host.responding.contains($0.peerURL) }

        let runningCount = 1 + others.count - silent.count
        let enlargedCount = others.count + 2
        return runningCount > enlargedCount / 2 ? [] : silent
    }

    /// Throws unless the user has declared every other member lost, and none of them responds.
    private static func checkAllOthersAreLost(
        _ lost: [StoreFacts.Member], in store: StoreFacts, on host: HostFacts
    ) throws(PlanRefusal) {
        if let old = lost.first(where: { host.responding.contains($0.peerURL) }) {
            throw PlanRefusal(
                "the cluster has no majority, although \(old.title) responds: `martletctl doctor` shows the cause")
        }
        guard store.others.allSatisfy(lost.contains) else {
            throw PlanRefusal(
                "the cluster has no majority. Start its members; `martletctl doctor` shows why they are down. If "
                    + "all others are permanently lost, give --replace "
                    + "\(store.others.map(\.title).joined(separator: ","))")
        }
    }

    private mutating func describeForcedCluster(without others: [StoreFacts.Member]) {
        let names = others.map(\.title).joined(separator: " and ")
        tell("store", "has no majority, and gets no response from \(names): continue as the only member")
        tell("", "Switch \(names) off permanently. Writes that this member has not received are lost.")

        let othersMayHaveMajority = others.count(where: { !$0.isLearner }) > 1
        if othersMayHaveMajority {
            tell("warning", "if only this host is cut off, \(names) still accept writes, and all those writes are lost")
        }
        question = "Continue?"
    }

    private mutating func describeNewServer(
        replacing old: StoreFacts.Member?, in store: StoreFacts, on host: HostFacts
    ) {
        if let old, host.responding.contains(old.peerURL) {
            tell("store", "\(old.title) responds. It is removed, and stops, when its replacement has joined")
            question = "Replace \(old.title) anyway?"
        }

        if old == nil, let silent = Self.votersBlockingGrowth(of: store, on: host).first {
            tell(
                "warning",
                "\(silent.title) does not respond, and the join waits for it. If it is lost, run instead: martletctl "
                    + "invite --replace \(silent.title)")
        }

        let addsThirdServer = old == nil && store.otherServers.count == 1
        if addsThirdServer, let third = store.storeOnlyMember {
            tell(
                "store",
                "three servers need no store-only member. Afterwards: martletctl member remove "
                    + shellWord(third.title)
            )
        }
    }

    /// Returns the member with this name or ID, or nil if an interrupted `invite` has removed it already.
    private static func predecessor(
        _ name: String, in store: StoreFacts, on host: HostFacts
    ) throws(PlanRefusal) -> StoreFacts.Member? {
        if let old = store.others.matching(name).first { return old }
        if store.own?.name == name { throw PlanRefusal("\(name) is this host: run the command on a member that stays") }

        // After a power cut, the store's file may not have the name of a new member yet.
        if !store.hasQuorum, store.others.count == 1, store.others[0].name.isEmpty { return store.others[0] }
        if store.others.isEmpty, host.state.progress == .changing { return nil }

        let others = store.others.isEmpty ? "none" : store.others.map(\.title).joined(separator: ", ")
        throw PlanRefusal("no member is named \(name); the others are: \(others). To add a host, leave out --replace")
    }
}
