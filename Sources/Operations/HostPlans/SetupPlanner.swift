extension HostPlan {
    /// The plan of `setup`. On a host that has all that is asked for, it only checks.
    package static func setup(_ request: SetupRequest, on host: HostFindings) throws(Refusal) -> HostPlan {
        try host.checkNoCopy()
        if let plan = try move(request, on: host) { return plan }
        var planner = SetupPlanner(try HostGoal(request, on: host))
        return planner.makePlan()
    }
}

/// Leads a host from its situation to its goal.
struct SetupPlanner {
    static let leaseAdvice =
        "The Leases move to disk, and their revision falls. Afterwards restart the pods that watch Leases, or reboot "
        + "every node: such pods hang without an error."

    /// What the plans of the situations differ in.
    private struct Course {
        /// Says what the data are while the plan runs.
        let mark: Unfinished
        /// The steps that replace the store's data.
        var newStore: [Step] = []
        /// What becomes of k3s' folder.
        var k3sFolder: Step?
        var restartsMember = true
        var restartsK3s = true
        /// The data that k3s gets; nil if they cannot be read before the member runs.
        var cluster: ClusterFindings?
    }

    private var goal: HostGoal
    private let host: HostFindings
    private var plan = HostPlan()

    init(_ goal: HostGoal) {
        self.goal = goal
        host = goal.host
    }

    mutating func makePlan() -> HostPlan {
        let course: Course =
            switch goal.situation {
            case .empty: beginEmpty()
            case .onSQLite: importSQLite()
            case .onEtcd: importEtcd()
            case .settled: changeWhatDiffers()
            case .interrupted: restartAll()
            case .reinstalled: replaceClusterOfK3s()
            case .joined, .restored: takeInheritance()
            }
        let changes = dataSteps(course) + memberSteps(course) + k3sSteps(course)
        if !changes.isEmpty { describe(course) }
        plan.steps = preparations + (changes.isEmpty ? [] : [.mark(course.mark)] + changes + [.noWayBack])
        plan.steps += checks(course, hasChanges: !changes.isEmpty)
        return plan
    }

    // MARK: The situations

    private mutating func beginEmpty() -> Course {
        let hasFolder = host.k3s.token != nil || host.k3s.hasSQLite
        if hasFolder || host.k3s.hasRun { plan.tell("k3s", "begin an empty cluster. All its pods end") }
        return Course(mark: .emptying, newStore: clearStore() + [succession], k3sFolder: hasFolder ? .setAsideK3s : nil)
    }

    private mutating func importSQLite() -> Course {
        let version = host.k3s.version.isEmpty ? "" : host.k3s.version + " "
        plan.tell("k3s", "\(version)on SQLite: stop it, and import its data. Pods keep running")
        return Course(
            mark: .importing, newStore: clearStore() + [.importSQLite, succession], cluster: host.k3s.cluster)
    }

    private mutating func importEtcd() -> Course {
        let version = host.k3s.version.isEmpty ? "" : host.k3s.version + " "
        plan.tell("k3s", "\(version)on embedded etcd: stop it, import its data, and set them aside. Pods keep running")
        plan.tell("k3s", "its own snapshots end, also those to S3. Its settings for etcd may stay, and have no effect")
        // The member must not start at boot while k3s still has its etcd.
        let steps = host.disabling([.volatileStore, .martlet]) + clearStore() + [.importEtcd, succession]
        return Course(
            mark: .importingEtcd(isShared: goal.member.address != nil), newStore: steps, cluster: host.k3s.cluster)
    }

    private mutating func changeWhatDiffers() -> Course {
        var course = keepStore(mark: .changing)
        course.restartsMember = memberNeedsStart
        course.restartsK3s = course.k3sFolder != nil || !(goal.k3sConnection + goal.k3sAdditions).isEmpty
        return course
    }

    private mutating func restartAll() -> Course {
        keepStore(mark: host.unfinished.flatMap { $0 == .founding || goal.takesEtcd ? $0 : nil } ?? .changing)
    }

    private mutating func replaceClusterOfK3s() -> Course {
        var course = keepStore(mark: .changing)
        course.restartsMember = memberNeedsStart || host.unfinished != nil
        return course
    }

    private mutating func takeInheritance() -> Course {
        var course = keepStore(mark: host.unfinished ?? .changing)
        if course.k3sFolder == nil, host.k3s.token != nil { course.k3sFolder = .setAsideK3sKeys }
        course.restartsMember = memberNeedsStart
        return course
    }

    private mutating func clearStore() -> [Step] {
        if host.store != nil { plan.tell("store", "set \(host.titleOfStore) aside") }
        return host.stopping([.volatileStore, .martlet]) + [.setAsideStore] + goal.member.placeNewStore(in: &plan)
    }

    /// Without the old store, only the location knows what `--afresh` gives up.
    private var succession: Step {
        let isLost = goal.request.startsAfresh == true && host.store == nil
        return .giveUpHistories(alsoAt: isLost ? goal.member.effective.shared : nil)
    }

    /// k3s gets the store's data. Its folder goes if it belongs to others.
    private mutating func keepStore(mark: Unfinished) -> Course {
        // A plain `setup` must finish the work without asking for the choice again.
        let isDetached = !host.isK3sAttached || host.hasK3sOwnData
        let isChosen = goal.request.startsAfresh == false && isDetached || host.unfinished == .adopting
        var course = Course(mark: mark == .changing && isChosen ? .adopting : mark, cluster: host.store?.cluster)
        let token = goal.recovery.k3sToken
        if host.hasK3sOwnData {
            plan.tell("k3s", "set \(host.titleOfK3sData) aside. Pods that the store's data lack end")
            course.k3sFolder = .setAsideK3s
        } else if let own = host.k3s.token, !token.isEmpty, own != token {
            plan.tell("k3s", "set its token and its keys aside, and give it those of the store's data")
            course.k3sFolder = .setAsideK3s
        }
        return course
    }

    private var memberNeedsStart: Bool {
        !goal.member.steps.isEmpty || host.store?.contents == nil || host.store?.isEnrolled != true
    }

    /// The advice of `restore`, `leave` and `join` disables k3s. Otherwise a k3s that is off is meant to stay off.
    private var runsK3s: Bool {
        let wasDisabledByUs =
            goal.situation.isInherited || host.unfinished?.isJoining == true || host.unfinished == .leaving
        return host.isK3sWanted || host.installed.contains(.k3s) && wasDisabledByUs
    }

    // MARK: The steps

    /// The steps that can fail for reasons outside this host come first.
    private var preparations: [Step] {
        var steps: [Step] = []
        let (settings, isInherited) = (goal.member.effective, goal.situation.isInherited)
        if goal.isNewLocation || isInherited, !settings.hasBucket {
            // Trouble with the next backups must not keep a restored cluster down.
            steps.append(.prepareFolder(goal.location, mayFail: isInherited))
        }
        if goal.isNewLocation, settings.hasBucket, goal.newAttachments.isEmpty, !isInherited {
            steps.append(.checkBucket(settings.shared, mayFail: false))
        }
        let (notify, heartbeat) = (goal.request.notifyURL ?? "", goal.request.heartbeatURL ?? "")
        if !notify.isEmpty || !heartbeat.isEmpty {
            steps.append(.sendTestMessage(notifyURL: notify, heartbeatURL: heartbeat))
        }
        return steps
    }

    private func dataSteps(_ course: Course) -> [Step] {
        var steps: [Step] = []
        // A repetition sees by its start at boot that k3s is meant to run.
        if course.restartsK3s, host.running.contains(.k3s) { steps = host.enabling(.k3s) + [.stop(.k3s)] }
        // The token is recorded before k3s' folder goes, and before k3s can start on the store.
        steps += goal.recoverySteps + course.newStore + goal.recordSteps + (course.k3sFolder.map { [$0] } ?? [])
        steps += goal.transfer?.steps ?? []
        steps += goal.tokenSteps(keepingFolder: course.k3sFolder != .setAsideK3s) + goal.k3sConnection
        // Without Martlet's settings and without that folder, k3s would found an empty cluster.
        if goal.situation == .onEtcd { return steps + [.setAsideEtcd] }
        return steps + (course.newStore.isEmpty ? [] : [.mark(.founding)])
    }

    private func memberSteps(_ course: Course) -> [Step] {
        var steps: [Step] = goal.newAttachments.sorted { $0.key < $1.key }.map { .writeAttachment(path: $0, text: $1) }
        steps += host.disabling([.backupTimer] + (goal.keepsLeasesInMemory ? [] : [.volatileStore]))
        steps += goal.member.steps + enabling(.martlet)
        if course.restartsMember {
            let isKept = goal.situation.keepsStore
            // The other members record a new address as soon as this one tells it.
            let hasMoved = goal.member.peerURL != host.settings[Settings.peerURL]
            if isKept, hasMoved, host.store?.others.isEmpty == false { steps.append(.noWayBack) }
            steps.append(.startMember(isKept && host.store?.isEnrolled == true ? nil : .clusterInit))
        }
        if goal.takesEtcd {
            steps += [.put(key: HostKey.etcdOrigin, value: EtcdOrigin.imported.rawValue), .mark(.founding)]
        }
        if goal.keepsLeasesInMemory {
            steps += enabling(.volatileStore)
            if course.restartsK3s || !host.running.contains(.volatileStore) { steps.append(.startVolatileStore) }
        } else if goal.takesEtcd || host.store?.contents?.hasVolatileMark ?? goal.situation.keepsStore {
            steps.append(.delete(key: HostKey.volatileMark))
        }
        if goal.makesKeyOfCluster { steps.append(.put(key: HostKey.recipient, value: host.freshKey.recipient)) }
        steps += host.enabling(.doctorTimer)
        if host.installed.contains(.doctorTimer), !host.running.contains(.doctorTimer) {
            steps.append(.start(.doctorTimer))
        }
        return steps
    }

    /// The import of etcd has disabled the stores.
    private func enabling(_ store: Unit) -> [Step] {
        goal.situation == .onEtcd ? [.enable(store)] : host.enabling(store)
    }

    private func k3sSteps(_ course: Course) -> [Step] {
        var steps = goal.k3sAdditions
        // Before k3s is installed, its folder may yet become a link. `record-server` blocks SQLite then.
        let isBlocked = host.k3s.isSQLiteBlocked && course.k3sFolder == nil
        if goal.servesK3s, host.installed.contains(.k3s), !isBlocked { steps += [.noWayBack, .blockSQLite] }
        let isEtcdBlocked = host.k3s.isEtcdBlocked && course.k3sFolder == nil
        if goal.servesK3s, host.installed.contains(.k3s), !isEtcdBlocked, isFromEtcd(course) || host.k3s.foundsEtcd {
            steps += [.noWayBack, .blockEtcd]
        }
        return steps + (runsK3s && course.restartsK3s ? host.enabling(.k3s) + [.noWayBack, .start(.k3s)] : [])
    }

    private func isFromEtcd(_ course: Course) -> Bool { goal.takesEtcd || course.cluster?.etcdOrigin != nil }

    private func checks(_ course: Course, hasChanges: Bool) -> [Step] {
        let isImport = goal.situation.isImport
        let leases = goal.keepsLeasesInMemory ? "; Leases in memory" : ""
        let store = "\(isImport ? "imported" : "serves"); closed to other users; starts at boot\(leases)"
        var steps: [Step] = [.checkClosed, .report(Line("store", store))]
        if runsK3s {
            let isStopped = !course.restartsK3s && !host.running.contains(.k3s)
            let state = course.restartsK3s ? "restarted" : isStopped ? "started" : "runs"
            let undo = isImport ? ". To undo: martletctl leave" : ""
            steps += isStopped ? [.start(.k3s)] : []
            steps.append(.checkK3s(uid: goal.request.clusterUID ?? course.cluster?.uid))
            if isFromEtcd(course) { steps.append(.releaseFinalizers) }
            steps.append(.report(Line("k3s", "\(state), and its writes arrive here\(undo)")))
        } else if goal.servesK3s {
            let off = "is disabled, and stays off. To start it on this store: systemctl enable --now k3s"
            steps.append(
                .report(Line("k3s", host.installed.contains(.k3s) ? off : "uses this store once you install it")))
            let later = "once it runs, repeat `martletctl setup`, which removes etcd's finalizers from the Nodes"
            if goal.takesEtcd { steps.append(.report(Line("k3s", later))) }
        }
        if goal.servesK3s, host.installed.contains(.k3s) { steps.append(.recordServer) }
        steps += goal.transfer?.advice.map { .report($0) } ?? []
        if goal.leasesLeaveMemory { steps.append(.report(Line("", Self.leaseAdvice))) }
        return steps + backupChecks(hasChanges: hasChanges) + advice.map { .report(Line("", $0)) }
    }

    private func backupChecks(hasChanges: Bool) -> [Step] {
        let settings = goal.member.effective
        let leftovers = host.removing([.inheritance, .invitation])
        // An outage of the location must not keep a cluster from growing, or from coming back.
        guard goal.situation.isInherited || goal.request.isGrowing else {
            return (hasChanges ? [.mark(.trying)] : []) + leftovers + [.trialRestore(settings.shared), .mark(nil)]
        }
        // A bucket's keys are secrets, which a host that joins gets only with the data.
        let isUntried = goal.situation.isInherited && settings.hasBucket
        return [.mark(nil)] + leftovers + (isUntried ? [.checkBucket(settings.shared, mayFail: true)] : [])
    }

    // MARK: The words

    private var advice: [String] {
        // A host that joins gets the file of the host that has invited it.
        if goal.situation == .joined { return [] }
        let growth =
            "This member is alone now. For each other host: run `martletctl invite` here, and its command there. Until "
            + "then, keep k3s and martlet stopped there."
        let rejoin = "For each server that has left etcd: run `martletctl invite` here now, and its command there."
        return recoveryAdvice + goal.adviceForOtherHosts
            + (goal.takesEtcd && goal.member.address != nil ? [rejoin] : [])
            + (goal.situation == .restored && goal.request.isGrowing ? [growth] : [])
    }

    private var recoveryAdvice: [String] {
        let path = HostFile.recovery.rawValue
        // The backups have k3s' later tokens and keys.
        guard host.recoveryFile(.identity).map(goal.recovery.outdates) ?? true else {
            return goal.request.isGrowing || host.files[.recovery] == nil
                ? [] : ["Keep a copy of \(path) on another machine."]
        }
        let content = goal.recovery.k3sToken.isEmpty ? "the backups' key" : "the backups' key and k3s' token"
        let others = "On the other members, run `martletctl setup --key FILE` with that file."
        return ["Copy \(path) to another machine. It has \(content)."] + (goal.makesKeyOfCluster ? [others] : [])
    }

    private mutating func describe(_ course: Course) {
        let stopsK3s = course.restartsK3s && host.running.contains(.k3s)
        let keepsPods = goal.situation.keepsStore && !host.hasK3sOwnData && goal.situation != .restored
        if let cluster = course.cluster, cluster.uid != nil, goal.servesK3s {
            plan.summary.insert(Line("data", "k3s gets \(cluster.title(now: host.now))"), at: 0)
        }
        if stopsK3s, keepsPods { plan.tell("k3s", "restart it. Pods keep running") }
        if course.restartsMember {
            let reach = goal.member.address.map { "for the members at \($0)" } ?? "for this host"
            plan.tell("store", "start it as \(goal.member.name), \(reach), with TLS only")
        }
        for (file, names) in goal.member.takenOver {
            plan.tell("store", "take over \(names.joined(separator: ", ")) from \(file)")
        }
        goal.transfer?.describe(in: &plan)
        if goal.isNewLocation { plan.tell("backups", goal.textOfLocation) }
        if goal.leasesLeaveMemory { plan.tell("", Self.leaseAdvice) }
        if goal.keepsLeasesInMemory, host.files[.k3sVolatile] == nil, course.cluster?.uid != nil {
            plan.tell("Leases", "are dropped, and kept in memory from now on. Their owners make them again")
        }
        let replacesData = course.k3sFolder == .setAsideK3s || !course.newStore.isEmpty && host.store != nil
        let closesPorts = host.record == nil && host.running.contains(.martlet)
        if stopsK3s || replacesData || closesPorts { plan.question = stopsK3s ? "Stop k3s and go on?" : "Go on?" }
    }
}
