import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import Testing

/// Members whose apply thread waits for the store's disk.
@Suite struct HangingApplyTests {
    /// Lets time pass, with a write at `writer` and a round of probes in each second.
    private func pass(seconds: Int, in world: ClusterWorld, writer: ClusterWorld.Node) throws {
        for _ in 0..<seconds {
            world.put(writer)
            for from in world.nodes {
                for to in world.nodes where from !== to {
                    to.driver?.deliver(.peerApplied(from.id, through: from.store?.appliedIndex ?? .zero))
                }
            }
            try world.tick(10)
        }
    }

    @Test func leaderGivesWayAfterTenSeconds() throws {
        let world = try ClusterWorld(seed: 1, count: 3)
        try world.settle()
        let old = try world.elect()
        let followers = world.nodes.filter { $0 !== old }

        for node in [old, followers[0]] { node.driver?.isApplyStalled = true }
        try pass(seconds: 9, in: world, writer: old)
        #expect(world.leader === old)

        try pass(seconds: 3, in: world, writer: old)
        #expect(world.leader === followers[1])
    }

    @Test func leaderStaysIfTheOthersHangAtALaterEntry() throws {
        let world = try ClusterWorld(seed: 2, count: 3)
        try world.settle()
        let leader = try world.elect()
        let term = leader.core?.replica.term

        leader.driver?.isApplyStalled = true
        try pass(seconds: 2, in: world, writer: leader)
        for node in world.nodes { node.driver?.isApplyStalled = true }
        try pass(seconds: 20, in: world, writer: leader)

        #expect(world.leader === leader)
        #expect(leader.core?.replica.term == term)
    }

    @Test func backlogIsBounded() throws {
        let world = try ClusterWorld(seed: 3, count: 3) { $0.replica.unappliedBytesMax = 10_000 }
        try world.settle()
        let leader = try world.elect()
        let follower = try #require(world.nodes.first { $0 !== leader })

        for node in [follower, leader] {
            node.driver?.isApplyStalled = true
            #expect(leader.dropped.isEmpty)
            for _ in 0..<30 {
                world.put(leader, "k", Bytes([UInt8](repeating: 1, count: 1000)))
                try world.tick()
            }

            let core = try #require(node.core)
            #expect(core.replica.lastIndex.rawValue - core.store.appliedIndex.rawValue <= 10)
        }
        #expect(leader.dropped.count >= 20)
        #expect(world.leader === leader)

        for node in world.nodes { node.driver?.isApplyStalled = false }
        try world.settle()
        let id = world.put(leader)
        try world.settle()
        #expect(world.outcome(id, at: follower) != nil)
    }
}
