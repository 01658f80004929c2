import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSimulator
import MartletWriteAheadLog
import Testing

/// Every operation of a run fails once. The process stops or continues, and no acknowledged write is lost.
/// `World.open` and `World.settle` compare the store with a model, and throw if the two differ.
@Suite struct FaultTests {
    /// A run that is always the same up to the fault.
    private static func run(_ world: World) throws {
        try world.open()
        try world.drain()

        for step in 0..<120 {
            try CrashTests.step(world)
            // The restart in the middle makes operations of the recovery fail, too.
            if step == 70 {
                world.die(losesPower: false)
                try world.open()
            }
        }

        try world.drain()
        // Each `take` runs one turn of a thread. The turns of `.store` commit applied entries to the backend.
        while world.driver!.hasWork(.store) { try world.take(.store) }
        try world.take(.replica)
        try world.drain()
    }

    /// Runs until the fault stops the process, and then starts again with the remaining data.
    private static func survive(_ world: World, _ number: Int, losesPower: Bool) throws {
        do {
            try run(world)
        } catch let error where error is StartError || error is MemberStop || error is IOError {
            // The fault has stopped the process. Any other error fails the test.
        }

        world.die(losesPower: losesPower)
        do {
            try world.open()
            try world.settle()
            for _ in 0..<5 { world.proposeRandomly() }
            try world.settle()
        } catch {
            throw Mismatch("after operation \(number) failed: \(error)")
        }
    }

    @Test(
        "A failed file operation loses no acknowledged write",
        arguments: [1, 2, 3] as [UInt64], [MemoryFault.inputOutputError, MemoryFault.noSpace])
    func files(seed: UInt64, errno: Int32) throws {
        let clean = World(seed: seed)
        try Self.run(clean)
        let count = clean.fileSystem.operationCount
        #expect(count > 60)

        for number in 1...count {
            let world = World(seed: seed)
            world.fileSystem.inject(MemoryFault(after: number, errno: errno))
            try Self.survive(world, number, losesPower: number % 2 == 0)
        }
    }

    @Test("A failed commit of the backend loses no acknowledged write", arguments: 1..<6 as Range<UInt64>)
    func commits(seed: UInt64) throws {
        let clean = World(seed: seed)
        try Self.run(clean)
        let count = clean.backend.commitCount
        #expect(count > 3)

        for number in 1...count {
            for outcome in [MemoryBackend.FailureOutcome.lost, .stored] {
                let world = World(seed: seed)
                world.backend.failCommit(number: number, outcome: outcome)
                try Self.survive(world, number, losesPower: number % 2 == 0)
            }
        }
    }

    @Test("A member waits while its disk is full")
    func fullDisk() throws {
        let waited = try (0..<20 as Range<UInt64>).reduce(0) { try $0 + fillDisk(seed: $1) }
        #expect(waited > 0)
    }

    /// Returns how many times the log had to wait for room.
    private func fillDisk(seed: UInt64) throws -> Int {
        let world = World(seed: seed)
        world.workload.raisesAlarms = false
        try world.open()
        try world.drain()

        var waited = 0
        for _ in 0..<4 {
            // Limits the remaining room at a random moment.
            let used = world.fileSystem.capacityInUse
            world.fileSystem.setCapacity(bytes: used + world.random.next(in: 0..<6000))
            for _ in 0..<80 { try CrashTests.step(world) }
            try world.drain()
            if try #require(world.driver).isLogWaiting { waited += 1 }

            if world.random.chance(oneIn: 3) {
                world.die(losesPower: world.random.chance(oneIn: 2))
                world.fileSystem.setCapacity(bytes: .max)
                try world.open()
            }

            world.fileSystem.setCapacity(bytes: .max)
            if try #require(world.driver).isLogWaiting { try world.take(.replica) }
            #expect(try #require(world.driver).isLogWaiting == false)
            try world.settle()
        }

        world.die(losesPower: true)
        try world.open()
        try world.settle()
        return waited
    }
}

extension MemoryFileSystem {
    /// The size of all files of the log, bytes.
    var capacityInUse: Int {
        let names = (try? list("data/wal")) ?? []
        return names.reduce(0) { $0 + ((try? size("data/wal/" + $1)) ?? 0) }
    }
}
