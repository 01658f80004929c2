import MemberCore
import Primitives
import Simulator
import Testing

/// Tests the replica owner's decisions, in a cluster without threads.
@Suite struct ReplicaTurnTests {
    @Test("A leader transfers leadership before it stops", arguments: 0..<5 as Range<UInt64>)
    func handsOverToStop(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 3)
        let leader = try world.elect()
        let term = leader.driver?.raft.term
        leader.driver?.isStopping = true
        // The new leader comes sooner than after an election timeout.
        try world.wait(ticksMax: 5, "another member leads") { world.leader.map { $0 !== leader } ?? false }
        #expect(leader.driver?.isLeader == false)
        #expect(try #require(world.leader?.driver?.raft.term) > #require(term))
    }

    @Test("A stopping leader passes over a member that has just stopped", arguments: 0..<4)
    func passesOverStopped(place: Int) throws {
        let world = try ClusterWorld(seed: 1, count: 5)
        let leader = try world.elect()
        try world.tick(2)
        let stopped = world.nodes.filter { $0 !== leader }[place]
        let id = try #require(stopped.driver?.core.replica.id)
        world.crash(stopped)
        leader.driver?.deliver(.disconnected(id))
        leader.driver?.isStopping = true
        try world.wait(ticksMax: 5, "another member leads") { world.leader.map { $0 !== leader } ?? false }
    }

    @Test("Elections without a result do not restart the time without a leader", arguments: 0..<5 as Range<UInt64>)
    func leaderlessSince(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 5) { $0.preVote = false }
        let leader = try world.elect()
        let down = [leader] + world.nodes.filter { $0 !== leader }.prefix(2)
        for node in down { world.crash(node) }
        let left = world.nodes.filter { $0.driver != nil }
        try world.wait("nobody leads") { left.allSatisfy { $0.driver?.raft.leader == MemberID.none } }
        let since = left.map { $0.driver?.raft.leaderlessSince }
        let terms = left.map { $0.driver?.raft.term }
        try world.tick(100)
        #expect(left.map { $0.driver?.raft.leaderlessSince } == since)
        #expect(left.map { $0.driver?.raft.term } != terms)
    }
}
