extension HostPlan {
    /// The plan of `setup`. On a host that has all that is asked for, it only checks.
    package static func setup(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) -> HostPlan {
        var plan = try setupWithoutSaving(request, on: host)
        plan.steps += try awaitingMoved(request, on: host)
        plan.save(request.completed(by: SetupRequest(savedOn: host)), on: host)
        return plan
    }

    /// Returns the plan of `setup` without the steps that save its flags.
    private static func setupWithoutSaving(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) -> HostPlan
    {
        try host.checkNoCopy()
        if let plan = try move(request, on: host) { return plan }
        if host.state.role == .storeOnly { return try setupStoreOnly(request, on: host) }
        var planner = SetupPlanner(try HostGoal(request, on: host))
        return planner.makePlan()
    }
}

/// Plans the steps that take a host from its situation to its goal.
///
/// Each situation has one function that lists all its changes in order, from the parts at the end of this file. Those
/// of the imports are in `Datastores`.
struct SetupPlanner {
    /// What becomes of k3s' directory `server`.
    enum K3sDirectory {
        case kept
        /// k3s takes its keys from the store again.
        case keysMovedAside
        /// The directory belongs to another cluster.
        case moveAside
    }

    var goal: HostGoal
    let host: HostFacts
    var plan = HostPlan()
    /// The data that k3s gets; nil if it cannot be read before the member runs.
    var cluster: ClusterFacts?
    private(set) var k3sDirectory = K3sDirectory.kept
    private(set) var restartsMember = true
    private(set) var restartsK3s = true

    init(_ goal: HostGoal) {
        self.goal = goal
        host = goal.host
    }

    mutating func makePlan() -> HostPlan {
        let changes = planChanges()
        let hasChanges = !changes.isEmpty

        plan.steps = probes + changes + verification(hasChanges: hasChanges)
        plan.steps += backupChecks(hasChanges: hasChanges) + adviceSteps
        return plan
    }

    /// Returns the part of `invite` that prepares this host for other members. It has no steps if the host is prepared
    /// already. Otherwise it leaves its marker in place.
    mutating func makePreparation() -> HostPlan {
        let changes = planChanges()
        guard !changes.isEmpty else { return plan }

        plan.steps = probes + changes + verification(hasChanges: true) + removingLeftovers + adviceSteps
        return plan
    }

    /// Returns the steps that change the host, and describes them in the plan.
    private mutating func planChanges() -> [Step] {
        let changes: [Step] =
            switch goal.situation {
            case .empty: beginEmpty()
            case .onSQLite: importSQLite()
            case .onEtcd: importEtcd()
            case .settled: changeWhatDiffers()
            case .interrupted: restartAll()
            case .reinstalled: replaceClusterOfK3s()
            case .joined, .restored: takeInheritance()
            }

        if !changes.isEmpty { describeChanges() }
        return changes
    }

    // MARK: The situations

    private mutating func beginEmpty() -> [Step] {
        if host.k3s.token != nil || host.k3s.hasSQLite { k3sDirectory = .moveAside }
        if k3sDirectory == .moveAside || host.k3s.hasRun {
            plan.tell("k3s", "create an empty cluster. All its pods will stop")
        }

        var steps: [Step] = [.mark(.emptying)] + stoppingK3s + goal.recoverySteps
        steps += clearingStore() + [succession]
        steps += connectingK3s + [.mark(.bootstrapping)]
        steps += configuringMember + host.enabling(.martlet) + [.startMember(.clusterInit)]
        return steps + startingServices(enabling: host.enabling(.volatileStore)) + startingK3s
    }

    private mutating func changeWhatDiffers() -> [Step] {
        keepStore()
        restartsMember = memberNeedsStart
        restartsK3s = k3sDirectory != .kept || !(goal.k3sConnection + goal.k3sAdditions).isEmpty
        return changingSettings(under: markOfChange)
    }

    private mutating func restartAll() -> [Step] {
        keepStore()
        // These two markers say that the store is new, which stays true until the command has finished.
        return switch goal.state.progress {
        case .bootstrapping: changingSettings(under: .bootstrapping)
        case .importedEtcd: changingSettings(under: .importingEtcd(isShared: goal.state.awaitsServers))
        default: changingSettings(under: markOfChange)
        }
    }

    private mutating func replaceClusterOfK3s() -> [Step] {
        keepStore()
        restartsMember = memberNeedsStart || goal.state.progress != .idle
        return changingSettings(under: markOfChange)
    }

    private mutating func takeInheritance() -> [Step] {
        keepStore()
        if k3sDirectory == .kept, host.k3s.token != nil { k3sDirectory = .keysMovedAside }
        restartsMember = memberNeedsStart

        guard case .joined(let invitation) = goal.state.progress else { return changingSettings(under: .restored) }
        return changingSettings(under: .joined(invitation: invitation))
    }

    /// k3s gets the store's data. Its directory is moved aside if it belongs to another cluster.
    private mutating func keepStore() {
        cluster = host.store?.cluster
        let token = goal.recovery.k3sToken
        if host.hasK3sOwnData {
            plan.tell("k3s", "move \(host.titleOfK3sData) aside. Pods that are not in the store's data will stop")
            k3sDirectory = .moveAside
        } else if let own = host.k3s.token, !token.isEmpty, own != token {
            plan.tell("k3s", "move its token and its keys aside, and give it the ones that belong to the store's data")
            k3sDirectory = .moveAside
        }
    }

    /// The changes on a host that keeps its store. Empty if it has all that it needs.
    private func changingSettings(under mark: Unfinished) -> [Step] {
        var steps: [Step] = stoppingK3s + goal.recoverySteps + connectingK3s
        steps += configuringMember + host.enabling(.martlet) + (restartsMember ? [startOfKeptMember] : [])
        steps += goal.takesEtcd ? Self.notingImportOfEtcd : []
        if goal.situation == .restored, let inherited = host.recoveryFile(.inheritance) {
            steps += inherited.droppedKeys.map { .delete(key: $0) }
        }
        steps += startingServices(enabling: host.enabling(.volatileStore)) + startingK3s
        return steps.isEmpty ? [] : [.mark(mark)] + steps
    }

    /// After `--no-afresh`, a plain `setup` must finish the work without asking for the choice again.
    private var markOfChange: Unfinished {
        let isDetached = !host.isK3sAttached || host.hasK3sOwnData
        if goal.request.startsAfresh == false, isDetached { return .adopting }
        return goal.state.progress == .adopting ? .adopting : goal.state.markOfChange
    }

    private var memberNeedsStart: Bool {
        !goal.member.steps.isEmpty || host.store?.contents == nil || host.store?.isEnrolled != true
    }

    /// True if k3s should run afterwards. `restore`, `leave` and `join` disable k3s or tell the user to, so it is
    /// started after them. In all other cases, a k3s that is off is meant to stay off.
    var runsK3s: Bool {
        if host.isK3sWanted { return true }
        guard host.installed.contains(.k3s) else { return false }
        if goal.situation.isInherited { return true }
        return goal.state.progress.isJoining || goal.state.progress == .leaving(to: nil)
    }

    var isFromEtcd: Bool { goal.takesEtcd || cluster?.etcdOrigin != nil }

    // MARK: The parts

    /// The steps that can fail for reasons outside this host come first.
    private var probes: [Step] {
        var steps: [Step] = []
        let settings = goal.member.effective
        let isInherited = goal.situation.isInherited

        if goal.isNewLocation || isInherited, !settings.hasBucket {
            // A problem with future backups must not keep a restored cluster down.
            steps.append(.prepareDirectory(goal.location, mayFail: isInherited))
        }
        if goal.isNewLocation, settings.hasBucket, goal.newAttachments.isEmpty, !isInherited {
            steps.append(.checkBucket(settings.shared, mayFail: false))
        }
        return steps + goal.testMessage
    }

    /// The steps that stop k3s. They enable it first, so that a rerun knows that k3s should be running.
    var stoppingK3s: [Step] { restartsK3s && host.running.contains(.k3s) ? host.enabling(.k3s) + [.stop(.k3s)] : [] }

    mutating func clearingStore() -> [Step] {
        if host.store != nil { plan.tell("store", "move \(host.titleOfStore) aside") }
        return host.stopping([.volatileStore, .martlet]) + [.moveAsideStore] + goal.member.placeNewStore(in: &plan)
    }

    /// The step that tells the new store which backup histories it replaces. If the old store is lost, only the backup
    /// location can list them.
    var succession: Step {
        let isLost = goal.request.startsAfresh == true && host.store == nil
        return .giveUpHistories(alsoAt: isLost ? goal.member.effective.shared : nil)
    }

    /// The steps that connect k3s to the store. They record the token before k3s' directory is moved aside, and before
    /// k3s can start on the store.
    var connectingK3s: [Step] {
        var steps: [Step] = goal.recordSteps
        switch k3sDirectory {
        case .kept: break
        case .keysMovedAside: steps.append(.moveAsideK3sKeys(keeping: host.k3s.usersFiles))
        case .moveAside: steps.append(.moveAsideK3s(keeping: host.k3s.usersFiles))
        }
        steps += goal.transfer?.steps ?? []
        return steps + goal.tokenSteps(keepingDirectory: k3sDirectory != .moveAside) + goal.k3sConnection
    }

    var configuringMember: [Step] {
        var steps: [Step] = goal.newAttachments.sorted { $0.key < $1.key }.map { .writeAttachment(path: $0, text: $1) }
        steps += host.disabling([.backupTimer] + (goal.keepsLeasesInMemory ? [] : [.volatileStore]))
        return steps + goal.member.steps
    }

    private var startOfKeptMember: Step {
        guard let store = host.store, store.isEnrolled else { return .startMember(.clusterInit) }
        let hasMoved = goal.member.peerURL != host.settings[Settings.peerURL]
        return hasMoved && !store.others.isEmpty ? .startMemberAtNewAddress : .startMember(nil)
    }

    /// Returns the steps that need the running member: they start the volatile store, publish the backups' public key,
    /// and start the doctor's timer.
    ///
    /// - Parameter enabling: The steps that make the store for the Leases start at boot.
    func startingServices(enabling: [Step]) -> [Step] {
        var steps: [Step] = []
        let mayHaveVolatileMark = host.store?.contents?.hasVolatileMark ?? goal.situation.keepsStore
        if goal.keepsLeasesInMemory {
            steps += enabling
            if restartsK3s || !host.running.contains(.volatileStore) { steps.append(.startVolatileStore) }
        } else if goal.takesEtcd || mayHaveVolatileMark {
            steps.append(.delete(key: HostKey.volatileMark))
        }

        if goal.makesKeyOfCluster { steps.append(.put(key: HostKey.recipient, value: host.freshKey.recipient)) }
        return steps + host.startingDoctor
    }

    var startingK3s: [Step] {
        var steps: [Step] = goal.k3sAdditions
        // Before k3s is installed, its directory may yet become a symlink. `record-server` blocks SQLite then.
        if goal.servesK3s, host.installed.contains(.k3s) { steps += blockingSQLite + blockingEtcd }
        return steps + (runsK3s && restartsK3s ? host.enabling(.k3s) + [.start(.k3s)] : [])
    }
}
