import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSimulator
import Testing

/// Runs random requests and random turns, with crashes at random steps.
@Suite struct CrashTests {
    @Test("Acknowledged writes survive crashes at any step", arguments: 0..<60 as Range<UInt64>)
    func crashes(seed: UInt64) throws {
        let world = World(seed: seed)
        world.workload.raisesAlarms = seed % 3 == 0

        for life in 0..<world.random.next(in: 2..<7) {
            do {
                try world.open(campaigns: !world.random.chance(oneIn: 6))
            } catch let error as StartError {
                throw Mismatch("life \(life): \(error)")
            }

            // Some processes stop during the replay of the log, others after much work.
            let steps = world.random.chance(oneIn: 3) ? world.random.next(in: 0..<6) : world.random.next(in: 0..<250)
            for _ in 0..<steps { try Self.step(world) }
            if world.random.chance(oneIn: 3) { try world.settle() }
            world.die(losesPower: !world.random.chance(oneIn: 4))
        }

        try world.open()
        try world.settle()

        // All data may be persisted and swept, too.
        while try #require(world.driver).hasWork(.store) { try world.take(.store) }
        for _ in 0..<20 { try world.take(.idleApply) }
        while try #require(world.driver).hasWork(.store) { try world.take(.store) }

        world.die(losesPower: true)
        try world.open()
        try world.settle()
    }

    /// One random action: a client's request, an owner's turn, or the passing of time.
    static func step(_ world: World) throws {
        let driver = try #require(world.driver)
        switch world.random.next(in: 0..<20) {
        case 0..<7: world.proposeRandomly()
        case 7: world.read()
        case 8: world.advance(nanoseconds: UInt64(world.random.next(in: 0..<300_000_000)))
        case 9: driver.core.store.keepPrevious = world.random.chance(oneIn: 2)
        case 10: try world.checkState()
        default:
            let turns = MemberTurn.allCases.filter { driver.hasWork($0) }
            guard !turns.isEmpty else { return }
            let turn = turns[world.random.next(in: 0..<turns.count)]
            try world.take(turn, itemsMax: world.random.chance(oneIn: 2) ? .max : world.random.next(in: 1..<4))
        }
    }

    @Test("Proposals and reads wait until there is a leader", arguments: 0..<5 as Range<UInt64>)
    func held(seed: UInt64) throws {
        let world = World(seed: seed)
        // Disables alarms, because a member would append an extra entry to clear its own alarm.
        world.workload.raisesAlarms = false
        try world.open(campaigns: false)

        for _ in 0..<10 { world.proposeRandomly() }
        world.read()
        try world.drain()
        #expect(world.states.count == 2)
        #expect(world.refusedReads == 0)

        try #require(world.driver).campaign()
        try world.drain()
        // The log has ten requests and the first entry of the term.
        #expect(world.states.count == 13)
        #expect(world.refusedReads == 0)
        #expect(world.waitingReads == 0)
        try world.settle()
    }
}
