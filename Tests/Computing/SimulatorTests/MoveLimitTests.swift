import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

@testable import MartletSimulator

/// The limits of "One voter is one process" in docs/internals/raft.md. Each test shows the loss, and most of them also
/// the nearest case that is safe. A member moves from `old` to `new`, and `peer` misses a later write.
@Suite struct MoveLimitTests {
    private let cluster: Simulation
    private let leader: Machine
    private let peer: Machine
    private let old: Machine

    init() throws {
        cluster = try Simulation.scripted()
        leader = cluster.machines[0]
        peer = cluster.machines[1]
        old = cluster.machines[2]
        try cluster.makeLeader(leader)
    }

    private func copyDisk() -> Machine {
        cluster.leaveOut([old])
        return cluster.copyToNewMachine(old)
    }

    /// Returns when the peer has the move in its log, and has not applied it. Only a member that runs gets a floor.
    private func move(to new: Machine, hasFloor: Bool) throws {
        if hasFloor { try cluster.launch([new]) }
        peer.readsHangUntil = .max
        let entry = try cluster.recordMove(of: new)
        try cluster.wait("the move's entry") { peer.hasSynced(entry) }
        try #require(peer.membership(of: old.id)?.own?.peerURLs == old.peerURLs)
    }

    private func writeWithoutPeer(at new: Machine) throws -> Int64 {
        cluster.leaveOut([peer])
        peer.readsHangUntil = 0
        try cluster.bringBack(new)
        return try cluster.writeAndKill([leader, new])
    }

    @Test(arguments: [false, true]) func aPeerThatIsKilledJustAfterTheMoveIsNotElected(hasFloor: Bool) throws {
        let new = copyDisk()
        try move(to: new, hasFloor: hasFloor)
        let revision = try writeWithoutPeer(at: new)

        try cluster.launch([old, peer])
        #expect(cluster.newestLeader == nil)
        #expect(old.hasLostLog)

        try cluster.bringBack(leader)
        try cluster.expect([leader, peer, old], keep: revision)
    }

    @Test func aMoverThatTheLeaderHasNotHeardYetGetsAFloor() throws {
        let new = copyDisk()
        let replica = try #require(leader.driver).core.replica
        try cluster.pass(seconds: 3)
        cluster.hand(leader, .unreachable(old.id))
        let before = replica.lastIndex

        cluster.propose(.update(new.id, peerURLs: new.peerURLs), at: leader)
        try cluster.wait("the first entry") { replica.lastIndex > before }
        try cluster.launch([new])

        #expect(replica.lastIndex == before.advanced(by: 3), "the floor, its record, and the move")
    }

    @Test func aPeerWhoseLogLacksTheMoveIsElected() throws {
        let new = copyDisk()
        cluster.leaveOut([peer])
        try cluster.launch([new])
        try cluster.recordMove(of: new)
        let revision = try writeWithoutPeer(at: new)

        try cluster.launch([peer, old])
        #expect(cluster.hasLeader(without: revision))
    }

    @Test func anUnrecordedMoveLeavesTheOldMachineInPlace() throws {
        let new = copyDisk()
        let revision = try writeWithoutPeer(at: new)

        try cluster.launch([peer, old])
        #expect(cluster.hasLeader(without: revision))

        try cluster.launch([new])
        #expect(!new.isUp)
    }

    @Test func aCopyFromAfterTheRecordedMoveVotes() throws {
        try cluster.recordMove(of: old, to: ["http://new:2380"])
        try cluster.settle()
        let new = copyDisk()
        new.peerURLs = ["http://new:2380"]
        let revision = try writeWithoutPeer(at: new)

        try cluster.launch([peer, old])
        #expect(cluster.hasLeader(without: revision))
    }

    @Test func twoCopiesRunWhileNeitherHasTheRecordedAddress() throws {
        let copies = [copyDisk(), copyDisk()]
        cluster.stopAll()

        try cluster.launch(copies + [peer])
        #expect(copies.map(\.isUp) == [true, true])
    }

    // MARK: Moves without a floor

    @Test(arguments: [false, true]) func aPeerThatAlsoDialsTheOldAddressNeedsAFloor(hasFloor: Bool) throws {
        let new = copyDisk()
        try move(to: new, hasFloor: hasFloor)
        let revision = try writeWithoutPeer(at: new)

        // The peer has moved too, so the old machine cannot ask it.
        peer.peerURLs = ["http://elsewhere:2380"]
        peer.guessedURLs = old.peerURLs

        // After its first minute, the old machine's next round is 20 seconds away.
        try cluster.bringBack(old)
        try cluster.pass(seconds: 67)
        try cluster.launch([peer])
        #expect(cluster.hasLeader(without: revision) == !hasFloor)
    }

    @Test(arguments: [false, true]) func aRunningPeerThatHasMissedTheCommitNeedsAFloor(hasFloor: Bool) throws {
        let new = copyDisk()
        if hasFloor { try cluster.launch([new]) }

        // The leader's next message to the peer would announce the commit.
        let replica = try #require(leader.driver).core.replica
        let entries = if hasFloor { 3 } else { 2 }
        try cluster.pass(seconds: 3)
        cluster.hand(leader, .unreachable(old.id))
        let moveIndex = replica.lastIndex.advanced(by: entries)
        cluster.propose(.update(new.id, peerURLs: new.peerURLs), at: leader)
        try cluster.wait("the move's entry") { replica.lastIndex >= moveIndex }
        cluster.isolate(peer)

        try cluster.launch([new])
        let revision = try cluster.writeAndKill([leader, new])
        #expect(peer.driver?.core.replica.lastIndex == moveIndex)

        cluster.network.healAll()
        try cluster.launch([old])
        #expect(cluster.hasLeader(without: revision) == !hasFloor)
    }

    @Test(arguments: [false, true]) func anOldMachineWithTheNewAddressInItsFlagsNeedsAFloor(hasFloor: Bool) throws {
        let new = copyDisk()
        try move(to: new, hasFloor: hasFloor)
        let revision = try writeWithoutPeer(at: new)

        old.advertisedURLs = new.peerURLs
        try cluster.launch([peer, old])
        #expect(cluster.hasLeader(without: revision) == !hasFloor)
    }

    @Test(arguments: [false, true]) func anOldMachineThatResumesWithItsMemoryNeedsAFloor(hasFloor: Bool) throws {
        old.status = .paused
        let new = cluster.copyToNewMachine(old)
        try move(to: new, hasFloor: hasFloor)
        let revision = try writeWithoutPeer(at: new)

        try cluster.resume(old)
        try cluster.launch([peer])
        #expect(cluster.hasLeader(without: revision) == !hasFloor)
    }
}
