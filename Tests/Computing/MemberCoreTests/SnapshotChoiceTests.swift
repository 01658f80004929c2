import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletWriteAheadLog
import Testing

@testable import MartletMemberCore

/// A follower lacks entries that the leader's log still has. From 20 kB on, they may be replaced by a snapshot.
@Suite struct SnapshotChoiceTests {
    private let world: ClusterWorld
    private let leader: ClusterWorld.Node
    private let follower: ClusterWorld.Node

    init() throws {
        let world = try ClusterWorld(seed: 7, count: 3) { options in
            options.replica.missedBytesMin = 20_000
            options.log.retainedBytes = 1 << 20
            options.log.indexStrideBytes = 512
        }
        let leader = try world.elect()
        try world.settle()

        self.world = world
        self.leader = leader
        follower = try #require(world.nodes.first { $0 !== leader })
    }

    /// Writes 1 kB in each tick, and then compacts the history.
    private func write(count: Int, keys: Int = 1) throws {
        for number in 0..<count {
            world.put(leader, Bytes(utf8: "k\(number % keys)"), Bytes([UInt8](repeating: 7, count: 1000)))
            try world.tick()
        }

        world.propose(leader, .compact(Int64(count) + 1))
        for _ in 0..<10 {
            for node in world.nodes where node !== follower { try world.persist(node) }
            try leader.driver?.take(.idleApply, itemsMax: 0)
            try world.tick()
        }
        try #require(leader.store?.numbers().versions == keys, "the history has not been removed")
    }

    @Test(
        "A returning member gets a snapshot only if it has missed much, and far more than the store has",
        arguments: [(60, 1, 1), (10, 1, 0), (60, 40, 0)])
    func returning(writes: Int, keys: Int, installs: Int) throws {
        world.crash(follower)
        try write(count: writes, keys: keys)

        try world.open(follower)
        try world.settle()
        #expect(follower.installs == installs)
        #expect(follower.store?.currentRevision == Int64(writes) + 1)
    }

    @Test("The store's size is current between two ticks") func currentSize() throws {
        world.put(leader, "k", Bytes([UInt8](repeating: 7, count: 1000)))
        try world.run()

        let choice = try #require(leader.core).replica.history.choice
        #expect(choice.storeBytes() == leader.store?.numbers().liveBytes)
    }

    @Test("A leader that was started during the absence knows the size of its old log") func restartedLeader() throws {
        world.crash(follower)
        try write(count: 60)
        for node in world.nodes where node !== follower { try world.restart(node) }
        try world.elect()
        try world.tick(12)

        try world.open(follower)
        try world.settle()
        #expect(follower.installs == 1)
    }

    @Test("A member with a stalled disk gets the log, even after a short absence", arguments: [false, true])
    func slowDisk(restarts: Bool) throws {
        follower.driver?.isLogStalled = true
        try write(count: 60)

        if restarts {
            world.crash(follower)
            try world.tick(20)
            try world.open(follower)
        }
        follower.driver?.isLogStalled = false
        try world.settle()
        #expect(follower.installs == 0)
    }

    @Test("Neither a failed transfer nor the restart after a transfer causes another", arguments: [false, true])
    func noRepetition(succeeded: Bool) {
        let member = MemberID(2)
        var choice = SnapshotChoice(missedBytesMin: 20_000, electionTicks: 10)
        for index in 1...200 as ClosedRange<UInt64> { choice.logSizes.add(bytes: 1000, through: LogIndex(index)) }

        choice.hear(member, at: .init(tick: 50, commit: LogIndex(100)), match: LogIndex(1), snapshot: LogIndex(100))
        #expect(choice.prefersSnapshot(for: member, after: LogIndex(1)))

        choice.snapshotSent(to: member, succeeded: succeeded, commit: LogIndex(110))
        choice.hear(member, at: .init(tick: 99, commit: LogIndex(200)), match: LogIndex(1), snapshot: LogIndex(200))
        #expect(choice.prefersSnapshot(for: member, after: LogIndex(1)) == succeeded)
        #expect(!choice.prefersSnapshot(for: member, after: LogIndex(100)))
    }
}
