/// The plan of `leave`.
extension HostPlan {
    /// - Parameter choice: Where the last member puts the data; nil for where they came from.
    package static func leave(to choice: K3sDatastore? = nil, on host: HostFindings) throws(Refusal) -> HostPlan {
        if let plan = try leaveEtcd(on: host) { return plan }
        var plan = HostPlan()
        guard host.record != nil || host.unfinished != nil else {
            guard host.store == nil else { throw Refusal("`martletctl setup` has not made this host: run it first") }
            plan.steps = [.report(Line("store", "this host has none"))]
            return plan
        }
        try host.checkHandMadeSettings()
        // What k3s has in a datastore of its own afterwards; nil if it has nothing.
        var kept = host.k3s.hasSQLite || host.k3s.etcd != nil ? host.k3s.cluster ?? ClusterFindings() : nil
        var datastore: K3sDatastore = host.k3s.etcd == nil ? .sqlite : .etcd
        let isImporting =
            host.unfinished == .importing || host.unfinished?.isImportingEtcd == true && datastore == .etcd
        if host.unfinished == .left || host.hasReturnedToEtcd {
            plan.tell("store", "finish an interrupted `martletctl leave`")
        } else if host.unfinished?.isJoining == true, host.store?.own?.isLearner != false {
            plan.tell("store", "give up the join. The next one removes this host from `martletctl member list`")
            plan.steps = host.isK3sAttached ? host.disabling([.k3s]) + [.setAsideK3s] : []
            if host.isK3sAttached { kept = nil }
        } else if let store = host.store, store.isCopy {
            plan.clearCopy(of: store.own?.title ?? "a member", on: host)
            if !host.hasK3sOwnData { kept = nil }
        } else if let store = host.store, !store.others.isEmpty {
            try plan.leaveOthers(store, on: host)
            if !host.hasK3sOwnData { kept = nil }
        } else if (host.isK3sAttached || host.k3s.isSQLiteBlocked) && !isImporting {
            datastore = try plan.giveDataBack(to: choice, on: host)
            kept = host.store?.cluster ?? ClusterFindings()
        } else {
            plan.question = "Go on?"
            plan.tell("store", "stop it, and set \(host.titleOfStore) aside")
        }
        // After a reboot, k3s may run its etcd with Martlet's settings.
        if host.k3s.etcd != nil, host.isK3sAttached, kept != nil, host.running.contains(.k3s) {
            plan.steps += host.enabling(.k3s) + [.stop(.k3s)]
        }
        plan.removeStore(leaving: kept, in: datastore, on: host)
        return plan
    }

    private mutating func clearCopy(of original: String, on host: HostFindings) {
        tell("store", "this card is a copy of \(original), which stays a member. Set the copy's data aside")
        let hasServer = host.installed.contains(.k3s) && !host.hasK3sOwnData
        if hasServer { tell("k3s", "stop and disable it") }
        question = "Go on?"
        steps =
            [.mark(.leaving)] + (hasServer ? host.disabling([.k3s]) : []) + (host.hasK3sOwnData ? [] : [.setAsideK3s])
    }

    private mutating func leaveOthers(_ store: StoreFindings, on host: HostFindings) throws(Refusal) {
        // While the original is silent, a copy cannot be told from a host that has moved.
        if let own = store.own, let address = host.lostAddress, !host.isOwn(own.peerURL) {
            throw Refusal(
                "the member \(own.title) has the address \(address), and this host has not. If this card is a copy, start "
                    + "the original, and repeat the command. If this host has moved, run `martletctl setup` first")
        }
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
        let hasServer = host.installed.contains(.k3s) && !host.hasK3sOwnData
        if hasServer, store.cluster?.etcdOrigin != nil {
            let way = host.wayIntoEtcd(through: voters.first)
            tell(
                "k3s",
                "once the last member has left, this server can join its etcd. Within about 5 minutes, "
                    + "that needs no drain"
            )
            tell("to join", way)
        }
        if hasServer {
            tell("k3s", "stop and disable it. Its pods keep running, and Kubernetes may start them elsewhere too")
            tell(
                "",
                "Drain this node first: k3s kubectl drain \(host.nodeName) --ignore-daemonsets --delete-emptydir-data")
        }
        question = "Go on?"
        steps = [.mark(.leaving)] + (hasServer ? host.disabling([.k3s]) : [])
        let endpoints = up.compactMap { MemberURL.host(of: $0.peerURL) }.map { MemberURL.make($0, port: 2379) }
        steps += (store.own.map { [.removeMember($0.id, through: endpoints)] } ?? []) + [.noWayBack]
        // With its folder, this k3s would start a second cluster with the keys of the first.
        if !host.hasK3sOwnData { steps.append(.setAsideK3s) }
    }

    /// Returns the datastore that gets the data.
    private mutating func giveDataBack(to given: K3sDatastore?, on host: HostFindings) throws(Refusal) -> K3sDatastore {
        guard host.store != nil else {
            throw Refusal(
                "\(HostPath.data) has no data to give to k3s. Mount its disk, or run `martletctl restore` first")
        }
        guard host.k3s.etcd == nil else {
            throw Refusal(
                "k3s has \(host.titleOfK3sData) in etcd, and the store has \(host.titleOfStore). Choose one with "
                    + "`martletctl setup` first")
        }
        var choice = given
        if case .returning(let earlier) = host.unfinished { choice = given ?? earlier }
        if host.store?.cluster?.etcdOrigin != nil || host.unfinished?.isImportingEtcd == true {
            choice = choice ?? .etcd
        }
        question = host.running.contains(.k3s) ? "Stop k3s and go on?" : "Go on?"
        tell("store", "stop it, and set its data aside")
        if host.files[.k3sVolatile] != nil {
            tell("Leases", "those in memory are dropped. Their owners make them again")
        }
        steps = [.mark(choice.map { .returning($0) } ?? .leaving)]
        steps += host.running.contains(.k3s) ? host.enabling(.k3s) + [.stop(.k3s)] : []
        if choice == .etcd {
            try giveDataToEtcd(on: host)
            return .etcd
        }
        try host.checkSQLiteLibrary()
        try host.checkWayToSQLite(isChosen: choice != nil)
        tell("k3s", "stop it, and give it \(host.titleOfStore) in SQLite. Pods keep running")
        if choice != nil, host.k3s.asksForEtcd || host.store?.cluster?.etcdOrigin != nil {
            steps += host.writing(.k3sSQLite, HostFile.k3sSQLite.fixedText)
        }
        // A store's file is complete only after its member has started and stopped in order.
        steps += host.store?.contents == nil ? [.startMember(nil)] : []
        steps += [.stop(.volatileStore), .stop(.martlet), .exportSQLite] + host.removing(HostFile.k3sConnections)
        return .sqlite
    }

    /// The steps that end every `leave`.
    private mutating func removeStore(leaving kept: ClusterFindings?, in datastore: K3sDatastore, on host: HostFindings)
    {
        let name = datastore == .etcd ? "its embedded etcd" : "SQLite"
        // A k3s that has not started yet still needs the token of its data.
        let keepsToken = host.k3s.token == nil && kept != nil
        steps += [.mark(.left)] + host.removing(HostFile.k3sConnections + [.k3sVolatile, .k3sOneServer])
        steps += host.removing(keepsToken ? [] : [.k3sToken, .k3sEarlierToken, .k3sDropIn])
        steps += host.k3s.isSQLiteBlocked ? [.unblockSQLite] : []
        steps += host.k3s.isEtcdBlocked && kept != nil ? [.unblockEtcd] : []
        // Beside the cluster that goes on without it, this server must not found another.
        if kept == nil, host.k3s.foundsEtcd, !host.k3s.joinsEtcd { steps += [.noWayBack, .blockEtcd] }
        steps += host.disabling([.doctorTimer, .volatileStore, .martlet]) + [.setAsideStore]
        steps += host.removing([.dropIn, .settings, .inheritance, .invitation, .record]) + [.noWayBack]
        if let kept, host.isK3sWanted {
            steps += [.start(.k3s), .checkK3s(uid: kept.uid), .report(Line("k3s", "runs on \(name)"))]
        } else if host.installed.contains(.k3s) {
            let gone =
                "stopped and disabled. Unless you have drained this node, end its pods with k3s-killall.sh. Only then, "
                + "on another server: k3s kubectl delete node \(host.nodeName)"
            let off = "is disabled, and stays off. To start it on \(name): systemctl enable --now k3s"
            steps.append(.report(Line("k3s", kept == nil ? gone : off)))
        }
        steps += [.report(Line("store", "stopped and disabled. The backups and their key stay")), .mark(nil)]
    }
}

extension HostFindings {
    /// The name of this host's Node.
    package var nodeName: String { k3s.setting("node-name")?.value ?? fullHostName.lowercased() }
}
