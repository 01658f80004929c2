import MartletPrimitives

// k3s runs its etcd whenever the directory `db/etcd/member/wal` exists, whatever its settings say. So in both
// directions one rename decides who has the data, and the member is disabled as long as that directory exists.

/// The move from k3s' embedded etcd to the store.
extension SetupPlanner {
    /// The steps that record in the store that its data came from etcd, so that `leave` exports it there. Until then,
    /// only the marker says so.
    static let notingImportOfEtcd: [Step] = [
        .put(key: HostKey.etcdOrigin, value: EtcdOrigin.imported.rawValue), .mark(.bootstrapping),
    ]

    mutating func importEtcd() -> [Step] {
        cluster = host.k3s.cluster
        let version = host.k3s.versionPrefix
        plan.tell(
            "k3s", "\(version)on embedded etcd: stop it, import its data, and move that data aside. Pods keep running")
        plan.tell(
            "k3s", "its own snapshots stop, including those to S3. Its settings for etcd may stay, and have no effect")
        plan.tell(
            "clients",
            "jobs that use the certificates in \(host.layout.k3sServer)/tls/etcd stop working. Give them new ones: "
                + "martletctl certificate issue NAME --out-dir DIRECTORY --renew")
        if host.k3s.etcd?.alarms.contains(EtcdFacts.fullAlarm) == true {
            plan.tell("etcd", "is full. The store accepts writes again if the data fits into its own quota")
        }

        var steps: [Step] = [.mark(.importingEtcd(isShared: goal.member.address != nil))]
        steps += stoppingK3s + goal.recoverySteps + host.disabling([.volatileStore, .martlet])
        steps += clearingStore() + [.importEtcd, succession]
        // k3s gets Martlet's settings before etcd's directory is moved. With neither, it would create an empty cluster.
        steps += connectingK3s + [.moveAsideEtcd]
        steps += configuringMember + [.enable(.martlet), .startMember(.clusterInit)] + Self.notingImportOfEtcd
        return steps + startingServices(enabling: [.enable(.volatileStore)]) + startingK3s
    }

    /// The step that keeps k3s from creating an etcd. If the block is moved aside with k3s' directory, it is placed
    /// again.
    var blockingEtcd: [Step] {
        if host.k3s.isEtcdBlocked, k3sDirectory == .kept { return [] }
        return isFromEtcd || host.k3s.bootstrapsEtcd ? [.blockEtcd] : []
    }
}

/// The plans of `leave` that concern k3s' embedded etcd: a server leaves it, or the last member returns the data to it.
extension HostPlan {
    // MARK: A server leaves etcd

    /// - Parameter leaving: The member that an interrupted command was removing.
    static func leaveEtcd(resuming leaving: UInt64?, on host: HostFacts) throws(PlanRefusal) -> HostPlan {
        var plan = HostPlan()
        if let etcd = host.k3s.etcd {
            if !etcd.isRemoved { try host.checkEtcdIsKnown(etcd) }

            // A new member ID means that k3s was started after the removal, and has created an empty etcd.
            let hasNewEtcd = etcd.others.isEmpty && leaving != nil && leaving != etcd.ownID
            if etcd.isRemoved || hasNewEtcd {
                plan.tell("etcd", "has removed this server. Stop and disable k3s, and move \(host.layout.etcd) aside")
                plan.question = "Continue?"
                plan.steps = [.mark(.leavingEtcd(member: leaving ?? etcd.ownID)), .retireK3s]
            } else if etcd.whereabouts == .elsewhere {
                plan.tell("etcd", "this disk is a copy of the server at \(etcd.ownAddress ?? ""), which stays a member")
                plan.tell("k3s", "stop and disable it, and move \(host.layout.etcd) aside")
                plan.question = "Continue?"
                plan.steps = [.mark(.leavingEtcd(member: etcd.ownID)), .retireK3s]
            } else if etcd.others.isEmpty {
                return stay(isResumed: leaving != nil, on: host)
            } else {
                try plan.removeFromEtcd(etcd, isResumed: leaving != nil, on: host)
            }
        } else {
            plan.tell("etcd", "finish an interrupted `martletctl leave`")
            plan.steps = [.retireK3s]
        }

        plan.steps += [.moveAsideEtcd, .blockSQLite] + (host.k3s.joinsEtcd ? [] : [.blockEtcd])
        let next =
            "stopped and disabled. Continue with the commands that `martletctl setup` prints on the server that stays. "
            + "The last is `martletctl invite`, whose command you run here"
        plan.steps += [.remove(.k3sNoRestart), .mark(nil), .report(Line("k3s", next))]
        return plan
    }

    private mutating func removeFromEtcd(_ etcd: EtcdFacts, isResumed: Bool, on host: HostFacts) throws(PlanRefusal) {
        // After a reboot, the other of two members needs this one for the majority that removes it.
        let needsStart = isResumed && !etcd.hasQuorum && etcd.whereabouts == .here
        if !needsStart {
            let lackOfSpace = HostFacts.lackOfSpace(etcd.freeBytes, etcd.sizeBytes, on: host.layout.k3sServer)
            try HostFacts.check(host.obstacles(in: etcd) + lackOfSpace)
        }

        let names = etcd.others.map(\.nodeName).joined(separator: ", ")
        let saving = isResumed ? "" : "save a snapshot, "
        tell("etcd", "\(saving)leave \(names), and move \(host.layout.etcd) aside")
        tell(
            "k3s", "stop and disable it. Its pods keep running, but are evicted unless it joins within about 5 minutes")
        tell("to undo", "before `martletctl setup` has run: " + host.wayIntoEtcd(through: etcd.others[0]))
        if etcd.others.count == 2 { tell("", "Two members stop when either fails. Let the next one leave soon.") }
        question = "Continue?"

        let endpoints = etcd.others.filter { !$0.isLearner }.map(\.clientURL)
        steps = isResumed ? [] : [.saveEtcd(through: endpoints)]

        // `join` must use the address at which the others reach this server, even if k3s' settings do not show it.
        var joining = SetupRequest()
        joining.address = host.provenAddress == host.nodeAddress ? nil : host.provenAddress
        steps += joining.savedText.map { host.writing(.request, $0) } ?? host.removing([.request])

        // A k3s that starts after its removal joins again, or creates an empty cluster, so its restarts are disabled.
        // It keeps running until the removal, which may need its vote.
        steps += [.mark(.leavingEtcd(member: etcd.ownID)), .write(.k3sNoRestart, HostFile.k3sNoRestart.fixedText)]
        steps += [.keepFromBoot(.k3s)] + (needsStart ? [.start(.k3s)] : [])
        steps += [.removeFromEtcd(etcd.ownID, through: endpoints), .retireK3s]
    }

    /// Returns the plan for etcd's only member. It has the cluster's data, so it stays even if it had begun to leave.
    private static func stay(isResumed: Bool, on host: HostFacts) -> HostPlan {
        var plan = HostPlan()
        if isResumed {
            plan.steps = [.remove(.k3sNoRestart), .enable(.k3s), .start(.k3s)]
            plan.steps += [.checkK3s(uid: host.k3s.cluster?.uid), .mark(nil)]
        }

        let text = "this is its only server, so it stays. `martletctl setup` moves its data to Martlet"
        plan.steps.append(.report(Line("etcd", text)))
        return plan
    }

    // MARK: The last member returns the data

    mutating func giveDataToEtcd(on host: HostFacts) throws(PlanRefusal) {
        guard let address = host.etcdAddress else {
            throw PlanRefusal("k3s' etcd needs a network address: connect this host, or give --to sqlite")
        }

        tell("k3s", "stop it, and give it \(host.titleOfStore) in its embedded etcd, at \(address). Pods keep running")
        tell("backups", "Martlet's backups stop, and k3s' own snapshots resume")

        let name = "\(host.nodeName)-\(host.freshToken.prefix(8))"
        steps += [.disable(.volatileStore), .disable(.martlet)]
        steps += [.exportEtcd(name: name, peerURL: MemberURL.make(address, port: 2380))]
    }
}

extension HostFacts {
    /// The commands with which this server, once it has no data, joins the embedded etcd of another.
    func wayIntoEtcd(through member: StoreFacts.Member?) -> String {
        let start = "systemctl enable --now k3s"
        guard !k3s.joinsEtcd else { return start }
        let url = MemberURL.make(member.flatMap { MemberURL.host(of: $0.peerURL) } ?? "ADDRESS", port: 6443)
        return
            "give k3s `server: \(url)` and that server's token in \(k3s.settingsFile), then: "
            + "rm -rf \(shellWord(layout.etcd)); "
            + start
    }
}
