import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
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

    /// Release 0.3.0 applies that record as nothing, so the member that is upgraded last has none.
    @Test("The leader of two repeats the record of the pair once when the other has connected again")
    func repeatsPair() throws {
        let world = try ClusterWorld(seed: 1, count: 2)
        let leader = try world.elect()
        let other = try #require(world.nodes.first { $0 !== leader })
        try world.tick(5)

        let last = try #require(leader.core?.replica.lastIndex)
        try world.tick(5)
        #expect(leader.core?.replica.lastIndex == last)

        other.store?.setMeta(MetaKeys.pair, "none")
        leader.driver?.deliver(.connected(other.id))
        try world.tick(5)
        #expect(leader.core?.replica.lastIndex == last.advanced(by: 1))
        #expect(other.store?.meta(MetaKeys.pair) == leader.store?.meta(MetaKeys.pair))
    }

    /// Release 0.2.0 offers a pause with its last index in a heartbeat, and pauses if all responses have that index.
    @Test("An idle member declines an older leader's offer to pause, and offers none")
    func neverPauses() throws {
        let world = try ClusterWorld(seed: 1, count: 3)
        let leader = try world.elect()
        try world.settle()
        let last = try #require(leader.core?.replica.lastIndex)

        var sent: [Message] = []
        world.tamper = { message, _ in
            sent.append(message)
            if message.type == .heartbeat { message.index = last }
        }

        try world.tick(200)
        #expect(sent.count { $0.type == .heartbeat && $0.index == .zero } == 400)
        #expect(sent.count { $0.type == .heartbeatResponse && $0.index == .zero && !$0.reject } == 400)
    }

    /// The learner may apply and serve an entry before its leader does.
    @Test("The only voter needs a read index while it has a learner")
    func readsBesideALearner() throws {
        let world = try ClusterWorld(seed: 1, count: 1)
        let leader = try world.elect()
        #expect(leader.driver?.raft.servesReadsLocally == true)

        _ = world.change(leader, .add(ClusterWorld.member(2, isLearner: true), learnersMax: 0))
        try world.settle()
        #expect(leader.core?.replica.isSoleVoterLeader == true)
        #expect(leader.driver?.raft.servesReadsLocally == false)
    }

    @Test("A replica waits for each applied entry only until it has taken up a leader's work")
    func awaitsApplied() throws {
        let world = try ClusterWorld(seed: 1, count: 3)
        // A leader ignores responses to pre-votes, so it commits nothing.
        world.tamper = { message, _ in if message.type == .appendResponse { message.type = .preVoteResponse } }
        try world.wait("a member leads") { world.nodes.contains { $0.driver?.isLeader == true } }
        for node in world.nodes { #expect(node.driver?.raft.awaitsApplied == node.driver?.isLeader) }

        world.tamper = { _, _ in }
        try world.tick(5)
        #expect(world.nodes.allSatisfy { $0.driver?.raft.awaitsApplied == false })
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
