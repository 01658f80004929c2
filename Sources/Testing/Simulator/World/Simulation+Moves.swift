import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// The mishaps in which members move to other machines.
extension Simulation {
    // MARK: The old machine comes back

    /// Moves a member. A minority, the laggards, fails when the move has just reached its logs, and misses later
    /// writes. Then only the laggards and the old machine run, and they must not elect a leader without those writes.
    func bringBackOldMachine(_ voters: [Machine]) throws(Violation) {
        let old: Machine = voters[0]
        let laggards: [Machine] = Array(voters[1...].prefix((voters.count - 1) / 2))
        let others: [Machine] = finalMembers.filter { $0 !== old }
        try beginMoves()
        leaveOut([old])
        let new: Machine = copyToNewMachine(old)

        // A pair cannot record the move of a member that is down.
        let startsFirst: Bool = voters.count == 2 || random.chance(oneIn: 2)
        if startsFirst { try bringBack(new) }
        try settle()

        let hasKills: Bool = random.chance(oneIn: 3)
        let move: EntryID = try recordMove(of: new, withKills: hasKills)
        let mustHaveFloor: Bool = startsFirst && !hasKills
        let areCutOff: Bool = mustHaveFloor && random.chance(oneIn: 3)
        for machine in laggards {
            try wait("the move's entry") { machine.hasSynced(move) }
            if areCutOff { isolate(machine) } else { leaveOut([machine]) }
        }

        try bringBack(new)
        let revision: Int64 = try commitWrite()
        try expectNoRecovery(of: [new])
        leaveOut(machines.filter { machine in !laggards.contains { $0 === machine } })
        try pass(seconds: 5)
        network.healAll()

        try start(old, beside: laggards, hasFloor: mustHaveFloor)
        for (machine, driver) in running where driver.isLeader {
            throw Violation("mishap", "an old disk has elected member \(machine.id.rawValue)")
        }

        if random.chance(oneIn: 2) { return try retire(old, for: new, among: others, keep: revision) }
        for machine in others { try bringBack(machine) }
        try expect(others + [old], keep: revision)
    }

    private func start(_ old: Machine, beside laggards: [Machine], hasFloor: Bool) throws(Violation) {
        let isOldFirst: Bool = random.chance(oneIn: 2)
        // Without a floor, only its start protects an old disk that the laggards dial. See `MoveLimitTests`.
        if hasFloor || !isOldFirst, random.chance(oneIn: 2) {
            for machine in laggards { machine.guessedURLs = old.peerURLs }
        }

        let order: [Machine] = if isOldFirst { [old] + laggards } else { laggards + [old] }
        for machine in order {
            try bringBack(machine)
            try pass(seconds: UInt64(random.next(in: 0..<3)))
        }
        if random.chance(oneIn: 3) { killOne() }

        try pass(seconds: 10)
        for machine in laggards { machine.guessedURLs = [] }
    }

    /// Starts the new machine beside the old one, which must stop. If it cannot reach the new one, it is shut out.
    private func retire(_ old: Machine, for new: Machine, among others: [Machine], keep revision: Int64)
        throws(Violation)
    {
        let areApart: Bool = random.chance(oneIn: 3)
        if areApart { network.cut([(old.index, new.index), (new.index, old.index)]) }
        for machine in [new] + others { try bringBack(machine) }

        func isOut() -> Bool {
            old.isLeftOut || (areApart && old.isUp && others.contains { route(from: old, to: $0.id) == nil && $0.isUp })
        }
        for _ in 0..<60 where !isOut() { try pass(seconds: 1) }
        guard isOut() else { throw Violation("mishap", "two machines run as member \(old.id.rawValue); \(status)") }

        leaveOut([old])
        try expect(others + [new], keep: revision)
    }

    // MARK: Moves that need no recovery

    /// Moves one member after `member update`, or all members at once. No old machine comes back.
    func moveQuietly(_ voters: [Machine]) throws(Violation) {
        let members: [Machine] = finalMembers
        let revision: Int64 = newestRevision
        try beginMoves()

        if random.chance(oneIn: 2) {
            stopAll()
            for machine in members { machine.peerURLs = ["http://new\(machine.index):2380"] }
            for machine in members {
                machine.guessedURLs = members.flatMap(\.peerURLs)
                try bringBack(machine)
            }
            for machine in members { try recordMove(of: machine, withKills: true) }
        } else {
            // The member may hear of its new address only from a peer's introduction.
            let mover: Machine = voters[0]
            let urls = ["http://new:2380"]
            if voters.count > 2, random.chance(oneIn: 2) { isolate(mover) }
            try recordMove(of: mover, to: urls)
            try pass(seconds: 1)
            network.healAll()
            try pass(seconds: 5)

            leaveOut([mover])
            mover.peerURLs = urls
            try bringBack(mover)
        }

        try expect(members, keep: revision)
        try expectNoRecovery(of: members)
    }

    // MARK: Steps

    func beginMoves() throws(Violation) {
        useAddresses()
        for machine in machines { machine.hasBegunRecovery = false }
        // A leader records that the cluster has two voters only after its first tick.
        try pass(seconds: 2)
    }

    /// Asks for a member's move until some member has applied it. Returns the last entry that this member has applied.
    @discardableResult
    func recordMove(of mover: Machine, to newURLs: [String]? = nil, withKills: Bool = false) throws(Violation)
        -> EntryID
    {
        let urls: [String] = newURLs ?? mover.peerURLs
        var killTimes: [UInt64] = []
        if withKills { killTimes = [time(0..<10_000_000), time(0..<200_000_000)].map { now + $0 }.sorted() }

        var nextRequest: UInt64 = now
        var applied: EntryID?
        try wait("a move") {
            if now >= nextRequest, let leader = newestLeader {
                propose(.update(mover.id, peerURLs: urls), at: leader)
                nextRequest = now + 3 * Duration.second
            }
            if let first = killTimes.first, now >= first {
                killTimes.removeFirst()
                killOne()
            }

            let informed = running.first { $0.0.membership(of: mover.id)?.own?.peerURLs == urls }
            applied = informed.map { EntryID(term: $1.core.store.appliedTerm, index: $1.core.store.appliedIndex) }
            return applied != nil
        }

        counters.moves += 1
        return applied ?? .zero
    }

    /// Writes until one write is committed, and returns its revision.
    func commitWrite() throws(Violation) -> Int64 {
        try wait("a leader") { newestLeader != nil }
        let before: Int64 = newestRevision
        while newestRevision <= before { _ = try write(count: 1) }
        return newestRevision
    }

    func isolate(_ machine: Machine) {
        for other in machines where other !== machine {
            network.cut([(machine.index, other.index), (other.index, machine.index)])
        }
    }

    var newestLeader: Machine? {
        running.filter { $0.1.core.replica.isReadyLeader }.max { $0.1.raft.term < $1.1.raft.term }?.0
    }

    private func killOne() {
        let candidates: [Machine] = machines.filter(\.isUp)
        guard !candidates.isEmpty else { return }

        let victim: Machine = candidates[random.next(in: 0..<candidates.count)]
        kill(victim, losesPower: random.chance(oneIn: 2), delay: time(0..<Duration.second))
    }

    private func expectNoRecovery(of members: [Machine]) throws(Violation) {
        for machine in members where machine.hasBegunRecovery {
            throw Violation("mishap", "a move has sent the intact member \(machine.id.rawValue) into a recovery")
        }
    }
}

extension Machine {
    func hasSynced(_ entry: EntryID) -> Bool {
        guard let core = driver?.core else { return false }
        if core.store.appliedIndex >= entry.index { return true }
        return core.replica.inspect { raft in
            guard raft.durableIndex >= entry.index else { return false }
            return raft.logTerm(at: entry.index) == entry.term
        }
    }
}
