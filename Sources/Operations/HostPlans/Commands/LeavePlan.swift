import MartletPrimitives

/// The plan of `leave`.
extension HostPlan {
    /// What k3s has after the command.
    private enum Remainder {
        /// k3s has no cluster, because the cluster continues without this host or never existed.
        case nothing
        /// A cluster in its own datastore. The UID is nil if it cannot be read now.
        case cluster(uid: String?, in: K3sDatastore)
    }

    /// - Parameter choice: Where the last member puts the data; nil for where it came from.
    package static func leave(to choice: K3sDatastore? = nil, on host: HostFacts) throws(PlanRefusal) -> HostPlan {
        if host.state.role == .storeOnly { return try leaveAsStoreOnly(on: host) }
        if let plan = try leaveAfterStoreOnly(to: choice, on: host) { return plan }

        let state = host.state
        switch state.progress {
        case .leavingEtcd(let member): return try leaveEtcd(resuming: member, on: host)
        case .idle where !state.isSetUp:
            if host.k3s.etcd != nil { return try leaveEtcd(resuming: nil, on: host) }
            guard host.store == nil else {
                throw PlanRefusal("`martletctl setup` has not configured this host: run it first")
            }
            return HostPlan(steps: [.report(Line("store", "this host has none"))])
        default: try host.checkHandMadeSettings()
        }

        var plan = HostPlan()
        let remainder = try plan.giveUpData(in: state, to: choice, on: host)
        plan.removeStore(leaving: remainder, on: host)
        plan.save(SetupRequest(), on: host)
        return plan
    }

    /// Adds the steps that hand the store's data over or abandon it, and returns what k3s has afterwards.
    private mutating func giveUpData(in state: HostState, to choice: K3sDatastore?, on host: HostFacts)
        throws(PlanRefusal) -> Remainder
    {
        var existing = Remainder.nothing
        if host.k3s.hasSQLite { existing = .cluster(uid: host.k3s.cluster?.uid, in: .sqlite) }
        if host.k3s.etcd != nil { existing = .cluster(uid: host.k3s.cluster?.uid, in: .etcd) }

        switch (state.progress, state.membership) {
        case (.left, _), (.returnedToEtcd, _):
            tell("store", "finish an interrupted `martletctl leave`")
            return existing
        case (.joining, _) where host.store?.own?.isLearner != false:
            tell("store", "cancel the join. The next join removes this host from `martletctl member list`")
            guard host.isK3sAttached else { return existing }
            steps = host.disabling([.k3s]) + [.moveAsideK3s(keeping: host.k3s.usersFiles)]
            return .nothing
        case (_, .copy):
            clearCopy(on: host)
            return host.hasK3sOwnData ? existing : .nothing
        case (_, .amongOthers):
            try leaveOthers(on: host)
            return host.hasK3sOwnData ? existing : .nothing
        case (.importing, _), (.importAbandoned, _):
            discardStore(on: host)
            return existing
        default:
            guard host.isK3sAttached || host.k3s.isSQLiteBlocked else {
                discardStore(on: host)
                return existing
            }
            let datastore = try giveDataBack(in: state, to: choice, on: host)
            return .cluster(uid: host.store?.cluster?.uid, in: datastore)
        }
    }

    private mutating func discardStore(on host: HostFacts) {
        question = "Continue?"
        tell("store", "stop it, and move \(host.titleOfStore) aside")
    }

    private mutating func clearCopy(on host: HostFacts) {
        let original = host.store?.own?.title ?? "a member"
        tell("store", "this disk is a copy of \(original), which stays a member. Move the copy's data aside")
        if host.hasServerOnStore { tell("k3s", "stop and disable it") }

        question = "Continue?"
        steps = [.mark(.leaving)] + (host.hasServerOnStore ? host.disabling([.k3s]) : [])
        if !host.hasK3sOwnData { steps.append(.moveAsideK3s(keeping: host.k3s.usersFiles)) }
    }

    private mutating func leaveOthers(on host: HostFacts) throws(PlanRefusal) {
        guard let store = host.store else { invariantFailed("a member has a store") }

        // While the original does not respond, a copied disk cannot be distinguished from a host that has moved.
        if let own = store.own, let address = host.lostAddress, !host.isOwn(own.peerURL) {
            throw PlanRefusal(
                "the member \(own.title) has the address \(address), and this host does not. If this disk is a copy, "
                    + "start the original, and repeat the command. If this host has moved, run "
                    + "`martletctl setup` first")
        }

        let voters = store.others.filter { !$0.isLearner }
        let responding = voters.filter { host.responding.contains($0.peerURL) }
        guard store.hasQuorum, responding.count > voters.count / 2 else {
            let silent = store.others.filter { !responding.contains($0) }.map(\.title).joined(separator: ", ")
            throw PlanRefusal(
                "the other members would have no majority\(silent.isEmpty ? "" : ", because \(silent) cannot vote"). "
                    + "Start them. Remove a lost member with `martletctl member remove ID`, or in a cluster of two "
                    + "with `martletctl invite --replace NAME`")
        }

        tell("store", "leave \(store.others.map(\.title).joined(separator: ", ")), and move this host's data aside")
        if voters.count == 2 { tell("", "Two members stop when either fails. Add another, or let one more leave.") }
        if host.hasServerOnStore { describeServer(leaving: voters.filter { !$0.isStoreOnly }, on: host) }
        question = "Continue?"

        steps = [.mark(.leaving)] + (host.hasServerOnStore ? host.disabling([.k3s]) : [])
        let endpoints: [String] = responding.filter { !$0.isStoreOnly }.compactMap {
            MemberURL.client(ofPeer: $0.peerURL)
        }
        steps += store.own.map { [.removeMember($0.id, through: endpoints)] } ?? []
        // If it kept its directory, this k3s would start a second cluster with the keys of the first.
        if !host.hasK3sOwnData { steps.append(.moveAsideK3s(keeping: host.k3s.usersFiles)) }
    }

    private mutating func describeServer(leaving voters: [StoreFacts.Member], on host: HostFacts) {
        let drain = "k3s kubectl drain \(host.nodeName) --ignore-daemonsets --delete-emptydir-data"
        tell("k3s", "stop and disable it. Its pods keep running, and Kubernetes may start them elsewhere too")

        guard host.mayReturnToEtcd else { return tell("", "Drain this node first: \(drain)") }
        tell(
            "k3s",
            "once the last member has left, this server can join its etcd. Within about 5 minutes, that needs no drain")
        tell("to join", host.wayIntoEtcd(through: voters.first))
        tell("", "If this host leaves permanently, drain its node first: \(drain)")
    }

    /// Adds the steps that export the last member's data to k3s, and returns the datastore that gets it.
    private mutating func giveDataBack(in state: HostState, to given: K3sDatastore?, on host: HostFacts)
        throws(PlanRefusal) -> K3sDatastore
    {
        guard host.store != nil else {
            throw PlanRefusal(
                "\(HostPath.data) has no data to give to k3s. Mount its disk, or run `martletctl restore` first")
        }
        guard state.holder == .store else {
            throw PlanRefusal(
                "k3s has \(host.titleOfK3sData) in etcd, and the store has \(host.titleOfStore). Choose one with "
                    + "`martletctl setup` first")
        }

        // The flag takes precedence over the choice of an interrupted `leave`, and that over the data's origin.
        var choice = given
        if case .leaving(let earlier) = state.progress { choice = given ?? earlier }
        if host.store?.cluster?.etcdOrigin != nil || state.progress == .importedEtcd { choice = choice ?? .etcd }

        question = host.running.contains(.k3s) ? "Stop k3s and continue?" : "Continue?"
        tell("store", "stop it, and move its data aside")
        if host.files[.k3sVolatile] != nil {
            tell("Leases", "those in memory are dropped. Their owners create them again")
        }

        steps = [.mark(choice.map { .returning($0) } ?? .leaving)]
        steps += host.running.contains(.k3s) ? host.enabling(.k3s) + [.stop(.k3s)] : []
        switch choice {
        case .etcd: try giveDataToEtcd(on: host)
        case .sqlite, nil: try giveDataToSQLite(isChosen: choice != nil, on: host)
        }
        return choice ?? .sqlite
    }

    /// The steps that finish every `leave`.
    private mutating func removeStore(leaving remainder: Remainder, on host: HostFacts) {
        let hasCluster = if case .cluster = remainder { true } else { false }

        // After a reboot, k3s may run its etcd with Martlet's settings.
        let runsEtcdWhileAttached = host.k3s.etcd != nil && host.isK3sAttached && host.running.contains(.k3s)
        if hasCluster, runsEtcdWhileAttached {
            steps += host.enabling(.k3s) + [.stop(.k3s)]
        }

        // A k3s that has not started yet still needs the token of its data.
        let keepsToken = host.k3s.token == nil && hasCluster
        steps += [.mark(.left)] + host.removing(HostFile.k3sConnections + [.k3sVolatile, .k3sOneServer, .k3sElections])
        steps += host.removing(keepsToken ? [] : [.k3sToken, .k3sEarlierToken, .k3sDropIn])
        if keepsToken, let unit = host.files[.k3sDropIn] {
            let lines: [Substring] = unit.split(separator: "\n").filter { !$0.hasPrefix("Environment=CATTLE_") }
            steps += host.writing(.k3sDropIn, lines.map { $0 + "\n" }.joined())
        }

        if host.k3s.isSQLiteBlocked { steps.append(.unblockSQLite) }
        if hasCluster, host.k3s.isEtcdBlocked { steps.append(.unblockEtcd) }
        // The cluster continues without this server, which must not bootstrap a second one.
        if !hasCluster, host.k3s.bootstrapsEtcd, !host.k3s.joinsEtcd { steps.append(.blockEtcd) }

        steps += host.disabling([.doctorTimer, .volatileStore, .martlet]) + [.moveAsideStore]
        steps += host.removingMetricsPort
        steps += host.removing([.dropIn, .settings, .inheritance, .invitation, .record])

        if host.installed.contains(.k3s) { steps += Self.outcomeForK3s(remainder, on: host) }
        steps += [.report(Line("store", "stopped and disabled. The backups and their key stay")), .mark(nil)]
    }

    private static func outcomeForK3s(_ remainder: Remainder, on host: HostFacts) -> [Step] {
        switch remainder {
        case .cluster(let uid, let datastore) where host.isK3sWanted:
            let others = "On each server that has left before, one after another: systemctl enable --now k3s"
            var steps: [Step] = [.start(.k3s), .checkK3s(uid: uid), .report(Line("k3s", "runs on \(datastore.title)"))]
            if datastore == .etcd, host.hasNetworkPeerURL { steps.append(.report(Line("next", others))) }
            return steps
        case .cluster(_, let datastore):
            let off = "is disabled, and stays off. To start it on \(datastore.title): systemctl enable --now k3s"
            return [.report(Line("k3s", off))]
        case .nothing where host.state.membership == .copy:
            // The user must not be told to delete the Node, which may belong to the original.
            return [.report(Line("k3s", "stopped and disabled. Stop the copy's pods with k3s-killall.sh"))]
        case .nothing:
            let gone =
                "you have drained this node, stop its pods with k3s-killall.sh. Only then, on another server: k3s "
                + "kubectl delete node \(host.nodeName)"
            guard host.mayReturnToEtcd else { return [.report(Line("k3s", "stopped and disabled. Unless \(gone)"))] }

            let way = host.wayIntoEtcd(through: host.store?.otherServers.first { !$0.isLearner })
            return [
                .report(Line("k3s", "stopped and disabled. Its pods keep running")),
                .report(
                    Line(
                        "next", "To go back to etcd, run `martletctl leave` on the other servers, and then here: \(way)"
                    )),
                .report(Line("next", "Only if this host leaves permanently: unless \(gone)")),
            ]
        }
    }
}

extension HostFacts {
    /// True if the cluster came from k3s' etcd. Once the store is moved aside, only k3s' settings show that.
    fileprivate var mayReturnToEtcd: Bool { store?.cluster.map { $0.etcdOrigin != nil } ?? k3s.asksForEtcd }

    /// True if this host has a k3s server whose cluster is the store's.
    fileprivate var hasServerOnStore: Bool { installed.contains(.k3s) && !hasK3sOwnData }
}
