import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

/// The last phase of some runs. All members stop, and a majority of their disks is copied. The cluster goes on, stops
/// again, and the majority starts from the copies. The other members still have what was written in between: they must
/// not serve data that differs from the majority's.
///
/// There are two histories now, so the checkers that assume a single history are off.
extension Simulation {
    /// The time for each step: many election timeouts.
    private static let stepNanoseconds = 60 * Duration.second

    func runRestoration() throws(Violation) {
        let members = finalMembers
        let voters = members.filter { configuration.voters.contains($0.id) }
        guard voters.count >= 3 else { return }

        beginPhase(.restoration)
        let common = machines.compactMap { $0.driver?.core.replica.lastIndex }.max() ?? .zero
        stopAll()
        let first = random.next(in: 0..<voters.count)
        let restored = (0...voters.count / 2).map { voters[(first + $0) % voters.count] }
        let copies = restored.map { ($0.fileSystem.copy(seed: random.next()), $0.backend.copy()) }

        // The cluster commits writes that the copies lack.
        for machine in members { try bringBack(machine) }
        let lostTerm = try write(count: random.next(in: 1..<40))
        stopAll()
        // Messages that are still on their way would bring the lost entries to the restored disks.
        try pass(seconds: 5)

        // The majority starts from the copies, and commits other writes.
        for (machine, (fileSystem, backend)) in zip(restored, copies) {
            machine.fileSystem = fileSystem
            machine.backend = backend
            counters.disksRestored += 1
            try bringBack(machine)
        }
        let term = try write(count: random.next(in: 1..<40))

        // The random term can equal the lost term by chance. The check is skipped in that rare case.
        if term == lostTerm, options.bug == nil { return }
        let intact = members.filter(\.isLeftOut)
        for machine in intact { try bringBack(machine) }
        try meet(restored, intact, after: common)
    }

    /// Runs the restored and the intact members together. Either side can win an election. The members that have
    /// committed other entries than the winner must stop, even if no quorum is left then.
    private func meet(_ restored: [Machine], _ intact: [Machine], after common: LogIndex) throws(Violation) {
        // The commit index on a member's disk may not cover its last entries.
        let sides = [restored, intact].map { $0.filter { ($0.driver?.core.replica.commit ?? .zero) > common } }
        do {
            // Grow the winner's log beyond the log of any member that has not noticed the contradiction.
            _ = try write(count: 45)
            try settle()
        } catch {
            guard error.checker == "liveness", restored.contains(where: \.isLeftOut) else { throw error }
        }

        if let one = sides[0].first(where: \.isUp), let other = sides[1].first(where: \.isUp) {
            throw Violation(
                "divergence",
                "members \(one.id.rawValue) and \(other.id.rawValue) continue with different committed entries")
        }

        try DivergenceChecker.check(
            running.map { machine, driver in
                let store = driver.core.store
                return .init(member: machine.id, revision: store.currentRevision, hash: store.stateHash)
            })
    }

    /// The members that serve clients.
    var running: [(Machine, MemberDriver)] {
        machines.compactMap { machine in
            guard machine.status == .running, let driver = machine.driver, !driver.raft.refusesClients else {
                return nil
            }
            return (machine, driver)
        }
    }

    func stopAll() { leaveOut(machines) }

    /// Kills the machines' processes, and keeps them down until `bringBack`.
    func leaveOut(_ chosen: [Machine]) {
        for machine in chosen {
            machine.isLeftOut = true
            if machine.isUp { kill(machine, losesPower: false, delay: 0) }
        }
    }

    func pass(seconds: UInt64) throws(Violation) {
        let end: UInt64 = now + seconds * Duration.second
        while now < end, try advance() {}
    }

    func bringBack(_ machine: Machine) throws(Violation) {
        machine.isLeftOut = false
        try start(machine)
    }

    /// Makes `count` writes, one after the other. Returns the last leader's term.
    func write(count: Int) throws(Violation) -> Term {
        var term = Term.zero
        for _ in 0..<count {
            var found: (Machine, MemberDriver)?
            try wait("a leader") {
                found = running.first { $0.1.core.replica.isReadyLeader }
                return found != nil
            }
            guard let (machine, leader) = found else { break }
            term = leader.core.replica.term

            nextRequestID += 1
            let value = Bytes(utf8: "\(nextRequestID)")
            let put = Request.single(.put(key: Client.key(0), value: value, lease: 0, wantsPrevious: false))
            let revision = leader.core.store.currentRevision
            let payload = put.payload(id: nextRequestID, by: operatorCaller)
            hand(machine, .propose(Proposal(id: nextRequestID, payload: payload)))

            // Another leader may have been elected in the meantime; then the write may be lost with the old one.
            try wait("a write") { leader.core.store.currentRevision > revision || !leader.isLeader }
        }
        return term
    }

    /// Waits until all remaining members have synced and applied the leader's log.
    func settle() throws(Violation) {
        try wait("equal logs") {
            guard let leader = running.first(where: { $0.1.core.replica.isReadyLeader })?.1.core.replica else {
                return false
            }
            return machines.allSatisfy { machine in
                guard let core = machine.driver?.core else { return true }
                return core.replica.leader == leader.id && core.store.numbers().persistableIndex == leader.lastIndex
            }
        }
    }

    func wait(_ what: String, until condition: () -> Bool) throws(Violation) {
        let end = now + Self.stepNanoseconds
        while !condition() {
            guard try advance(), now < end else {
                throw Violation(
                    "liveness", "\(what): not within \(Self.stepNanoseconds / Duration.second) s; \(status)")
            }
        }
    }

    /// Sends a member's messages in this phase. A member that contradicts the leader exits, as in production.
    func absorbRestored(_ machine: Machine, _ driver: MemberDriver, _ output: MemberDriver.Output) {
        for message in output.messages { send(message, from: machine) }
        driver.core.replica.inspect { machine.witness.check($0) }
        if options.mishap != nil { endRecoveryIfComplete(machine, driver) }

        guard let end = driver.end else { return }
        if options.mishap != nil, end.isLossOfLog { return restart(machine, after: end) }
        machine.isLeftOut = true
        kill(machine, losesPower: false, delay: 0)
    }
}
