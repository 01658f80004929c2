/// The checks at the end of `setup`, and what it tells the user.
extension SetupPlanner {
    static let leaseAdvice =
        "The Leases move to disk, and their revision decreases. Afterwards restart the pods that watch Leases, or "
        + "reboot every node: such pods hang without an error."

    func verification(hasChanges: Bool) -> [Step] {
        let isImport = goal.situation.isImport
        let leases = goal.keepsLeasesInMemory ? "; Leases in memory" : ""
        let store = "\(isImport ? "imported" : "serves"); closed to other users; starts at boot\(leases)"
        var steps: [Step] = [.checkClosed, .report(Line("store", store))]

        if runsK3s {
            let state: String
            if restartsK3s {
                state = "restarted"
            } else if host.running.contains(.k3s) {
                state = "runs"
            } else {
                state = "started"
                steps.append(.start(.k3s))
            }

            let undo = isImport ? ". To undo: martletctl leave" : ""
            steps.append(.checkK3s(uid: goal.request.clusterUID ?? cluster?.uid))
            if isFromEtcd { steps.append(.releaseFinalizers) }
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
        if goal.isOneOfSeveral, hasChanges { steps += goal.elections.advice.map { .report($0) } }
        if goal.leasesLeaveMemory { steps.append(.report(Line("", Self.leaseAdvice))) }
        return steps
    }

    var removingLeftovers: [Step] { host.removing([.inheritance, .invitation]) }
    var adviceSteps: [Step] { advice.map { .report(Line("", $0)) } }

    func backupChecks(hasChanges: Bool) -> [Step] {
        let settings = goal.member.effective
        let leftovers = removingLeftovers
        // An outage of the backup location must not keep a cluster from growing or from being restored. So only a plain
        // `setup` runs the trial restore.
        guard goal.situation.isInherited else {
            return (hasChanges ? [.mark(.trying)] : []) + leftovers + [.trialRestore(settings.shared), .mark(nil)]
        }

        // A joining host gets a bucket's credentials only with the data, so it could not test the bucket earlier.
        let isUntried = settings.hasBucket
        return [.mark(nil)] + leftovers + (isUntried ? [.checkBucket(settings.shared, mayFail: true)] : [])
    }

    // MARK: The summary and the advice

    private var advice: [String] {
        // A joining host gets the recovery file of the inviting host, so there is nothing new to copy.
        if goal.situation == .joined { return [] }
        let growth =
            "This member is alone now. For each other host: run `martletctl invite` here, and its command there. Until "
            + "then, keep k3s and martlet stopped there."
        let rejoin = "For each server that has left etcd: run `martletctl invite` here now, and its command there."

        var lines = recoveryAdvice + goal.adviceForOtherHosts
        if goal.takesEtcd, goal.member.address != nil { lines.append(rejoin) }
        if goal.situation == .restored, goal.request.isGrowing { lines.append(growth) }
        return lines
    }

    private var recoveryAdvice: [String] {
        let path = HostFile.recovery.rawValue
        // A change of k3s' tokens or keys needs no new copy, because the backups contain them.
        let needsNewCopy = host.recoveryFile(.identity).map(goal.recovery.outdates) ?? true
        guard needsNewCopy else {
            if goal.request.isGrowing || host.files[.recovery] == nil { return [] }
            return ["Keep a copy of \(path) on another machine."]
        }

        let content = goal.recovery.k3sToken.isEmpty ? "the backup key" : "the backup key and k3s' token"
        let others = "On the other members, run `martletctl setup --key FILE` with that file."
        return ["Copy \(path) to another machine. It contains \(content)."] + (goal.makesKeyOfCluster ? [others] : [])
    }

    mutating func describeChanges() {
        let stopsK3s = restartsK3s && host.running.contains(.k3s)
        let keepsPods = goal.situation.keepsStore && !host.hasK3sOwnData && goal.situation != .restored
        if let cluster, cluster.uid != nil, goal.servesK3s {
            plan.summary.insert(Line("data", "k3s gets \(cluster.title(now: host.now))"), at: 0)
        }
        if stopsK3s, keepsPods { plan.tell("k3s", "restart it. Pods keep running") }

        if restartsMember {
            let reach = goal.member.address.map { "for the members at \($0)" } ?? "for this host"
            plan.tell("store", "start it as \(goal.member.name), \(reach), with TLS only")
        }

        let saved = SetupRequest(savedOn: host)
        if !goal.situation.isInherited, goal.given.completed(by: saved) != goal.given {
            let flags = goal.request.flags(showsURLs: false).joined(separator: " ")
            plan.tell("flags", "including the flags of the interrupted command: \(flags)")
        }
        if let metrics = goal.member.metrics, host.files[.metricsSocket] != metrics.socketUnit {
            plan.summary.append(metrics.summary)
        }
        for (file, names) in goal.member.takenOver {
            plan.tell("store", "take over \(names.joined(separator: ", ")) from \(file)")
        }

        goal.transfer?.describe(in: &plan)
        if goal.isOneOfSeveral { plan.summary += goal.elections.summary }
        if goal.isNewLocation { plan.summary.append(goal.lineOfLocation) }
        describeLeases()
        warnOfSecondToken()

        let replacesStore = !goal.situation.keepsStore && host.store != nil
        let replacesData = k3sDirectory == .moveAside || replacesStore
        let closesPorts = host.record == nil && host.running.contains(.martlet)
        if stopsK3s || replacesData || closesPorts { plan.question = stopsK3s ? "Stop k3s and continue?" : "Continue?" }
    }

    /// Until k3s has run, a cluster's token can still be replaced, but only on one host at a time.
    private mutating func warnOfSecondToken() {
        guard goal.given.k3sToken != nil, goal.recovery.k3sToken != host.record?.k3sToken else { return }
        guard let store = host.store, store.contents?.hasK3sData == false, !store.otherServers.isEmpty else { return }

        let others = store.otherServers.map(\.title).joined(separator: " and ")
        plan.tell(
            "warning",
            "this replaces k3s' token only on this host, and k3s needs the same one on all servers. Unless they "
                + "have it, give it to `martletctl setup` on \(others) before you install k3s")
    }

    private mutating func describeLeases() {
        if goal.leasesLeaveMemory {
            plan.tell("Leases", "those in memory are dropped. If only a chart creates one, apply that chart again")
            plan.summary.append(Line("", Self.leaseAdvice, warning: Self.leaseAdvice))
        }
        guard goal.keepsLeasesInMemory, host.files[.k3sVolatile] == nil else { return }

        let occasions = if cluster?.uid == nil { "at each reboot" } else { "now and at each reboot" }
        plan.tell(
            "Leases",
            "are kept in memory, and dropped \(occasions). Their owners create them again, but one that only a chart "
                + "creates stays missing. To keep such a Lease, use `setup --leases disk`")
    }
}
