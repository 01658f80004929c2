import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

/// The phases after the faults. First a majority must work, then all members must become equal, both within a time
/// limit.
extension Simulation {
    /// Time limit for the first acknowledged write after all faults have ended. It covers many election timeouts.
    private static let progressBound = 60 * Duration.second
    private static let convergenceBound = 90 * Duration.second
    /// Limit of events in a phase. It ends a run in which the members never come to rest.
    private static let phaseStepsMax = 600_000

    func beginPhase(_ next: Phase) {
        phase = next
        trace.note(.phase, time: now, UInt64(step), 0, 0, next.name)
    }

    /// Ends all faults. From now on only the members themselves can cause a problem.
    private func healAll() throws(Violation) {
        network.isCalm = true
        for from in machines.indices {
            for to in machines.indices where network.isCut(from: from, to: to) { openLink(from: from, to: to) }
        }
        network.healAll()
        for index in faults.indices { faults[index].isOver = true }
        noteUnreachableMembers()

        for machine in machines {
            machine.fileSystem.clearFaults()
            machine.freeDisk()
            machine.slowSyncNanoseconds = nil
            machine.readsHangUntil = 0
            // Cancels a planned difference, because without clients no member would notice it.
            machine.driver?.alter = nil
            try resume(machine)
        }
    }

    /// Ends all faults, and runs until a new write is acknowledged and every wrong state has been noticed.
    func runMajority() throws(Violation) {
        beginPhase(.majority)
        try healAll()
        leaveOutMinority()
        for machine in machines where machine.status == .down && !machine.isLeftOut { try start(machine) }
        healedAt = now

        let endTime = now + Self.progressBound
        let endStep = step + Self.phaseStepsMax
        // Clients get some time to use the members that have just restarted.
        let earliestEnd = now + 2 * Duration.second
        while !hasProgressed || unnoticed != nil || now < earliestEnd {
            let hadEvent = try advance()
            guard hadEvent, now < endTime, step < endStep else {
                if let unnoticed, hasProgressed { throw consistency.complaint(unnoticed) }
                throw Violation(
                    "liveness",
                    "no write was acknowledged within \(Self.progressBound / Duration.second) s after the faults "
                        + "ended; \(status)")
            }
        }
    }

    /// Keeps a minority of the voters away, unless the voters may change.
    private func leaveOutMinority() {
        let hasFixedVoters = !options.changesMembers && !options.hasDamage
        guard hasFixedVoters, options.memberCount > 2, random.chance(oneIn: 2) else { return }

        let first = random.next(in: 0..<options.memberCount)
        for offset in 0..<(options.memberCount - 1) / 2 {
            let machine = machines[(first + offset) % options.memberCount]
            machine.isLeftOut = true
            if machine.isUp { kill(machine, losesPower: false, delay: 0) }
        }
    }

    /// Starts all members, runs until they are equal and idle, and compares them with the model.
    func runConvergence() throws(Violation) {
        beginPhase(.convergence)
        for machine in machines { machine.isLeftOut = false }
        for machine in machines where machine.status == .down { try start(machine) }

        let endTime = now + Self.convergenceBound
        let endStep = step + Self.phaseStepsMax
        while true {
            let hadEvent = try advance()
            if step % 16 == 0, try hasConverged() { break }
            guard hadEvent, now < endTime, step < endStep else {
                throw Violation(
                    "liveness",
                    "the members are not equal \(Self.convergenceBound / Duration.second) s after the faults ended; "
                        + status)
            }
        }

        try checkEnd()
    }

    /// The members of the newest configuration.
    var finalMembers: [Machine] { machines.filter { isMember($0) } }

    private func hasConverged() throws(Violation) -> Bool {
        guard clients.allSatisfy({ $0.pending == nil }), history.model.leases.isEmpty else { return false }

        let members = finalMembers
        guard members.allSatisfy({ $0.acceptsClients && !$0.hasLostLog }) else { return false }
        guard let leader = members.first(where: { $0.driver?.isLeader == true })?.driver?.core.replica else {
            return false
        }

        for machine in members {
            guard machine.status == .running, let core = machine.driver?.core, core.replica.leader == leader.id,
                core.replica.lastIndex == leader.lastIndex, core.store.appliedIndex == leader.lastIndex,
                core.replica.configuration == leader.configuration, machine.driver?.isStoreSettled == true
            else { return false }
        }
        return alarmsAreRight() && watchersAreDone()
    }

    /// Compares all members with the model.
    private func checkEnd() throws(Violation) {
        try checkLogs()
        for machine in finalMembers {
            guard let core = machine.driver?.core else { continue }
            try durability.finish(machine.id, applied: core.store.appliedIndex)
            try checkState(machine, core, withDigest: true)
            try checkContents(machine)
        }
        for watcher in watchers { try watcher.checker?.finish(in: history) }
    }

    /// One line for each member, for messages about violations.
    var status: String {
        machines.map { machine in
            guard let replica = machine.driver?.core.replica, let store = machine.driver?.core.store else {
                return "m\(machine.index) \(machine.status)"
            }
            return "m\(machine.index) \(machine.status) \(replica.isRecovering ? "recovering" : "\(replica.role)") "
                + "term \(replica.term.rawValue) leader "
                + "\(replica.leader.rawValue) last \(replica.lastIndex.rawValue) commit \(replica.commit.rawValue) "
                + "applied \(store.appliedIndex.rawValue)"
        }.joined(separator: "; ")
            + "; leases \(history.model.leases.count), waiting \(waiting.count), alarms \(history.model.alarms)"
    }
}
