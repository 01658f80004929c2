/// The move from k3s' SQLite to the store.
extension SetupPlanner {
    /// SQLite has the cluster until the marker says `bootstrapping`, so a rerun before that point imports it again.
    mutating func importSQLite() -> [Step] {
        cluster = host.k3s.cluster
        plan.tell("k3s", "\(host.k3s.versionPrefix)on SQLite: stop it, and import its data. Pods keep running")

        var steps: [Step] = [.mark(.importing)] + stoppingK3s + goal.recoverySteps
        steps += clearingStore() + [.importSQLite, succession]
        steps += connectingK3s + [.mark(.bootstrapping)]
        steps += configuringMember + host.enabling(.martlet) + [.startMember(.clusterInit)]
        return steps + startingServices(enabling: host.enabling(.volatileStore)) + startingK3s
    }

    /// The step that keeps k3s from starting on SQLite. If the block is moved aside with k3s' directory, it is placed
    /// again.
    var blockingSQLite: [Step] { host.k3s.isSQLiteBlocked && k3sDirectory == .kept ? [] : [.blockSQLite] }
}

/// The move from the store back to SQLite.
extension HostPlan {
    /// - Parameter isChosen: True if the user has asked for SQLite.
    mutating func giveDataToSQLite(isChosen: Bool, on host: HostFacts) throws(PlanRefusal) {
        try host.checkSQLiteLibrary()
        try host.checkWayToSQLite(isChosen: isChosen)

        tell("k3s", "stop it, and give it \(host.titleOfStore) in SQLite. Pods keep running")
        if isChosen, host.k3s.asksForEtcd || host.store?.cluster?.etcdOrigin != nil {
            steps += host.writing(.k3sSQLite, HostFile.k3sSQLite.fixedText)
        }

        // The store's file is complete only after the member has started and shut down cleanly.
        steps += host.store?.contents == nil ? [.startMember(nil)] : []
        steps += [.stop(.volatileStore), .stop(.martlet), .exportSQLite] + host.removing(HostFile.k3sConnections)
    }
}
