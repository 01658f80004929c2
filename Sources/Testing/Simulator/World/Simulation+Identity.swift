import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Synchronization

/// Runs `IdentityTurn`, as `IdentityMonitor` does in production. Each action waits for a random time, and its
/// exchanges then take no time.
extension Simulation {
    /// Begins the turn's run for a member that is about to serve.
    func beginIdentity(of machine: Machine, _ facts: StartFacts) {
        var facts: StartFacts = facts
        if options.bug == .ignoreLoggedMove { facts.disk?.storedIndex = .zero }

        var settings = IdentityTurn.Options(facts)
        settings.hasJoinTokens = machine.keys != nil
        settings.listenURLs = machine.peerURLs
        settings.isLocal = { [urls = machine.urlsInFlags] in urls.contains($0) }

        let time: UInt64 = machine.clock.now(at: now)
        if machine.previousRun == .none { machine.identity = IdentityTurn() }
        machine.identity.begin(settings, now: time)
        machine.nextRound = machine.identity.nextRound(now: time)
        if usesAddresses { scheduleLinkCheck(machine) }
    }

    /// Answers `StartQuestion.ownAddress`.
    func surveyAddress(of machine: Machine, _ facts: inout StartFacts) {
        guard usesAddresses, let known = facts.known else {
            facts.peers.ownAddress = .silent
            return
        }

        var own: MemberIntroduction = machine.introduction(in: known)
        own.index = facts.disk?.storedIndex ?? .zero
        facts.peers.note(complete(AddressSurvey(own), at: machine)) { machine.urlsInFlags.contains($0) }

        if options.bug == .trustClone { facts.peers.ownAddress = .silent }
        if options.bug == .trustOldDisk { facts.peers.predatesMove = false }
    }

    // MARK: Events

    /// Runs the turn, and schedules its actions.
    @discardableResult
    func tell(_ machine: Machine, _ event: IdentityEvent) -> [IdentityAction] {
        guard let applied = machine.appliedIntroduction else { return [] }

        let actions: [IdentityAction] = machine.identity.step(event, applied: applied, now: machine.clock.now(at: now))
        for action in actions {
            let time: UInt64 = now + time(100_000..<50_000_000)
            queue.add(.identity(member: machine.index, incarnation: machine.incarnation, action), at: time)
        }
        return actions
    }

    func scheduleLinkCheck(_ machine: Machine) {
        let time: UInt64 = now + time(100_000_000..<500_000_000)
        queue.add(.linkCheck(member: machine.index, incarnation: machine.incarnation), at: time)
    }

    /// Offers connections to the peers that do not dial this process, and begins a round if one is due.
    func checkLinks(of machine: Machine) {
        guard let own = machine.introduction, let replica = machine.driver?.core.replica else { return }
        scheduleLinkCheck(machine)
        guard machine.status == .running else { return }

        let linked: [MemberID] = own.cluster.others.map(\.id).filter { route(from: machine, to: $0) != nil }
        for peer in linked.compactMap({ dialled($0, by: machine) }) where dialled(machine.id, by: peer) !== machine {
            for case .lend in tell(machine, .borrower(peer.id, isRepairing: options.bug == .lendUnasked)) {
                peer.lenders[machine.id] = machine.index
            }
        }

        let time: UInt64 = machine.clock.now(at: now)
        guard time >= machine.nextRound else { return }
        tell(machine, .round(linked: linked, former: [], lastIndex: replica.lastIndex))
        machine.nextRound = machine.identity.nextRound(now: time)
    }

    /// Handles a message to a member of another cluster.
    func noteCall(of receiver: Machine, from sender: Machine) {
        guard options.bug != .keepBootstrap, let caller = sender.introduction?.cluster else { return }
        tell(receiver, .caller(caller, urls: sender.peerURLs, expected: receiver.id))
    }

    // MARK: Actions

    func execute(_ action: IdentityAction, at machine: Machine) {
        guard let own = machine.introduction else { return }

        switch action {
        case .dial(let dial):
            let holder: Machine? = holder(of: dial.url, dialledBy: machine)
            let contact = Meeting.Contact.dialled(dial.url, key: holder?.keys?.key ?? [], expected: dial.expected)
            tell(machine, .dialled(dial, introduce(own, to: holder).map { (other: $0, contact: contact) }))
        case .call(let call):
            let other: MemberIntroduction? = introduce(own, to: route(from: machine, to: call.peer))
            tell(machine, .called(call, other.map { .introduction($0) } ?? .failed))
        case .survey(let survey): tell(machine, .surveyed(complete(survey, at: machine)))
        case .restart(predatesMove: false, _) where options.bug == .keepOldMachine: break
        case .restart(let predatesMove, _): restart(machine, because: .addressInDoubt(predatesMove: predatesMove))
        case .giveWay(.displaced(let cluster)): restart(machine, because: .met(cluster))
        case .giveWay(.superseded): restart(machine, because: .superseded)
        case .giveWay(.outgrown): restart(machine, because: .outgrown)
        case .giveWay: leaveOut([machine])
        case .reportOldMachine: counters.oldMachinesShutOut += 1
        // Each message finds its route anew, and no caller is anonymous.
        case .lend, .updateAddresses, .refuseCaller, .reportRival: break
        }
    }

    private func restart(_ machine: Machine, because reason: StartFacts.PreviousRun) {
        machine.previousRun = reason
        kill(machine, losesPower: false, delay: 0)
    }

    /// Returns the other process's response.
    private func introduce(_ own: MemberIntroduction, to other: Machine?) -> MemberIntroduction? {
        guard let other else { return nil }
        tell(other, .introduction(own, .called, sourceAddress: nil))

        var response: MemberIntroduction? = other.introduction
        if options.bug == .believeStranger { response?.cluster.hasLeader = true }
        return response
    }

    private func complete(_ survey: AddressSurvey, at machine: Machine) -> AddressSurvey {
        var survey: AddressSurvey = survey
        let own: MemberIntroduction = survey.own
        for peerURLs in [own.cluster.others.flatMap(\.peerURLs), []] {
            for url in survey.urlsToDial + peerURLs {
                survey.add(introduce(own, to: holder(of: url, dialledBy: machine)), dialledAt: url)
            }
        }
        return survey
    }
}

extension Machine {
    /// The introduction that this process sends to a peer; nil without a process.
    var introduction: MemberIntroduction? { appliedIntroduction.map { identity.introduction($0) } }

    var appliedIntroduction: MemberIntroduction? {
        guard let driver, let cluster = membership(of: id) else { return nil }

        var own: MemberIntroduction = introduction(in: cluster)
        own.index = driver.core.store.appliedIndex
        own.removed = driver.core.stateMachine.published.withLock { $0.removed }
        own.leader = driver.raft.leader
        own.isAlone = driver.raft.servesReadsLocally
        own.origin = driver.core.recovery.origin
        return own
    }

    fileprivate var urlsInFlags: [String] { peerURLs + advertisedURLs }

    fileprivate func introduction(in cluster: Membership) -> MemberIntroduction {
        var own = MemberIntroduction(cluster)
        own.process = UInt64(index) + 1
        own.history = cluster.clusterID ^ cluster.bootstrap
        return own
    }
}
