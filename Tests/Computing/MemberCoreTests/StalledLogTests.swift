import MartletMVCC
import MartletPrimitives
import MartletRaftCore
import MartletStateMachine
import Testing

@testable import MartletMemberCore
@testable import MartletSimulator

/// One of three members has a log that takes no writes, and applies entries ahead of it.
@Suite struct StalledLogTests {
    private let world: ClusterWorld
    private let leader: ClusterWorld.Node
    private let stalled: ClusterWorld.Node
    private let third: ClusterWorld.Node
    private let driver: MemberDriver
    /// The last entry before the stall.
    private let synced: LogIndex

    init() throws {
        world = try ClusterWorld(seed: 1, count: 3) { $0.replica.unsyncedBytesMax = 1 << 20 }
        try world.settle()
        let leader = try world.elect()
        let followers = world.nodes.filter { $0 !== leader }

        self.leader = leader
        stalled = followers[0]
        third = followers[1]
        driver = try #require(followers[0].driver)
        synced = driver.core.store.appliedIndex

        driver.isLogStalled = true
        driver.logBusySince = world.now
    }

    /// Writes through a member without letting time pass. Returns the number of writes that it has acknowledged.
    @discardableResult
    private func write(at node: ClusterWorld.Node, count: Int = 1, bytes: Int = 1) throws -> Int {
        var ids: [UInt64] = []
        for _ in 0..<count {
            ids.append(world.put(node, "k", Bytes([UInt8](repeating: 7, count: bytes))))
            try world.run()
        }
        return ids.count { world.outcome($0, at: node) != nil }
    }

    private func endStall() throws {
        driver.isLogStalled = false
        try world.settle()
    }

    private var persistedIndex: LogIndex { driver.core.store.numbers().persistedIndex }

    // MARK: Clients

    @Test func writesAndReadsOutlastTheWindow() throws {
        #expect(try write(at: stalled, count: 600) == 600)

        let read = world.read(stalled)
        try world.run()
        #expect(stalled.readable == [read])
    }

    @Test func aNewLeaderSendsEntriesBeforeItsFirstHeartbeat() throws {
        try write(at: stalled)

        leader.driver?.deliver(.transferLeadership(to: third.id))
        try world.run()

        #expect(world.leader === third)
        #expect(try write(at: stalled) == 1)
    }

    @Test func lostAppendsOfANewLeaderCauseNoSnapshot() throws {
        leader.driver?.deliver(.transferLeadership(to: third.id))
        try write(at: stalled, count: 200, bytes: 1000)
        try world.persist(third)
        try world.tick()
        try #require(third.core?.replica.logStart ?? .zero > synced)

        world.isolate(stalled)
        try write(at: third, count: 3)
        try world.persist(third)
        world.isolate(stalled, false)
        try world.tick(2)

        #expect(try write(at: stalled) == 1)
        #expect(stalled.installs == 0)
    }

    @Test func theStalledMemberCompletesNoQuorum() throws {
        world.crash(third)

        let id = world.put(stalled)
        try world.tick(5)
        #expect(leader.core?.replica.commit == synced)

        try endStall()
        #expect(world.outcome(id, at: stalled) != nil)
    }

    // MARK: Limits

    @Test func aMembershipChangeAndAllBehindItWait() throws {
        let change = world.change(leader, .add(ClusterWorld.member(4, isLearner: true), learnersMax: 1))

        #expect(try write(at: leader) == 1)
        #expect(driver.core.store.appliedIndex == synced)

        try endStall()
        #expect(world.outcome(change, at: stalled) != nil)
    }

    @Test func beyondTheLimitNeitherHeartbeatsNorElectionsOpenTheWindow() throws {
        #expect(try write(at: stalled, count: 12, bytes: 100_000) == 10)

        try write(at: leader, count: 300)
        let lastIndex = driver.core.replica.lastIndex
        try world.tick(3)
        #expect(driver.core.replica.lastIndex == lastIndex)

        // The new leader's one probe brings the entries that exist by then.
        leader.driver?.deliver(.transferLeadership(to: third.id))
        try world.tick(3)
        let probedIndex = driver.core.replica.lastIndex
        try write(at: third, count: 10)
        try world.tick(3)
        #expect(driver.core.replica.lastIndex == probedIndex)

        try endStall()
    }

    @Test func clientsWaitAfterNinetySeconds() throws {
        try write(at: stalled)
        try world.tick(50)
        #expect(driver.raft.unsyncedEntries == 1)

        try world.tick(849)
        #expect(try write(at: stalled) == 1)

        try world.tick()
        #expect(try write(at: stalled) == 0)

        try endStall()
        #expect(driver.raft.unsyncedEntries == 0)
    }

    @Test func theLeaderNoticesThatNothingCommitsEvenIfItsOwnDiskStalls() throws {
        try write(at: leader)
        try world.tick(60)
        #expect(leader.driver?.raft.isCommitStalled == false)

        leader.driver?.isLogStalled = true
        #expect(try write(at: leader) == 0)
        try world.tick(60)
        #expect(leader.driver?.raft.isCommitStalled == true)
        #expect(leader.driver?.raft.isReplicationStalled == false)

        leader.driver?.isLogStalled = false
        try endStall()
        try world.tick()
        #expect(leader.driver?.raft.isCommitStalled == false)
    }

    @Test func aMemberWithAnEmptyLogWaits() throws {
        let fresh = try ClusterWorld(seed: 2, count: 3)
        fresh.node(3).driver?.isLogStalled = true

        try fresh.elect()
        try fresh.tick(5)

        #expect(fresh.node(3).applied.isEmpty)
    }

    @Test func aHangingLeaderDoesNotHandOverToTheStalledMember() {
        var monitor = ApplyMonitor()
        monitor.tick(applied: LogIndex(5), handedOut: LogIndex(9), commit: LogIndex(9), nanoseconds: 1)
        monitor.hear(stalled.id, applied: LogIndex(9))

        #expect(!monitor.doesBetter(stalled.id, match: LogIndex(5)))
        #expect(monitor.doesBetter(stalled.id, match: LogIndex(9)))
    }

    // MARK: The store and the log

    @Test func theStoreCommitsExactlyTheSyncedEntriesAndThenSleeps() throws {
        try write(at: stalled, count: 3)

        driver.persister.hasten()
        for _ in 0..<3 { try driver.take(.store, itemsMax: 1) }
        #expect(persistedIndex == synced)
        #expect(driver.storePatience > 0)

        try endStall()
        try world.persist(stalled)
        #expect(persistedIndex == synced.advanced(by: 3))
    }

    @Test func aPowerCutLeavesAMemberThatMerelyLags() throws {
        try write(at: stalled, count: 100)
        try world.persist(stalled)
        try world.tick()

        try world.restart(stalled)
        #expect(stalled.core?.replica.lastIndex == synced)
        #expect(stalled.core?.replica.isRecovering == false)

        try world.settle()
        #expect(stalled.installs == 0)
    }

    /// This is the accepted price of applying ahead.
    @Test func aForcedStartAfterAPowerCutLacksWritesThatTheMemberHadAcknowledged() throws {
        let revision = driver.core.store.currentRevision
        #expect(try write(at: stalled, count: 3) == 3)

        for node in world.nodes { world.crash(node) }
        world.forgetHistory()
        stalled.flags.forceNewCluster = true
        try world.open(stalled)
        try world.settle()

        #expect(stalled.store?.currentRevision == revision)
    }

    @Test func aCompactionRemovesNothingBeforeItsSync() throws {
        try write(at: stalled, count: 5)
        try endStall()
        try world.persist(stalled)

        driver.isLogStalled = true
        world.propose(stalled, .compact(driver.core.store.currentRevision))
        try world.run()
        for turn in [MemberTurn.store, .idleApply, .store] { try driver.take(turn, itemsMax: 1) }
        #expect(driver.core.store.compactRevision == driver.core.store.currentRevision)
        #expect(driver.core.store.numbers().versions == 5)
        #expect(!driver.hasMoreToSweep)

        try endStall()
        for turn in [MemberTurn.store, .idleApply] { try driver.take(turn, itemsMax: 1) }
        #expect(driver.core.store.numbers().versions == 1)
    }

    @Test func aStopStoresEntriesWhoseSyncTheReplicaHasMissed() throws {
        try write(at: stalled, count: 3)

        driver.isLogStalled = false
        try driver.finish()

        #expect(persistedIndex == synced.advanced(by: 3))
    }

    @Test func theEndOfTheStallSendsOneAcknowledgementAndFreesTheEntries() throws {
        try write(at: stalled, count: 50, bytes: 1000)
        #expect(driver.core.replica.inspect { $0.memoryBytes } > 50_000)

        driver.isLogStalled = false
        try driver.drain()

        #expect(driver.output.messages.map(\.index) == [synced.advanced(by: 50)])
        #expect(driver.core.replica.inspect { $0.memoryBytes } == 0)
    }
}
