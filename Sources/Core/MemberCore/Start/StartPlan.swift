// Decides how a member starts: facts go in, and one step comes out. The server and the simulator execute the step
// (`MemberStart`), and ask again until the member serves or refuses.
//
// In a cluster with join tokens, the steps of StartPlan+Authority.swift come first. Pure; any thread.
//
// Invariants:
// - A member that may have forgotten a vote or an acknowledgement recovers before it votes.
// - A member with an empty directory bootstraps a cluster only after it has asked every reachable peer. With
//   `--bootstrap-needs-all`, every peer must have responded.
// - No step removes data. Files are moved aside.

import MartletPrimitives
import MartletStateMachine
import MartletWriteAheadLog

/// See the head of this file.
package struct StartPlan {
    private let facts: StartFacts
    private let disk: StartFacts.Disk

    package static func next(_ facts: StartFacts) -> StartStep {
        switch facts.layout {
        case .unsettled: return .settleLayout
        case .etcd: return .convert
        case .ours: break
        }

        if facts.previousRun == .snapshotReceived { return .installSnapshot }
        guard let disk = facts.disk else { return .look }
        return StartPlan(facts: facts, disk: disk).step
    }

    private var step: StartStep {
        if case .unusable(let text) = disk.store { return refuse(.unusable(text)) }
        if case .unusable(let text) = disk.log { return refuse(.unusable(text)) }
        if let step = flagLeftOn ?? ownership { return step }

        switch (disk.store, disk.log) {
        case (.lost(let text), _): return withoutStore(text)
        case (.sound, .lost(let text)): return withoutLog(text)
        case (.sound, .missing): return withoutLog("the log is missing")
        case (.sound, _): return withData
        case (_, .sound): return withoutStore("the store is empty")
        case (_, .lost(let text)): return emptyWithoutLog(text)
        default: return empty
        }
    }

    private var flags: StartFacts.Flags { facts.flags }
    private var peers: StartFacts.Peers { facts.peers }
    private var known: Membership? { facts.known }
    private var hasOthers: Bool { known?.others.isEmpty == false }
    private var knowsOfLoss: Bool { !disk.markers.isDisjoint(with: [.recovering, .lossAccepted]) }

    private func refuse(_ cause: StartRefusal.Cause) -> StartStep { .refuse(StartRefusal(cause, member: known?.own)) }

    // MARK: --force-new-cluster

    /// Handles a `--force-new-cluster` that was left in the settings. The flag is meant for one start. A second force
    /// would remove the members that have joined since, and lose the writes that they acknowledged while this member
    /// was down.
    private var flagLeftOn: StartStep? {
        let isLeftOn: Bool = disk.markers.contains(.forced)
        if flags.force == .absent { return isLeftOn ? .forgetForce : nil }
        guard flags.force == .given else { return nil }

        guard isLeftOn else {
            // If both the log and the repair note are lost, the marker may have been lost with their directory.
            guard case .lost = disk.log, disk.noted == nil, hasOthers else { return nil }
            return .ignoreForce(.doubt)
        }

        if disk.store == .empty { return .ignoreForce(.empty) }
        guard hasOthers || disk.hasUncommittedChange else { return .ignoreForce(.alone) }
        guard disk.store == .sound, disk.log == .sound, !knowsOfLoss else { return .ignoreForce(.doubt) }
        // Another force is allowed if no other member has ever started. Adding such a member can cost the quorum, and
        // it has no writes to lose.
        return disk.mayOthersHaveStarted ? .ignoreForce(.clusterMayRun) : nil
    }

    // MARK: Whose data is this?

    /// Keeps a member from running on files that are not its own, before any step changes them.
    private var ownership: StartStep? {
        guard let known else { return nil }

        if let bootstrap = flags.tokenBootstrap, disk.store != .empty {
            // The token would be ignored, and a copy of a sole member's disk would serve as a second cluster.
            if let name = known.own?.name, !name.isEmpty, name != flags.name { return refuse(.joinOnDisk(of: name)) }
            if known.isOtherBootstrap(bootstrap) { return refuse(.tokenOfOtherHistory) }
        }

        // A forced member leaves the others, so it needs neither their trust nor its address.
        guard flags.force != .given else { return nil }
        if facts.previousRun == .superseded { return .giveWay(.superseded) }
        if facts.previousRun == .outgrown { return .giveWay(.outgrown) }

        if disk.markers.contains(.outgrown) { return refuse(.outgrown(isForceLeftOn: flags.force == .settled)) }
        if disk.markers.contains(.superseded) { return refuse(.superseded(isForceLeftOn: flags.force == .settled)) }
        if disk.markers.contains(.displaced) { return refuse(.displaced(isForceLeftOn: flags.force == .settled)) }

        guard hasOthers, let own = known.own else { return nil }
        if let key = flags.key, disk.store == .sound, own.key != key {
            return refuse(own.key.isEmpty ? .authorityNeedsSoleMember(count: known.members.count) : .lostKey)
        }
        return address(of: own)
    }

    /// Ensures that only one process runs as this member (`AddressSurvey`).
    private func address(of own: ClusterMember) -> StartStep? {
        if peers.ownAddress == .notAsked {
            switch facts.previousRun {
            case .none, .addressInDoubt: return .ask(.ownAddress)
            default: return nil
            }
        }

        // The recovery begins before a refusal, because a later start may find nobody who knows of the other disk.
        if facts.isDuplicate, facts.canBeginRecovery {
            let reason: String =
                facts.predatesMove
                ? "this disk is from before the member's move to another address"
                : "the member runs on another disk"
            return .beginRecovery(reason: reason)
        }
        guard peers.ownAddress == .answered else { return nil }

        var holder: ClusterMember = own
        if !peers.recordedURLs.isEmpty {
            holder.peerURLs = peers.recordedURLs
        }
        return .refuse(StartRefusal(facts.predatesMove ? .oldMachine : .clone, member: holder))
    }

    // MARK: Repairs

    /// Returns why this member may not repair itself from the others, or nil if it may.
    ///
    /// - Parameter hasDonors: true if another member could supply the lost data.
    private func obstacle(hasDonors: Bool) -> StartRefusal.Obstacle? {
        if !hasDonors { return known == nil ? .unknownPeers : .alone }
        if flags.force == .given { return .forced }
        if !flags.repairs { return .switchedOff }
        return disk.allowsRepair ? nil : .tooOften
    }

    private func withoutStore(_ text: String) -> StartStep {
        if let obstacle = obstacle(hasDonors: hasOthers) { return refuse(.loss(text, obstacle)) }

        switch disk.log {
        case .lost(let other): return .moveAside(known, reason: "\(text); \(other)")
        case .missing: return .moveAside(known, reason: text)
        default:
            // The log holds the member's votes and acknowledgements, so the new store must come from the log's cluster.
            guard disk.logOwner == known?.owner else { return refuse(.loss(text, .unknownPeers)) }
            return .fetchStore(reason: text, isUsable: false)
        }
    }

    private func withoutLog(_ text: String) -> StartStep {
        // Only a voter can lead, and so bring the entries back.
        let hasDonors: Bool = known?.others.contains { !$0.isLearner } == true
        if let obstacle = obstacle(hasDonors: hasDonors) { return refuse(.loss(text, obstacle)) }

        guard let known, known.memberID != .none else { return refuse(.loss(text, .unknownMember)) }
        return .replaceLog(known, reason: text)
    }

    /// Handles a lost log beside an empty store. That needs a recovery too, because a member that waits for its first
    /// snapshot may have voted already.
    private func emptyWithoutLog(_ text: String) -> StartStep {
        if let obstacle = obstacle(hasDonors: hasOthers || flags.joins) { return refuse(.loss(text, obstacle)) }
        return .moveAside(known, reason: text)
    }

    // MARK: A sound store and log

    private var withData: StartStep {
        switch facts.previousRun {
        case .met(let cluster) where facts.origin != nil:
            // A sole founder may have taken writes, which only the operator can give up.
            guard hasOthers, flags.repairs else { return .giveWay(.displaced) }
            return .moveAside(cluster, reason: "cluster \(cluster.clusterID.hex()) knows this member from before")
        case .logLost(let text):
            return flags.repairs ? .beginRecovery(reason: text) : refuse(.loss(text, .switchedOff))
        case .storeDiffers where obstacle(hasDonors: hasOthers) == nil && disk.noted != nil:
            return .fetchStore(reason: "it differs from the majority's", isUsable: true)
        default: break
        }

        guard flags.force == .given else { return .serve }
        return known?.own == nil ? refuse(.removedBeforeForce) : .force
    }

    // MARK: An empty store

    private var empty: StartStep {
        if disk.log == .waiting {
            if flags.force == .given { return refuse(.nothingToForce) }
            if facts.joined != nil { return .serve }
            // By setting flags that name another cluster, the operator has given up this one.
            if facts.previousRun == .nobodyHasData, known.flatMap(flags.successor) != nil { return .beginAnew }
        }

        if knowsOfLoss, hasOthers, let known { return entering(.join(known, recovers: false)) }
        guard let proposed = peers.proposed else { return .ask(.namedPeers) }

        // An interrupted bootstrap leaves an untouched log that matches the flags. Any other untouched log, such as
        // that of a restore, has lost its store.
        if disk.log == .untouched, disk.logOwner != proposed.owner || flags.joins { return refuse(.logWithoutStore) }

        let responses: [Membership] = peers.named.clusters + (peers.callers?.clusters ?? [])
        if let cluster = responses.first(where: \.hasServed) { return rejoining(cluster) }
        return flags.joins ? joining(proposed, responses) : bootstrap(proposed)
    }

    /// The flags join a cluster, and no peer knows that this member has served.
    private func joining(_ proposed: Membership, _ responses: [Membership]) -> StartStep {
        if let cluster = responses.first(where: { $0.own != nil }) { return entering(.join(cluster, recovers: false)) }

        // The flags may name only members that have left.
        if flags.expectsCallers, peers.callers == nil { return .ask(.callers) }
        guard !peers.named.clusters.isEmpty else { return refuse(.nobodyResponds(peers.named.trouble)) }
        return refuse(.notAdded(peerURLs: proposed.own?.peerURLs ?? []))
    }

    /// The flags create a cluster, and no peer knows that this member has served.
    private func bootstrap(_ proposed: Membership) -> StartStep {
        if flags.needsAllPeers, !hasOthers, let step = insteadOfBootstrap(proposed) { return step }

        // A member that was added to a running cluster must not create another. It has no name in that cluster until it
        // starts, which distinguishes it from a founder.
        let added: Membership? =
            peers.named.clusters.first {
                $0.hasData && $0.clusterID != proposed.clusterID && $0.own?.isStarted == false
            }
            ?? peers.callers?.clusters.first { $0.hasData && $0.own != nil }
        if let added { return refuse(.added(added.memberID)) }
        if hasOthers, let known { return rejoining(known) }

        // The flags of a cluster's first member name no peers, even after the cluster has grown. A sole founder would
        // serve at once, so it first listens for members that dial its address.
        if proposed.others.isEmpty, flags.expectsCallers {
            guard let callers = peers.callers else { return .ask(.callers) }
            if !callers.trouble.isEmpty { return refuse(.calledByStranger(callers.trouble)) }
        }

        // A repair note, even an unreadable one, shows that this member has belonged to a cluster.
        if disk.hasUnreadableNote { return refuse(.clusterUnknown) }
        guard knowsOfLoss || disk.log == .waiting else { return entering(.found(proposed)) }
        return proposed.others.isEmpty ? refuse(.clusterUnknown) : entering(.join(proposed, recovers: false))
    }

    /// Keeps a majority of empty members from creating a cluster beside a member that has data. Returns nil if all
    /// others are empty, or if this member is merely late for a cluster that already has a leader.
    private func insteadOfBootstrap(_ proposed: Membership) -> StartStep? {
        if proposed.others.isEmpty { return nil }
        guard peers.named.isConclusive else { return .ask(.namedPeers) }

        let holders: [Membership] = peers.named.clusters.filter(\.hasData)
        let isLate: Bool = holders.contains { $0.hasLeader && $0.owner == proposed.owner }
        if holders.isEmpty || isLate { return nil }

        // A peer that was just restored has data, but does not know that any member has served.
        guard let cluster = holders.first(where: { $0.own != nil }) else { return refuse(.notListed) }
        return rejoining(cluster)
    }

    /// Rejoins a cluster in which this member has served. The member must recover first, because its vote could elect a
    /// leader that lacks writes which it has acknowledged.
    private func rejoining(_ cluster: Membership) -> StartStep {
        if knowsOfLoss { return entering(.join(cluster, recovers: false)) }
        guard flags.repairs else { return .refuse(StartRefusal(.wiped(cluster.memberID), member: cluster.own)) }
        return entering(.join(cluster, recovers: true))
    }

    /// Returns `step` once `--force-new-cluster` is settled. An empty member has nothing to force.
    private func entering(_ step: StartStep) -> StartStep { flags.force == .given ? .ignoreForce(.empty) : step }
}
