/// What the start asks of the network.
package enum StartQuestion: Sendable, CaseIterable {
    /// Works out the cluster that the flags name, and asks its other members what they know of this one.
    /// If the plan asks a second time, the member waits until the responses are conclusive.
    case namedPeers
    /// Listens for members that dial this one's address, and asks them the same.
    case callers
    /// Asks the peers for this member's recorded peer URL, and whether another process responds there as this member.
    case ownAddress
}

/// One step of the start. Each is safe to repeat after a crash.
package enum StartStep: Sendable, Equatable {
    package enum ReasonToIgnore: Sendable {
        /// There is no data to make a cluster of.
        case empty
        /// The flag was left on, and there is no other member to remove.
        case alone
        /// The flag was left on, and another member may have started since the last force.
        case clusterMayRun
        /// The files that would tell whether the flag was left on, or what has happened since, are lost or restored.
        case doubt
    }

    /// Completes interrupted conversions, and moves the files of an earlier release.
    case settleLayout
    /// Converts etcd's files.
    case convert
    /// Replaces the store by the received snapshot.
    case installSnapshot
    /// Opens the store and the log, and reads the markers.
    case look
    case ask(StartQuestion)
    /// Bootstraps a new cluster with these members.
    case found(Membership)
    /// Begins a log that waits for a snapshot. A member that `recovers` has served before, and must not vote yet.
    case join(Membership, recovers: Bool)
    /// Replaces the store by another member's. If the old one `isUsable`, the member does not wait for ever.
    case fetchStore(reason: String, isUsable: Bool)
    /// Moves the log aside, and begins a recovery with a new log after the store's last entry.
    case replaceLog(Membership, reason: String)
    /// Moves the log and the store aside, and begins a recovery in this cluster; nil if the flags must name it.
    case moveAside(Membership?, reason: String)
    /// Begins a recovery with the present files.
    case beginRecovery(reason: String)
    /// Stops waiting for a cluster whose members are all empty, so that the flags can create a new cluster.
    case beginAnew
    /// Records, by a marker, that this member must not serve beside another cluster.
    case giveWay(StartMarker)
    /// Records that this start is without `--force-new-cluster`.
    case forgetForce
    case ignoreForce(ReasonToIgnore)
    /// Removes all other members.
    case force
    case serve
    case refuse(StartRefusal)
}

extension StartStep {
    /// The steps without their values. The raw value names a step in the log.
    package enum Kind: String, CaseIterable, Sendable {
        case settleLayout, convert, installSnapshot, look, askNamedPeers, askCallers, askOwnAddress, found, join
        case fetchStore, replaceLog
        // Earlier releases log the step under this name.
        case moveAside = "setAside"
        case beginRecovery, beginAnew, giveWay, forgetForce, ignoreForce, force
        case serve, refuse
    }

    package var kind: Kind {
        switch self {
        case .settleLayout: .settleLayout
        case .convert: .convert
        case .installSnapshot: .installSnapshot
        case .look: .look
        case .ask(.namedPeers): .askNamedPeers
        case .ask(.callers): .askCallers
        case .ask(.ownAddress): .askOwnAddress
        case .found: .found
        case .join: .join
        case .fetchStore: .fetchStore
        case .replaceLog: .replaceLog
        case .moveAside: .moveAside
        case .beginRecovery: .beginRecovery
        case .beginAnew: .beginAnew
        case .giveWay: .giveWay
        case .forgetForce: .forgetForce
        case .ignoreForce: .ignoreForce
        case .force: .force
        case .serve: .serve
        case .refuse: .refuse
        }
    }
}
