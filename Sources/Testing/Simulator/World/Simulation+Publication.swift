import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import MartletWire
import Synchronization

/// The state of a process that does not serve clients yet.
struct Startup {
    let publication: Publication
    let checker: ReadinessChecker
    /// The number of the current step. Responses and timers of earlier steps are ignored.
    var step = 0
    var isProposing = false
}

/// Runs the steps of `Publication`, as `Publisher` does in production.
extension Simulation {
    func beginPublication(_ machine: Machine, _ core: MemberParts) throws(Violation) {
        let name = Self.member(machine.index).name
        // Every second process has a new URL to publish.
        let urls = ["http://\(name):\(3000 + (machine.incarnation - 1) / 2)"]
        let publication = Publication(
            stateMachine: core.stateMachine, name: name, clientURLs: urls, key: machine.keys?.key ?? [])
        let checker = ReadinessChecker(member: machine.id, clientURLs: urls, floor: linearizability.floorIndex)
        machine.eventLoop?.startup = Startup(publication: publication, checker: checker)

        let first = options.bug == .serveEarly ? publication.afterRead(succeeded: true) : publication.begin()
        try execute(first, at: machine)
    }

    func retryPublication(_ machine: Machine, step: Int) throws(Violation) {
        guard let startup = machine.eventLoop?.startup, startup.step == step else { return }
        try execute(machine.status == .running ? startup.publication.begin() : .retry, at: machine)
    }

    /// Takes the next step after a read or a proposal has ended.
    func continuePublication(_ machine: Machine, step: Int, _ end: RequestEnd) throws(Violation) {
        guard let startup = machine.eventLoop?.startup, startup.step == step else { return }

        let succeeded =
            switch end {
            case .failed, .applied(.refused): false
            case .readable, .applied: true
            }

        let next = startup.isProposing ? startup.publication.afterProposal : startup.publication.afterRead
        try execute(next(succeeded), at: machine)
    }

    private func execute(_ next: Publication.Step, at machine: Machine) throws(Violation) {
        guard let driver = machine.driver, let startup = machine.eventLoop?.startup else { return }
        driver.now = machine.clock.now(at: now)
        let step = startup.step + 1
        let path = OwnerPath(driver: driver)
        machine.eventLoop?.startup?.step = step

        // `expireRequests` does nothing once the faults have ended, so reads and proposals get a time limit here.
        var retryDelay = SimulatedRequests.timeoutNanoseconds + Duration.second
        switch next {
        case .read:
            machine.eventLoop?.startup?.isProposing = false
            switch machine.eventLoop?.pending.read(for: .publication(step: step), through: path, now: driver.now) {
            case .now: return try continuePublication(machine, step: step, .readable)
            case .refused(let error): return try continuePublication(machine, step: step, .failed(error))
            case .waits, nil: break
            }
        case .propose(let fieldNumber, let body):
            machine.eventLoop?.startup?.isProposing = true
            nextRequestID += 1
            let payload = InternalRaftRequest.encode(id: nextRequestID, fieldNumber: fieldNumber, body: body)
            history.propose(nextRequestID, .other, payload: payload)
            let proposal = Proposal(id: nextRequestID, payload: payload)
            let error = machine.eventLoop?.pending.propose(
                proposal, for: .publication(step: step), through: path, now: driver.now)
            if let error { return try continuePublication(machine, step: step, .failed(error)) }
            watchBacklog(machine)
        case .retry: retryDelay = Publication.retryNanoseconds
        case .serve:
            machine.eventLoop?.startup = nil
            machine.servedIndex = machine.servedIndex ?? driver.core.store.appliedIndex
            let members = driver.core.stateMachine.published.withLock { $0.members }
            return try startup.checker.check(applied: driver.core.store.appliedIndex, members: members)
        }

        queue.add(
            .publication(member: machine.index, incarnation: machine.incarnation, step: step), at: now + retryDelay)
        schedule(machine)
    }
}
