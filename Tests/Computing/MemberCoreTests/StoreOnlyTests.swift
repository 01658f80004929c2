import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Testing

/// Two servers, and the store-only member 3.
@Suite struct StoreOnlyTests {
    private let seeds: Range<UInt64> = 0..<20

    private func settled(_ seed: UInt64) throws -> (ClusterWorld, leader: ClusterWorld.Node, other: ClusterWorld.Node) {
        let world = try ClusterWorld(seed: seed, count: 3, isLastStoreOnly: true)
        try world.settle()
        let leader = try world.elect()
        try #require(leader !== world.node(3))
        return (world, leader, world.node(3 - leader.id.rawValue))
    }

    @Test func theOtherServerWinsEveryFailoverWithEqualLogs() throws {
        for seed in seeds {
            let (world, leader, other) = try settled(seed)
            world.crash(leader)
            try world.wait("a new leader") { world.leader != nil }
            #expect(world.leader === other, "seed \(seed)")
        }
    }

    @Test func withTheLongestLogItWinsAndHandsOver() throws {
        for seed in seeds {
            let (world, leader, other) = try settled(seed)
            world.isolate(other)
            let write = world.put(leader)
            try world.run()
            try #require(world.outcome(write, at: leader) != nil)

            world.crash(leader)
            world.isolate(other, false)
            // The server's timeout and a few ticks, and not the longer one of the store-only member.
            try world.wait(ticksMax: 30, "the server leads") { world.leader === other }
            try world.settle()
            #expect(world.outcome(write, at: other) != nil, "seed \(seed)")
        }
    }

    @Test func itLetsASuccessorWithASlowDiskWin() throws {
        let (world, leader, other) = try settled(3)
        world.isolate(other)
        world.put(leader)
        try world.run()

        world.crash(leader)
        world.isolate(other, false)
        try world.wait("it leads") { world.leader === world.node(3) }

        other.driver?.isLogStalled = true
        try world.wait("it hands over") { world.leader == nil }
        for _ in 0..<80 {
            try world.tick()
            try #require(world.node(3).core?.replica.role == .follower)
        }

        other.driver?.isLogStalled = false
        try world.wait(ticksMax: 5, "the server leads") { world.leader === other }
    }

    @Test func aLeaderThatStopsChoosesTheServerAlthoughItLags() throws {
        let (world, leader, other) = try settled(1)
        world.isolate(other)
        world.put(leader)
        try world.run()

        world.isolate(other, false)
        leader.driver?.isStopping = true
        try world.wait("another leader") { world.leader !== leader && world.leader != nil }
        #expect(world.leader === other)
    }

    @Test func aLeaderThatHangsDoesNotGiveWayToIt() throws {
        let (world, leader, other) = try settled(2)
        let term = leader.core?.replica.term

        for node in [leader, other] { node.driver?.isApplyStalled = true }
        for _ in 0..<20 {
            world.put(leader)
            leader.driver?.deliver(.peerApplied(MemberID(3), through: world.node(3).store?.appliedIndex ?? .zero))
            try world.tick(10)
        }

        #expect(world.leader === leader)
        #expect(leader.core?.replica.term == term)
    }

    @Test func theRoleIsStoredAndListed() throws {
        var member = ClusterWorld.member(3)
        let server = MemberCodec.encode(member)
        #expect(MemberRoles.encode([member]).isEmpty)

        member.role = .storeOnlyContainer
        #expect(try MemberCodec.decode(MemberCodec.encode(member)) == member)
        #expect(try MemberCodec.decode(server).role == .server)
        #expect(MemberRoles.decode(MemberRoles.encode([ClusterWorld.member(1), member])) == [member.id: member.role])

        // After `--force-new-cluster`, it must do a server's work.
        #expect(MemberTable(members: [member]).storeOnly.isEmpty)
        #expect(MemberTable(members: [ClusterWorld.member(1), member]).storeOnly == [member.id])
    }
}
