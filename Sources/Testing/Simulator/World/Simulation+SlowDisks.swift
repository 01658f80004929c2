import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore

/// A phase of some runs, and the checker "progress". A sync takes longer than an election timeout, on all disks or on a
/// majority. The cluster must go on writing, replace a leader that is killed, and come back after all members restart.
extension Simulation {
    func runSlowDisks(syncNanoseconds sync: UInt64) throws(Violation) {
        beginPhase(.slowDisks)
        let (leader, _) = try calmLeader()
        let members = finalMembers
        let fast = random.chance(oneIn: 3) ? members[random.next(in: 0..<members.count)] : nil
        for machine in members where machine !== fast { machine.slowSyncNanoseconds = sync }

        // A leader may give way to a member with a fast disk, which costs an election.
        if fast == nil || fast === leader { try expectSteadyWrites(sync: sync) } else { try expectWrite(sync: sync) }

        if let leader = readyLeader {
            leader.isLeftOut = true
            kill(leader, losesPower: false, delay: 0)
            try expectWrite(sync: sync)
        }

        for machine in members {
            machine.isLeftOut = false
            let delay = time(0..<Duration.second)
            if machine.isUp { kill(machine, losesPower: false, delay: delay) } else { try start(machine) }
        }
        try expectWrite(sync: sync)

        try expect("progress", "members with slow disks do not serve", within: Self.limit(sync: sync)) {
            members.allSatisfy(\.acceptsClients)
        }

        counters.slowElections += 1
        for machine in members { machine.slowSyncNanoseconds = nil }
        try runConvergence()
    }

    /// The time limit for an election and a write. An election takes two to four syncs, and may end in a split vote
    /// many times.
    private static func limit(sync: UInt64) -> UInt64 { 60 * Duration.second + 60 * sync }

    /// Writes at random members and times, so that the syncs overlap in different ways. Each write may wait for one
    /// running sync and then for its own, and the leader must not change.
    private func expectSteadyWrites(sync: UInt64) throws(Violation) {
        let members = finalMembers
        let crashes = counters.crashes
        let terms = members.map { $0.driver?.raft.term }

        var writes: [(id: UInt64, machine: Machine)] = []
        for _ in 0..<5 {
            let machine = members[random.next(in: 0..<members.count)]
            writes.append((put(at: machine), machine))
            let next = now + time(0..<sync)
            while now < next, try advance() {}
        }

        // A commit failure that was injected in the safety phase may still crash a process, which excuses a delay.
        try expect("progress", "a write takes more than two slow syncs", within: sync * 5 / 2 + Duration.second) {
            counters.crashes > crashes || writes.allSatisfy { isApplied($0.id, at: $0.machine) }
        }

        guard counters.crashes > crashes || members.map({ $0.driver?.raft.term }) == terms else {
            throw Violation("progress", "the leader gave way although no member does better; \(status)")
        }
    }

    /// Expects a leader that completes a write.
    private func expectWrite(sync: UInt64) throws(Violation) {
        var write: (id: UInt64, machine: Machine, term: Term)?
        try expect("progress", "slow disks complete no election and write", within: Self.limit(sync: sync)) {
            if let leader = readyLeader, let term = leader.driver?.raft.term, term > (write?.term ?? .zero) {
                write = (put(at: leader), leader, term)
            }
            return write.map { isApplied($0.id, at: $0.machine) } ?? false
        }
    }

    func isApplied(_ id: UInt64, at machine: Machine) -> Bool {
        guard let index = history.index(ofRequest: id), let store = machine.driver?.core.store else { return false }
        return store.appliedIndex >= index
    }
}
