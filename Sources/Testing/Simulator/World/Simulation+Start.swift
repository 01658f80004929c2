import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Synchronization

/// Runs the steps of `StartPlan`, as `StartSteps` does in production. Peers respond at once or not at all.
extension Simulation {
    enum StartOutcome {
        case serves(MemberParts)
        /// The start waits for a peer, or ends and is repeated by a service manager.
        case waits
        case refuses(StartRefusal)
    }

    /// - Throws: a `Violation`, or the error that ends the process.
    func open(_ machine: Machine) throws -> StartOutcome {
        try machine.fileSystem.createDirectory(Machine.dataDirectory)
        if options.bug == .forceAgain { try machine.markers.clear(.forced) }
        if let outcome = prepareKeys(of: machine) { return outcome }

        var flags: StartFacts.Flags = machine.flags.facts
        // The list that a joining member was given has no name for it yet.
        flags.name = machine.flags.joiningName ?? Self.member(Int(machine.id.rawValue) - 1).name
        flags.key = machine.keys?.key
        let start = MemberStart(
            machine.options, flags: flags, after: machine.reasonToStart, fileSystem: machine.fileSystem)

        while true {
            let step: StartStep = start.next()
            switch step {
            case .serve:
                beginIdentity(of: machine, start.facts)
                return .serves(try start.serve(random: &machine.random))
            case .refuse(let refusal):
                if case .nobodyResponds = refusal.cause { return .waits }
                if case .notAdded = refusal.cause { return .waits }
                return .refuses(refusal)
            case .join(let cluster, recovers: true), .moveAside(let cluster?, _): machine.note = cluster
            default: break
            }

            try start.execute(step, random: &machine.random)
            guard try complete(step, of: start, at: machine) else { return .waits }
        }
    }

    /// Runs the part of a step that needs the simulated machine or its peers. Returns false if the step waits for a
    /// peer.
    private func complete(_ step: StartStep, of start: MemberStart, at machine: Machine) throws -> Bool {
        switch step {
        case .settleLayout: start.facts.layout = .ours
        case .look:
            try start.inspect(
                at: .success(machine.openBackend(bug: options.bug)), verifiesAll: machine.needsRepair,
                noted: machine.note, allowsRepair: true)
        case .ask(let question): ask(question, for: machine, &start.facts)
        case .fetchStore: return try repair(machine)
        case .moveAside:
            machine.logDamage = nil
            machine.replaceStore(by: MemoryBackend())
            forget(machine)
        case .giveWay: counters.foundersDisplaced += 1
        case .ignoreForce(.clusterMayRun): counters.forcesIgnored += 1
        case .force: counters.forcedClusters += 1
        default: break
        }
        return true
    }

    /// The running machines that have a link to and from `machine`, beginning with a random one.
    func reachable(from machine: Machine) -> [Machine] {
        let first: Int = random.next(in: 0..<machines.count)
        return machines.indices.map { machines[(first + $0) % machines.count] }.filter { other in
            other.index != machine.index && other.status == .running
                && !network.isCut(from: machine.index, to: other.index)
                && !network.isCut(from: other.index, to: machine.index)
        }
    }

    private func ask(_ question: StartQuestion, for machine: Machine, _ facts: inout StartFacts) {
        let reachable: [Machine] = reachable(from: machine)
        switch question {
        case .namedPeers:
            let proposed: Membership = machine.flags.proposed
            let named: [Machine] = reachable.filter { other in
                machine.flags.facts.joins || proposed.members.contains { $0.id == other.id }
            }
            facts.peers.proposed = proposed
            facts.peers.named = StartFacts.Responses(named.compactMap { $0.membership(of: machine.id) })
        case .callers:
            let callers: [Membership] = reachable.compactMap { $0.membership(of: machine.id) }.filter { $0.own != nil }
            facts.peers.callers = StartFacts.Responses(options.bug == .foundUnasked ? [] : callers)
        case .ownAddress: surveyAddress(of: machine, &facts)
        }
    }
}

extension Machine {
    /// This process's response to a member that asks for the members; nil without a process.
    func membership(of asker: MemberID) -> Membership? {
        guard let core = driver?.core else { return nil }
        let applied: [ClusterMember] = core.stateMachine.published.withLock { $0.members }
        var cluster = Membership(
            clusterID: core.identity.clusterID, memberID: asker,
            bootstrap: core.stateMachine.bootstrap.load(ordering: .relaxed),
            members: applied.isEmpty ? core.recovery.firstMembers : applied)

        cluster.hasData = core.replica.lastIndex > Bootstrap.position.index
        cluster.hasLeader = core.replica.leader != .none
        return cluster
    }

    /// Keeps the members in the repair note up to date, as `RepairMonitor` does in production.
    func updateNote() {
        guard let driver, driver.core.store.appliedIndex > .zero, let known = membership(of: id) else { return }
        if !known.others.isEmpty || note != nil { note = known }
    }

    /// The reason for this start. A store with a wrong state opens without an error, so only the previous run can
    /// report that it needs a repair.
    fileprivate var reasonToStart: StartFacts.PreviousRun {
        needsRepair && (wrongSince != nil || !hasCorruptValue) ? .storeDiffers : previousRun
    }
}
