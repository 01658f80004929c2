/// What `setup` makes of a host's state and the user's choice. Each case has its plan in `SetupPlanner`.
enum HostSituation: Equatable {
    /// No data is to be kept, so k3s gets an empty store.
    case empty
    /// k3s has the cluster in SQLite.
    case onSQLite
    /// k3s has the cluster in its embedded etcd.
    case onEtcd
    /// The store has the data, and the services run with the settings of their files.
    case settled
    /// The store has the data, but a command has not finished.
    case interrupted
    /// The store has the data, and it replaces a cluster that k3s has created since.
    case reinstalled
    /// `join` has brought the data and the secrets.
    case joined
    /// `restore` has brought the data and the secrets.
    case restored

    /// Throws if a cluster would be abandoned without the user's consent, or if data is missing.
    init(_ request: SetupRequest, on host: HostFacts) throws(PlanRefusal) {
        let state = host.state
        let withoutStore: HostSituation = host.k3sOwnDatastore.map(Self.importing) ?? .empty

        // The order matters: `--afresh` overrides all the cases that follow it.
        switch state.progress {
        case .leavingEtcd, .returnedToEtcd: throw HostFacts.refusalOfInterruptedLeave
        case .joining where request.startsAfresh == true: self = withoutStore
        case _ where request.startsAfresh == true && host.canStartAfresh:
            guard state.membership != .amongOthers else {
                throw PlanRefusal("this member has peers: run `martletctl leave` before --afresh")
            }
            self = state.progress == .importing(.sqlite) ? .onSQLite : withoutStore
        case .importing(let datastore): self = .importing(datastore)
        case .emptying: self = withoutStore
        case .bootstrapping where !host.hasK3sOwnData: self = .interrupted
        case .joined: self = .joined
        case .restored: self = .restored
        case .joining where request.key == nil || host.store?.contents == nil:
            throw PlanRefusal(
                "a join was interrupted: repeat `martletctl join`, with a new join code if necessary, or give --afresh")
        case .joining: self = .interrupted
        case .left: throw HostFacts.refusalOfInterruptedLeave
        case .adopting where host.store != nil: self = host.hasK3sOwnData ? .reinstalled : .interrupted
        case .idle, .untried: self = try Self.choose(request, keeping: .settled, on: host)
        case .changing, .adopting, .bootstrapping, .importAbandoned, .importedEtcd, .restoring, .leaving:
            self = try Self.choose(request, keeping: .interrupted, on: host)
        }
    }

    /// True if the store keeps its present data.
    var keepsStore: Bool { self != .empty && !isImport }
    var isImport: Bool { self == .onSQLite || self == .onEtcd }
    var isInherited: Bool { self == .joined || self == .restored }

    private static func importing(_ datastore: K3sDatastore) -> HostSituation {
        datastore == .etcd ? .onEtcd : .onSQLite
    }

    /// Decides by the holder of the data, where no command under way has decided already.
    ///
    /// - Parameter kept: The situation if the store's data stays, and k3s has no other.
    private static func choose(
        _ request: SetupRequest, keeping kept: HostSituation, on host: HostFacts
    ) throws(PlanRefusal) -> HostSituation {
        let state = host.state
        switch state.holder {
        case .nobody:
            try host.checkK3sDataIsFound()
            return .empty
        case .k3s(let datastore):
            try host.checkK3sDataIsFound()
            return importing(datastore)
        case .formerEtcdPeers: throw host.refusalAfterLeavingEtcd
        case .lostStore: throw host.refusalOfLostStore
        case .store: return kept
        case .both where request.startsAfresh == false: return .reinstalled
        case .both(let datastore):
            let isAlone = state.membership == .alone
            let isEmpty = host.store?.contents?.keyCount == 0 || host.store?.cluster?.keyCount == 0
            guard isAlone, isEmpty else { throw host.refusalOfTwoClusters(isAlone: isAlone) }
            try host.checkK3sDataIsFound()
            return importing(datastore)
        case .detachedStore where request.startsAfresh == false: return kept
        case .detachedStore:
            // k3s' uninstaller removes Martlet's files in /etc/rancher, so only the store or the record shows an
            // earlier k3s.
            let wasAttached = host.store?.contents?.hasK3sData ?? (host.record?.k3sToken.isEmpty == false)
            if !wasAttached { try host.checkK3sDataIsFound() }
            if wasAttached, state.membership == .alone { throw host.refusalOfRemovedK3s }
            return kept
        }
    }
}

extension HostFacts {
    /// False for a k3s that runs on the store, and so has not been reinstalled. A repeated `--afresh` then discards
    /// nothing.
    fileprivate var canStartAfresh: Bool { state.holder != .store || !isK3sAttached }

    fileprivate var refusalAfterLeavingEtcd: PlanRefusal {
        PlanRefusal(
            "this server has left k3s' etcd. Finish `martletctl setup` on the server that has stayed, run `martletctl "
                + "invite` there, and its command here. To go back to etcd instead: \(wayIntoEtcd(through: nil))")
    }

    fileprivate var refusalOfLostStore: PlanRefusal {
        PlanRefusal(
            "\(HostPath.data) has lost its data. Mount its disk. If that disk is lost, run `martletctl invite "
                + "--replace \(memberName)` on another member, or `martletctl restore` if there is no other member. "
                + "`martletctl setup --afresh` creates an empty cluster")
    }

    fileprivate var refusalOfRemovedK3s: PlanRefusal {
        let situation = "k3s was removed, and the store still has \(titleOfStore)"
        var refusal = PlanRefusal(
            "\(situation). --afresh moves the store's data aside, and --no-afresh gives it to k3s")
        refusal.offer = PlanRefusal.Offer(
            question: "\(situation). Move that aside, and start afresh?", startsAfresh: true)
        return refusal
    }

    /// Throws if k3s has a cluster that is not where its settings say.
    fileprivate func checkK3sDataIsFound() throws(PlanRefusal) {
        let remedy = "Mount the disk with that data, or name its directory with `data-dir` in \(k3s.settingsFile)"
        if k3s.etcd != nil { return }
        if k3s.hasSQLite {
            guard let served = k3s.servedUID, let found = k3s.cluster, served != found.uid else { return }
            throw PlanRefusal(
                "k3s serves the cluster \(served.prefix(8)), but \(layout.sqlite) has \(titleOfK3sData), so its data "
                    + "is elsewhere. \(remedy)")
        }

        guard installed.contains(.k3s), k3s.hasRun || k3s.token != nil else { return }
        throw PlanRefusal(
            "k3s has run on this host, but its data is not in \(layout.sqlite). \(remedy). --afresh creates an empty "
                + "cluster, which stops all pods")
    }

    fileprivate func refusalOfTwoClusters(isAlone: Bool) -> PlanRefusal {
        let situation = "k3s has \(titleOfK3sData) in \(k3sDatastoreName), and the store has \(titleOfStore)"
        let toStore = "--no-afresh gives k3s the store's data, and moves k3s' own data aside"

        // The same UID means that k3s' own datastore is an outdated copy of the store.
        let isOutdatedCopy = k3s.cluster?.uid != nil && k3s.cluster?.uid == store?.cluster?.uid
        guard isAlone, !isOutdatedCopy else {
            var refusal = PlanRefusal("\(situation). \(toStore)" + (isAlone ? ". --afresh does the opposite" : ""))
            refusal.offer = PlanRefusal.Offer(
                question: "\(situation). Move k3s' \(k3sDatastoreName) aside, and give it the store's data?",
                startsAfresh: false)
            return refusal
        }

        var refusal = PlanRefusal(
            "\(situation). --afresh imports k3s' data, and moves the store's data aside. \(toStore)")
        refusal.offer = PlanRefusal.Offer(
            question: "\(situation). Move the store's data aside, and import k3s' data?", startsAfresh: true)
        return refusal
    }
}
