import MartletAuth
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// The requests of clients at the members that received them. `MemberCore` makes the decisions, as in production, and
/// this code executes them.
extension Simulation {
    /// Delivers a request to a member. A suspended process gets it when it continues.
    func arrive(_ id: UInt64, at machine: Machine) throws(Violation) {
        guard let asked = waiting[id] else { return }
        guard machine.status == .running, let driver = machine.driver else {
            machine.eventLoop?.held.append(id)
            return
        }

        driver.now = machine.clock.now(at: now)
        if let error = refusal(of: asked.kind, driver) { return try fail(id, error) }

        switch asked.kind {
        case .write(let request, _):
            let caller = driver.permissions.caller(named: clients[asked.client].user)
            let payload = request.payload(id: id, by: options.bug == .writeAsCluster ? .cluster : caller)
            if try !admits(id, payload, machine, driver) { break }

            history.propose(id, request, payload: payload, by: caller)
            let error = machine.eventLoop?.pending.propose(
                Proposal(id: id, payload: payload), for: .client(id), through: OwnerPath(driver: driver),
                now: driver.now)
            if let error { return try fail(id, error) }
            watchBacklog(machine)
        case .read where options.bug == .readWithoutIndex: try respondToRead(id, at: machine, driver)
        case .read:
            switch machine.eventLoop?.pending.read(
                for: .client(id), through: OwnerPath(driver: driver), now: driver.now)
            {
            case .now: try respondToRead(id, at: machine, driver)
            case .refused(let error): try fail(id, error)
            case .waits, nil: break
            }
        case .keepAlive(let lease): try forward(id, .leaseRenew, LeaderRequest.pack([lease]), from: machine, driver)
        case .timeToLive(let lease):
            try forward(id, .leaseTimeToLive, LeaseTimeToLiveRequest(id: lease).encoded(), from: machine, driver)
        case .leaseList: try forward(id, .leaseLeases, Bytes(), from: machine, driver)
        }

        schedule(machine)
    }

    private func forward(
        _ id: UInt64, _ request: LeaderRequest, _ body: Bytes, from machine: Machine, _ driver: MemberDriver
    ) throws(Violation) {
        let deadline = driver.now + SimulatedRequests.timeoutNanoseconds
        let call = LeaderCall(request, deadline: deadline)
        try begin(ForwardedCall(id, call, .leases(body), from: machine))
    }

    private func refusal(of kind: Waiting.Kind, _ driver: MemberDriver) -> RequestError? {
        switch kind {
        case .write(let request, _): refusal(of: request.method, driver)
        case .read: refusal(of: .range, driver)
        case .timeToLive: refusal(of: .leaseTimeToLive, driver)
        case .leaseList: refusal(of: .leaseLeases, driver)
        case .keepAlive: condition(of: driver).refusal(ofStream: .leaseKeepAlive, requiresLeader: false)
        }
    }

    /// The error if the member's condition does not allow the request; nil if it does.
    func refusal(of method: RPCMethod, isSerializable: Bool = false, _ driver: MemberDriver) -> RequestError? {
        let error = condition(of: driver).refusal(
            of: method, isSerializable: { isSerializable }, requiresLeader: { false })
        if error == .corrupt { counters.corruptRefusals += 1 }
        return error
    }

    private func condition(of driver: MemberDriver) -> MemberCondition {
        MemberCondition(
            isLearner: driver.published.isLearner, isCorrupt: driver.isCorrupt,
            hasLeader: driver.core.replica.leader != .none)
    }

    /// Runs `SpaceAdmission`, as `WriteAdmission` does in production. Returns whether the write may be proposed.
    private func admits(_ id: UInt64, _ payload: Bytes, _ machine: Machine, _ driver: MemberDriver) throws(Violation)
        -> Bool
    {
        let growth = MemberDriver.growth(payload)
        let verdict = machine.eventLoop?.admission.judge(
            id, growth: growth, liveBytes: driver.liveBytes, quota: driver.options.quota,
            isFull: driver.published.hasNoSpaceAlarm || driver.isDiskFull)

        switch verdict {
        case .admitted, nil: return true
        case .refused: try fail(id, .noSpace)
        case .waits(let proposesAlarm):
            driver.refusedGrowth = growth
            if proposesAlarm { try raiseNoSpace(machine, driver) }
        }

        counters.noSpaceRefusals += 1
        return false
    }

    private func raiseNoSpace(_ machine: Machine, _ driver: MemberDriver) throws(Violation) {
        nextRequestID += 1
        let alarm = AlarmProposal(.raise, Alarm(member: machine.id, kind: .noSpace))
        let proposal = Proposal.request(
            id: nextRequestID, fieldNumber: InternalRaftRequest.FieldNumber.alarm, body: alarm.body)
        history.propose(proposal.id, Request(internal: proposal.payload), payload: proposal.payload)

        let error = machine.eventLoop?.pending.propose(
            proposal, for: .admission, through: OwnerPath(driver: driver), now: driver.now)
        if let error { try end(.admission, .failed(error), at: machine) }
        watchBacklog(machine)
    }

    // MARK: Time

    /// Schedules a check whether there is room for the waiting proposals.
    func watchBacklog(_ machine: Machine) {
        guard machine.eventLoop?.pending.hasBacklog == true, machine.eventLoop?.watchesBacklog == false else { return }
        machine.eventLoop?.watchesBacklog = true
        queue.add(.backlog(member: machine.index, incarnation: machine.incarnation), at: now + 2 * Duration.millisecond)
    }

    func proposeWaiting(_ machine: Machine) throws(Violation) {
        machine.eventLoop?.watchesBacklog = false
        if machine.status == .running, let driver = machine.driver {
            for (waiter, error) in machine.eventLoop?.pending.proposeWaiting(through: OwnerPath(driver: driver)) ?? [] {
                try end(waiter, .failed(error), at: machine)
            }
            schedule(machine)
        }
        watchBacklog(machine)
    }

    /// Fails the requests that have timed out, at every tick of the member. Does nothing while there are no faults and
    /// a leader is known, so that `ResponseChecker` sees whether the owners respond by themselves. An election can
    /// outlast a request even without faults, and then only the timeout ends a write that the old leader has received.
    func expireRequests(_ machine: Machine) throws(Violation) {
        guard let driver = machine.driver else { return }

        // A stalled member serves writes only while its store's tail has room, which is little in most runs.
        let isStalledBeyondLimit = driver.isLogStalled && driver.core.store.isTailFull
        guard !isHealthy || driver.raft.leader == .none || isStalledBeyondLimit else { return }

        while let (waiter, error) = machine.eventLoop?.pending.nextExpired(now: driver.now) {
            try end(waiter, .failed(options.bug == .timeoutAsRefusal ? .tooManyRequests : error), at: machine)
        }
    }

    // MARK: Ending requests

    /// The outcome of a request within the member.
    enum RequestEnd {
        case applied(ApplyOutcome)
        /// The state at the read index is applied.
        case readable
        case failed(RequestError)
    }

    /// Ends a request at the member's event loop. Does nothing if the request has already timed out.
    func end(_ id: UInt64, _ end: RequestEnd, at machine: Machine) throws(Violation) {
        if let waiter = machine.eventLoop?.pending.end(id) { try self.end(waiter, end, at: machine) }
    }

    private func end(_ waiter: SimulatedRequests.Waiter, _ end: RequestEnd, at machine: Machine) throws(Violation) {
        guard let driver = machine.driver else { return }
        switch (waiter, end) {
        case (.client(let id), .failed(let error)): try fail(id, error)
        case (.client(let id), .readable): try respondToRead(id, at: machine, driver)
        case (.client(let id), .applied(let outcome)): try respond(id, outcome, at: machine)
        case (.admission, _): for id in machine.eventLoop?.admission.takeWaiting() ?? [] { try fail(id, .noSpace) }
        case (.publication(let step), let end): try continuePublication(machine, step: step, end)
        case (.leader(let id, let attempt), let end): try continueAtLeader(id, attempt, end, at: machine, driver)
        }
    }
}

extension Request {
    /// The API's method for this request.
    var method: RPCMethod {
        switch self {
        case .single(.put): .put
        case .single(.delete): .deleteRange
        case .grant: .leaseGrant
        case .revoke: .leaseRevoke
        case .compact: .compact
        case .alarm: .alarm
        // A member's condition treats all changes of users and roles alike.
        case .access: .authEnable
        default: .txn
        }
    }
}
