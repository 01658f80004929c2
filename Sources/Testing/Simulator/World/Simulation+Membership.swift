import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// A membership change that the operator has requested and that has no response yet.
struct PendingChange {
    /// The identity of the request. The leader may make more than one proposal for it.
    var id: UInt64
    /// The member that was asked.
    var member: Int
    var sentAt: UInt64
}

/// Changes the membership. The operator asks any member, and the leader decides (`MembershipProposal`).
extension Simulation {
    /// Derives a new member's ID from its peer URL, which contains the index of its machine.
    static let addresses = MembershipProposal.Addresses(
        normalize: { $0 },
        makeIdentity: { urls in
            MemberID((0..<16).first { urls == member($0).peerURLs }.map { UInt64($0) + 1 } ?? 0)
        })

    func changeMembers() throws(Violation) {
        if let pendingChange, now < pendingChange.sentAt + 10 * Duration.second { return }
        guard let leader = machines.first(where: { $0.status == .running && $0.driver?.isLeader == true }),
            let driver = leader.driver
        else { return }

        let members = driver.core.stateMachine.published.withLock { $0.members }
        guard let (request, message) = drawChange(members) else { return }
        try ask(for: request, message, at: leader)
    }

    /// Asks any member for a change.
    func ask(for request: LeaderRequest, _ message: MemberRequest, at leader: Machine) throws(Violation) {
        let running = machines.filter { $0.status == .running && isMember($0) }
        let machine = running.isEmpty ? leader : running[random.next(in: 0..<running.count)]
        guard let driver = machine.driver else { return }
        driver.now = machine.clock.now(at: now)

        nextRequestID += 1
        pendingChange = PendingChange(id: nextRequestID, member: machine.index, sentAt: now)
        trace.note(.change, time: now, member: machine.index, message.id, 0, 0, Self.word(request))

        let proposal = MembershipProposal(request, message, addresses: Self.addresses)
        if driver.raft.leader == .none, let error = proposal.refusalWithoutLeader(membershipSituation(machine, driver))
        {
            return try respondToChange(nextRequestID, .failure(error))
        }

        let call = LeaderCall(request, deadline: driver.now + SimulatedRequests.timeoutNanoseconds)
        try begin(ForwardedCall(nextRequestID, call, .change(message), from: machine))
    }

    private static func word(_ request: LeaderRequest) -> StaticString {
        switch request {
        case .memberAdd: "add"
        case .memberPromote: "promote"
        case .memberRemove: "remove"
        default: "update"
        }
    }

    /// A member's knowledge of the others.
    func membershipSituation(_ machine: Machine, _ driver: MemberDriver) -> MembershipChecks.Situation {
        let replica = driver.core.replica
        var situation = MembershipChecks.Situation(
            driver.core.stateMachine.published.withLock { $0.table }, own: machine.id, lastIndex: replica.lastIndex,
            match: Dictionary(uniqueKeysWithValues: replica.progress.map { ($0.member, $0.progress.match) }))
        situation.isStrict = options.checksChangesStrictly

        for other in machines where other.isUp {
            guard let age = network.connectionAge(from: other.index, to: machine.index, now: now) else { continue }
            situation.noteConnection(with: other.id, ageNanoseconds: age)
        }

        if replica.isLeader, options.bug != .trustAbsent { situation.noteAbsent(replica.recoveringMembers) }
        return situation
    }

    /// Gives the operator the response to a membership change.
    func respondToChange(_ id: UInt64, _ result: Result<Bytes, RequestError>) throws(Violation) {
        if case .failure(let error) = result { try responses.changeFailed(id, error) }
        if case .failure(.membership(.unhealthy)) = result { counters.strictRefusals += 1 }
        if pendingChange?.id == id { pendingChange = nil }
    }

    private func drawChange(_ members: [ClusterMember]) -> (LeaderRequest, MemberRequest)? {
        if random.chance(oneIn: 5) {
            // Two members can draw the same URL. The second one is refused.
            let id = members[random.next(in: 0..<members.count)].id
            let host = random.next(in: 0..<4)
            return (.memberUpdate, MemberRequest(id: id.rawValue, peerURLs: ["http://moved\(host):2380"]))
        }

        if let learner = members.first(where: \.isLearner), let machine = machine(learner.id) {
            let request = MemberRequest(id: learner.id.rawValue)
            if random.chance(oneIn: 6) { return (.memberRemove, request) }
            return machine.isUp ? (.memberPromote, request) : nil
        }

        let voters = members.filter { !$0.isLearner }
        if let spare = machines.first(where: { $0.status == .absent }), voters.count < 6, !random.chance(oneIn: 4) {
            // Most new members start as learners.
            let isLearner = !random.chance(oneIn: 4)
            return (.memberAdd, MemberRequest(peerURLs: Self.member(spare.index).peerURLs, isLearner: isLearner))
        }

        guard voters.count > 2 else { return nil }
        return (.memberRemove, MemberRequest(id: voters[random.next(in: 0..<voters.count)].id.rawValue))
    }

    /// Called when an entry that changes the members is applied for the first time. From now on the new quorum counts.
    func noteConfiguration(_ applied: MemberDriver.AppliedEntry) throws(Violation) {
        guard applied.entry.kind.changesConfiguration, case .response = applied.result.outcome,
            let request = applied.entry.payload.withUnsafeBytes({ MemberChange(decoding: $0) })
        else { return }
        try responses.changeTaken(request.requestID)

        var voters = configuration.voters
        var learners = configuration.learners
        switch request.change {
        case .add(let member, _): if member.isLearner { learners.append(member.id) } else { voters.append(member.id) }
        case .promote(let id):
            counters.membersPromoted += 1
            learners.removeAll { $0 == id }
            voters.append(id)
        case .remove(let id):
            counters.membersRemoved += 1
            history.removed(id)
            learners.removeAll { $0 == id }
            voters.removeAll { $0 == id }
        case .update(let id, let urls):
            counters.membersUpdated += 1
            machine(id)?.peerURLs = urls
            return
        }

        configurations.append(ConfigurationState(voters: voters, learners: learners))
        configurationIndex = applied.entry.index
    }

    /// The newest configuration.
    var configuration: ConfigurationState { configurations[configurations.count - 1] }

    func isMember(_ machine: Machine) -> Bool {
        configuration.voters.contains(machine.id) || configuration.learners.contains(machine.id)
    }

    /// Called when a member applies an entry that changes the members.
    func changeApplied(_ applied: MemberDriver.AppliedEntry, at machine: Machine) throws(Violation) {
        let request = applied.entry.payload.withUnsafeBytes { MemberChange(decoding: $0) }
        guard let request, case .response = applied.result.outcome else { return }

        machine.updateNote()
        if case .remove(let id) = request.change, id == machine.id { machine.isRemoved = true }
        if case .add(let member, _) = request.change, let added = self.machine(member.id), added.status == .absent {
            // The operator starts the new member once the cluster knows it.
            added.status = .down
            counters.membersAdded += 1
            let known = machine.driver?.core.stateMachine.published.withLock { $0.members } ?? []
            added.flags.cluster = .joining(clusterID: Self.clusterID, members: known)
            queue.add(.start(member: added.index), at: now + time(10_000_000..<2_000_000_000))
        }
    }

    /// Ends a member that has applied its own removal. It does not start again.
    func retire(_ machine: Machine) {
        guard machine.isRemoved, machine.isUp else { return }

        trace.note(.removed, time: now, member: machine.index, machine.id.rawValue)
        abandonRequests(at: machine)
        breakWatches(at: machine)
        breakTransfers(of: machine)

        machine.die(losesPower: false)
        machine.status = .removed
        election.setIsolated(machine.id, term: nil)
    }
}
