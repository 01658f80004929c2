/// The state in which `setup` finds a host. Each has its plan in `SetupPlanner`.
enum HostSituation: Equatable {
    /// No data are to be kept, so k3s gets an empty store.
    case empty
    /// k3s has the cluster in SQLite.
    case onSQLite
    /// k3s has the cluster in its embedded etcd.
    case onEtcd
    /// The store has the data, and the services run with the settings of their files.
    case settled
    /// The store has the data, but a command has not ended.
    case interrupted
    /// The store has the data, and a cluster that k3s has made since gives way.
    case reinstalled
    /// `join` has brought the data and the secrets.
    case joined
    /// `restore` has brought them.
    case restored

    /// Throws if a cluster would be given up without the user's word, or if data are missing.
    init(_ request: SetupRequest, on host: HostFindings) throws(Refusal) {
        let isJoining = host.unfinished?.isJoining == true
        let own: HostSituation = host.k3s.etcd == nil ? .onSQLite : .onEtcd
        if host.unfinished?.isLeavingEtcd == true || host.hasReturnedToEtcd {
            throw HostFindings.refusalOfInterruptedLeave
        }
        // A k3s that runs on the store has not been reinstalled. So a repeated --afresh gives nothing up.
        if request.startsAfresh == true, !host.isK3sAttached || own == .onEtcd || host.store == nil || isJoining {
            guard host.store?.others.isEmpty != false || isJoining else {
                throw Refusal("this member has others: run `martletctl leave` before --afresh")
            }
            self = host.hasK3sOwnData || host.unfinished == .importing && host.k3s.hasSQLite ? own : .empty
            return
        }
        switch host.unfinished {
        case .importing where host.k3s.hasSQLite: self = .onSQLite
        case .importingEtcd where own == .onEtcd: self = .onEtcd
        case .importingEtcd where host.isK3sAttached && host.store != nil: self = .interrupted
        case .emptying: self = host.hasK3sOwnData ? own : .empty
        case .founding where !host.hasK3sOwnData: self = .interrupted
        case .joined: self = .joined
        case .restored: self = .restored
        case .joining where request.key == nil || host.store?.contents == nil:
            throw Refusal(
                "a join was interrupted: repeat `martletctl join`, with a new code if need be, or give --afresh")
        case .joining: self = .interrupted
        case .left: throw HostFindings.refusalOfInterruptedLeave
        case .adopting where host.store != nil: self = host.hasK3sOwnData ? .reinstalled : .interrupted
        case nil, .trying: self = try Self.choose(request, keeping: .settled, on: host)
        default: self = try Self.choose(request, keeping: .interrupted, on: host)
        }
    }

    /// True if the store's present data stay.
    var keepsStore: Bool { self != .empty && !isImport }
    var isImport: Bool { self == .onSQLite || self == .onEtcd }
    var isInherited: Bool { self == .joined || self == .restored }

    /// - Parameter kept: The situation if the store's data stay, and k3s has no others.
    private static func choose(
        _ request: SetupRequest, keeping kept: HostSituation, on host: HostFindings
    ) throws(Refusal) -> HostSituation {
        let own: HostSituation = host.k3s.etcd == nil ? .onSQLite : .onEtcd
        guard let store = host.store else {
            try host.checkNoStoreIsLost()
            try host.checkK3sDataAreFound()
            return host.hasK3sOwnData ? own : .empty
        }
        // With the block in its place, k3s has only lost Martlet's settings.
        if host.isK3sAttached || host.k3s.isSQLiteBlocked, own != .onEtcd { return kept }
        if request.startsAfresh == false { return host.hasK3sOwnData ? .reinstalled : kept }
        let isAlone = store.others.isEmpty
        if host.hasK3sOwnData {
            let isEmpty = store.contents?.keyCount == 0 || store.cluster?.keyCount == 0
            guard isAlone, isEmpty else { throw host.refusalOfTwoClusters(isAlone: isAlone) }
            try host.checkK3sDataAreFound()
            return own
        }
        // The uninstaller of k3s takes Martlet's files in /etc/rancher with it.
        let wasAttached = store.contents?.hasK3sData ?? (host.record?.k3sToken.isEmpty == false)
        if !wasAttached { try host.checkK3sDataAreFound() }
        guard wasAttached, isAlone else { return kept }
        let situation = "k3s was removed, and the store still has \(host.titleOfStore)"
        var refusal = Refusal("\(situation). --afresh sets the store's data aside, and --no-afresh gives them to k3s")
        refusal.offer = Refusal.Offer(question: "\(situation). Set that aside, and start afresh?", startsAfresh: true)
        throw refusal
    }
}

extension HostFindings {
    /// True if an interrupted `leave` has given the store's data to k3s' etcd already.
    var hasReturnedToEtcd: Bool { unfinished == .returning(.etcd) && k3s.etcd != nil }

    /// For a host whose data directory is empty.
    fileprivate func checkNoStoreIsLost() throws(Refusal) {
        if record == nil, !isK3sAttached, k3s.etcd != nil { return }
        if record == nil, k3s.hadEtcd, k3s.isSQLiteBlocked {
            throw Refusal(
                "this server has left k3s' etcd. Run `martletctl setup` and `martletctl invite` on the server that has "
                    + "stayed, and its command here. To go back to etcd instead: \(wayIntoEtcd(through: nil))")
        }
        guard record != nil || k3s.isSQLiteBlocked || isK3sAttached && k3s.token != nil else { return }
        throw Refusal(
            "\(HostPath.data) has lost its data. Mount its disk. If that is lost, run `martletctl invite --replace "
                + "\(settings[Settings.name] ?? hostName)` on another member, or without one `martletctl restore`. "
                + "`martletctl setup --afresh` begins an empty cluster")
    }

    /// Throws if k3s has a cluster that is not where its settings say.
    fileprivate func checkK3sDataAreFound() throws(Refusal) {
        let remedy = "Mount their disk, or name their folder with `data-dir` in \(k3s.settingsFile)"
        if k3s.etcd != nil { return }
        if k3s.hasSQLite {
            guard let served = k3s.servedUID, let found = k3s.cluster, served != found.uid else { return }
            throw Refusal(
                "k3s serves the cluster \(served.prefix(8)), but \(layout.sqlite) has \(titleOfK3sData), so its data are "
                    + "elsewhere. \(remedy)")
        }
        guard installed.contains(.k3s), k3s.hasRun || k3s.token != nil else { return }
        throw Refusal(
            "k3s has run on this host, but its data are not in \(layout.sqlite). \(remedy). --afresh begins an empty "
                + "cluster, which ends all pods")
    }

    fileprivate func refusalOfTwoClusters(isAlone: Bool) -> Refusal {
        let situation = "k3s has \(titleOfK3sData) in \(k3sDatastoreName), and the store has \(titleOfStore)"
        let toStore = "--no-afresh gives k3s the store's data, and sets its own aside"
        // The same UID means that SQLite is a copy of long ago.
        guard isAlone, k3s.cluster?.uid == nil || k3s.cluster?.uid != store?.cluster?.uid else {
            var refusal = Refusal("\(situation). \(toStore)" + (isAlone ? ". --afresh does the opposite" : ""))
            refusal.offer = Refusal.Offer(
                question: "\(situation). Set k3s' \(k3sDatastoreName) aside, and give it the store's data?",
                startsAfresh: false)
            return refusal
        }
        var refusal = Refusal("\(situation). --afresh imports k3s' data, and sets the store's aside. \(toStore)")
        refusal.offer = Refusal.Offer(
            question: "\(situation). Set the store's data aside, and import those of k3s?", startsAfresh: true)
        return refusal
    }
}
