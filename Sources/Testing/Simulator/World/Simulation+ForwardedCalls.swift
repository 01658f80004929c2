import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import MartletWire
import Synchronization

/// A request that only the leader can serve, on its way to the leader and back. See `LeaderCall`.
struct ForwardedCall {
    enum Body {
        /// See `LeaderRequest`.
        case leases(Bytes)
        case change(MemberRequest)
    }

    /// The identity of the client's request.
    let id: UInt64
    let call: LeaderCall
    let body: Body
    /// The member that received the client's request, and the number of its process.
    let member: Int
    let incarnation: Int
    /// The number of the current attempt. Responses to earlier attempts are ignored.
    var attempt = 0
    /// The member that the current attempt asks, and the number of its process.
    var asked: (member: Int, incarnation: Int)?
    /// The leader's handling of a membership change.
    var proposal: MembershipProposal?

    init(_ id: UInt64, _ call: LeaderCall, _ body: Body, from machine: Machine) {
        self.id = id
        self.call = call
        self.body = body
        member = machine.index
        incarnation = machine.incarnation
    }
}

/// A step of a `ForwardedCall`.
enum ForwardedCallStep {
    /// The member that received the client's request starts an attempt.
    case attempt
    /// The same member checks whether it should continue to wait.
    case poll
    /// The request reaches the leader.
    case arrive(member: Int)
    /// The leader checks a membership change again.
    case checkAgain(member: Int, incarnation: Int)
    case responded(Result<Bytes, RequestError>)
    /// The connection broke before the response arrived.
    case broken
}

/// Sends requests that only the leader can serve from one member's event loop to another's.
extension Simulation {
    static let leaseHeader = ResponseHeader(clusterID: clusterID, memberID: 0, revision: 0, raftTerm: 0)

    func begin(_ call: ForwardedCall) throws(Violation) {
        forwardedCalls[call.id] = call
        try take(.attempt, of: call.id, attempt: 0)
    }

    private func add(_ step: ForwardedCallStep, of call: ForwardedCall, at time: UInt64) {
        queue.add(.forwardedCall(call.id, attempt: call.attempt, step), at: time)
    }

    func take(_ step: ForwardedCallStep, of id: UInt64, attempt: Int) throws(Violation) {
        guard let call = forwardedCalls[id], call.attempt == attempt else { return }
        let machine = machines[call.member]
        guard machine.isUp, machine.incarnation == call.incarnation else {
            forwardedCalls[id] = nil
            return
        }

        switch step {
        case .arrive(let member): return try arrive(call, at: machines[member])
        case .checkAgain(let member, let incarnation):
            let leader = machines[member]
            if leader.status == .running, leader.incarnation == incarnation, let driver = leader.driver {
                try propose(call, at: leader, driver)
            }
            return
        case .attempt, .poll, .responded, .broken: break
        }

        guard machine.status == .running, let driver = machine.driver else {
            return add(step, of: call, at: now + 10 * Duration.millisecond)
        }
        driver.now = machine.clock.now(at: now)
        switch step {
        case .attempt: try beginAttempt(call, at: machine, driver)
        case .poll: try inspect(call, driver)
        case .responded(.success(let bytes)): try finish(call, .success(bytes))
        case .responded(.failure(let error)):
            try execute(call.call.next(after: LeaderCall.Failure(error), now: driver.now), call, error)
        case .broken: try execute(call.call.next(after: .connectionLost, now: driver.now), call, nil)
        case .arrive, .checkAgain: break
        }
        schedule(machine)
    }

    // MARK: The member that received the request

    private func beginAttempt(_ earlier: ForwardedCall, at machine: Machine, _ driver: MemberDriver) throws(Violation) {
        var call = earlier
        call.attempt += 1
        call.asked = nil
        forwardedCalls[call.id] = call

        switch call.call.attempt(leader: driver.core.replica.leader, own: machine.id, now: driver.now) {
        case .answer: try arrive(call, at: machine)
        case .ask(let leader):
            guard let target = self.machine(leader), target.isUp,
                !network.isCut(from: machine.index, to: target.index)
            else { return try execute(call.call.next(after: .notSent, now: driver.now), call, nil) }

            forwardedCalls[call.id]?.asked = (target.index, target.incarnation)
            add(
                .arrive(member: target.index), of: call,
                at: network.arrival(from: machine.index, to: target.index, now: now))
            add(.poll, of: call, at: now + LeaderCall.retryNanoseconds)
        case let step: try execute(step, call, nil)
        }
    }

    /// Ends the attempt if its connection is broken, its deadline has passed or the leader has changed. Otherwise the
    /// member keeps waiting.
    private func inspect(_ call: ForwardedCall, _ driver: MemberDriver) throws(Violation) {
        guard let asked = call.asked else { return }

        let target = machines[asked.member]
        let hasLeaderExited = !target.isUp || target.incarnation != asked.incarnation
        let isBroken = hasLeaderExited || (isCut(call, asked.member) && random.chance(oneIn: 8))
        if isBroken || driver.now >= call.call.deadline {
            try execute(call.call.next(after: .connectionLost, now: driver.now), call, nil)
        } else if call.call.isObsolete(asked: target.id, leader: driver.core.replica.leader) {
            try execute(call.call.next(after: .notLeader, now: driver.now), call, nil)
        } else {
            add(.poll, of: call, at: now + LeaderCall.retryNanoseconds)
        }
    }

    private func isCut(_ call: ForwardedCall, _ other: Int) -> Bool {
        network.isCut(from: call.member, to: other) || network.isCut(from: other, to: call.member)
    }

    /// - Parameter leaderError: the leader's error, if it responded with one.
    private func execute(_ step: LeaderCall.Step, _ call: ForwardedCall, _ leaderError: RequestError?) throws(Violation)
    {
        let repeats = options.bug == .repeatChange && step == .fail(.connectionLost)
        switch repeats ? .retry : step {
        case .retry:
            // Later responses to this attempt are ignored.
            forwardedCalls[call.id]?.attempt += 1
            guard let next = forwardedCalls[call.id] else { return }
            add(.attempt, of: next, at: now + LeaderCall.retryNanoseconds)
        case .fail(let error): try finish(call, .failure(error))
        case .failWithResponse: try finish(call, .failure(leaderError ?? .notLeader))
        case .answer, .ask: break
        }
    }

    private func finish(_ call: ForwardedCall, _ result: Result<Bytes, RequestError>) throws(Violation) {
        forwardedCalls[call.id] = nil
        switch call.body {
        case .leases where call.call.request == .leaseRenew: try respondToKeepAlive(call.id, result)
        case .leases: try respondToLeaseQuery(call.id, result)
        case .change: try respondToChange(call.id, result)
        }
    }

    // MARK: The leader

    private func arrive(_ call: ForwardedCall, at machine: Machine) throws(Violation) {
        guard machine.isUp else { return }
        guard machine.status == .running, let driver = machine.driver else {
            return add(.arrive(member: machine.index), of: call, at: now + 10 * Duration.millisecond)
        }
        driver.now = machine.clock.now(at: now)

        if case .leases(let ids) = call.body {
            do throws(RequestError) {
                try leaseResponses(driver).begin(
                    call.call.request, ids, isCorrupt: driver.isCorrupt, isAlone: driver.servesReadsAlone,
                    now: driver.now)
            } catch {
                return respond(to: call, .failure(error), from: machine)
            }
        }

        if options.bug == .earlyRenewal, call.call.request == .leaseRenew {
            return try continueAtLeader(call.id, call.attempt, .readable, at: machine, driver)
        }

        let waiter = SimulatedRequests.Waiter.leader(call.id, attempt: call.attempt)
        switch machine.eventLoop?.pending.read(for: waiter, through: OwnerPath(driver: driver), now: driver.now) {
        case .now: try continueAtLeader(call.id, call.attempt, .readable, at: machine, driver)
        case .refused(let error): respond(to: call, .failure(error), from: machine)
        case .waits, nil: break
        }
        schedule(machine)
    }

    private func leaseResponses(_ driver: MemberDriver) -> LeaseResponses {
        LeaseResponses(lessor: driver.core.lessor)
    }

    /// Continues a request at the leader when its read or its proposal has ended.
    func continueAtLeader(
        _ id: UInt64, _ attempt: Int, _ end: RequestEnd, at machine: Machine, _ driver: MemberDriver
    ) throws(Violation) {
        guard let call = forwardedCalls[id], call.attempt == attempt else { return }
        switch (end, call.body) {
        case (.failed(let error), _), (.applied(.refused(let error)), _):
            respond(to: call, .failure(error), from: machine)
        case (.applied, _): respond(to: call, .success(Bytes()), from: machine)
        case (.readable, .leases(let ids)):
            let result: Result<Bytes, RequestError>
            do throws(RequestError) {
                result = .success(
                    try leaseResponses(driver).finish(call.call.request, ids, header: Self.leaseHeader, now: driver.now)
                )
            } catch { result = .failure(error) }
            respond(to: call, result, from: machine)
            if driver.servesReadsAlone, leaseResponses(driver).needsReplica {
                driver.isWoken = true
                schedule(machine)
            }
        case (.readable, .change(let message)):
            forwardedCalls[id]?.proposal = MembershipProposal(call.call.request, message, addresses: Self.addresses)
            try propose(forwardedCalls[id] ?? call, at: machine, driver)
        }
    }

    private func propose(_ call: ForwardedCall, at machine: Machine, _ driver: MemberDriver) throws(Violation) {
        guard var proposal = call.proposal else { return }
        driver.now = machine.clock.now(at: now)
        let step = proposal.next(
            isLeader: driver.core.replica.leader == machine.id, membershipSituation(machine, driver))
        forwardedCalls[call.id]?.proposal = proposal

        switch step {
        case .refuse(let error): respond(to: call, .failure(error), from: machine)
        case .checkAgain:
            add(
                .checkAgain(member: machine.index, incarnation: machine.incarnation), of: call,
                at: now + 2 * MemberDriver.tickNanoseconds)
        case .propose(let change):
            nextRequestID += 1
            responses.changeProposed(nextRequestID, for: call.id)
            machine.eventLoop?.pending.wait(
                for: nextRequestID, .leader(call.id, attempt: call.attempt), now: driver.now)
            driver.deliver(.change(MemberChange(requestID: nextRequestID, change)))
            schedule(machine)
        }
    }

    /// Sends the leader's response back. A broken connection loses it, which the step `poll` notices.
    private func respond(to call: ForwardedCall, _ result: Result<Bytes, RequestError>, from machine: Machine) {
        guard machine.index != call.member else { return add(.responded(result), of: call, at: now) }
        guard !isCut(call, machine.index) else { return }

        let breaks = phase == .safety && random.chance(oneIn: options.bug == .repeatChange ? 2 : 20)
        add(
            breaks ? .broken : .responded(result), of: call,
            at: network.arrival(from: machine.index, to: call.member, now: now))
    }
}
