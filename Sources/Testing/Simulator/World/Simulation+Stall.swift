import MartletFakes
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

/// A phase of some runs, and the checkers "stall" and "ahead". The log of one member takes no writes, while its store
/// does. The clients run again, and writes through that member must succeed before and after an incident.
extension Simulation {
    /// The entries before and after the incident. Each part can fill a leader's window.
    private static let stallEntries = 280

    func runStall(with incident: StallOptions.Incident) throws(Violation) {
        let (leader, _) = try calmLeader()
        beginPhase(.stall)

        var machine = finalMembers[random.next(in: 0..<finalMembers.count)]
        if options.stall.hasReplacedEntries { machine = leader }
        guard let driver = machine.driver else { return }

        if options.stall.hasReplacedEntries { try deposeAndStall(machine, driver) } else { stall(machine, driver) }
        for client in clients where client.pending == nil {
            clients[client.index].member = machine.index
            scheduleNextRequest(client.index)
        }

        if machine.driver === driver, try writesDuringStall(at: machine, driver) {
            try cause(incident, at: machine, driver)
            if machine.isUp { _ = try writesDuringStall(at: machine, driver) }
            counters.servedStalls += 1
        }

        driver.isLogStalled = false
        schedule(machine)
        try runConvergence()
    }

    private func stall(_ machine: Machine, _ driver: MemberDriver) {
        driver.isLogStalled = true
        driver.logBusySince = machine.clock.now(at: now)
    }

    /// Lets the leader sync an entry that reaches no other member, stalls its log, and waits for its successor.
    private func deposeAndStall(_ leader: Machine, _ driver: MemberDriver) throws(Violation) {
        for other in finalMembers where other !== leader {
            network.keepClosed(from: leader.index, to: other.index, until: now + 3 * Duration.second)
        }

        put(at: leader)
        let syncTime = now + 2 * options.syncNanosecondsMax + Duration.millisecond
        while now < syncTime, try advance() {}

        stall(leader, driver)
        _ = try calmLeader()
    }

    /// Expects that writes through the stalled member succeed. Returns false if a process has crashed, which a commit
    /// failure from the safety phase may still cause. The sound members may then be no quorum. Also returns false
    /// after a snapshot, which restarts the member: a leader that retains no log may lack the entries to resend.
    private func writesDuringStall(at machine: Machine, _ driver: MemberDriver) throws(Violation) -> Bool {
        let crashes = counters.crashes
        let lastIndex = driver.core.store.appliedIndex.advanced(by: Self.stallEntries)
        let endTime = now + 30 * Duration.second
        func isUndisturbed() -> Bool { counters.crashes == crashes && machine.driver === driver }

        while driver.core.store.appliedIndex < lastIndex, now < endTime, isUndisturbed() {
            let id = put(at: machine)
            var wasLeaderOverloaded = false
            try expect("stall", "a write waits for the disk of m\(machine.index)", within: 5 * Duration.second) {
                if hasOverloadedLeader(beside: machine) { wasLeaderOverloaded = true }
                let isRefusedByLeader = wasLeaderOverloaded && history.isRefused(id)
                return isApplied(id, at: machine) || isRefusedByLeader || !isUndisturbed()
            }
        }
        return isUndisturbed()
    }

    /// True if another member leads, and refuses all writes because its own state machine is too far behind.
    private func hasOverloadedLeader(beside stalled: Machine) -> Bool {
        machines.contains { machine in
            guard machine !== stalled, let driver = machine.driver, driver.isLeader else { return false }
            return driver.core.replica.inspect { $0.isApplyBehind }
        }
    }

    private func cause(_ incident: StallOptions.Incident, at machine: Machine, _ driver: MemberDriver) throws(Violation)
    {
        let leader = readyLeader ?? machine
        let others = finalMembers.filter { $0 !== machine }

        switch incident {
        case .election:
            if let successor = others.first(where: { $0 !== leader }) {
                hand(leader, .transferLeadership(to: successor.id))
            }
        case .reconnect:
            for other in others {
                hand(other, .disconnected(machine.id))
                hand(other, .connected(machine.id))
            }
        case .lostAppends:
            for other in others {
                network.keepClosed(from: other.index, to: machine.index, until: now + 300 * Duration.millisecond)
            }
        case .powerCut: kill(machine, losesPower: true, delay: Duration.second)
        case .stop: try stopInOrder(machine, driver)
        case .stopOnFullDisk:
            if let bytes = machine.usedBytes { machine.fileSystem.setCapacity(bytes: bytes) }
            try stopInOrder(machine, driver)
            machine.freeDisk()
        }
    }

    /// Ends the stall after the replica has stopped, and then stops the other owners.
    private func stopInOrder(_ machine: Machine, _ driver: MemberDriver) throws(Violation) {
        driver.isLogStalled = false
        do throws(MemberStop) { try driver.finish() } catch {
            try absorbDying(machine, driver)
            return try stop(machine, error)
        }

        try absorb(machine)
        kill(machine, losesPower: true, delay: Duration.second)
    }

    /// Checks, in every phase, what a member has done ahead of its log. The next start would not reveal a store that
    /// has passed the log, because it repairs a short log.
    func checkAhead(_ machine: Machine, _ driver: MemberDriver, _ output: MemberDriver.Output) throws(Violation) {
        // The checker does not know which entries a damaged log has kept.
        guard !machine.hasLostLog else { return }
        let replica = driver.core.replica

        if let index = output.storedIndex, let term = replica.inspect({ $0.logTerm(at: index) }) {
            try durability.requireSynced(EntryID(term: term, index: index), at: machine.id, before: "stores")
        }
        for entry in output.applied.lazy.map(\.entry) where entry.kind.changesConfiguration {
            let change = EntryID(term: entry.term, index: entry.index)
            try durability.requireSynced(change, at: machine.id, before: "changes its membership by")
        }

        // Each entry counts as at least 256 bytes.
        let limit = replica.inspect { $0.durableIndex }.advanced(by: options.stall.unsyncedBytesMax / 256)
        if driver.core.store.appliedIndex > limit {
            throw Violation("ahead", "member \(machine.id.rawValue) has applied too many unsynced entries")
        }
    }
}
