import MemberCore
import Primitives
import RaftCore
import Simulator
import Testing

@Suite struct QuiescenceTests {
    private let world: ClusterWorld
    private let leader: ClusterWorld.Node
    private let followers: [ClusterWorld.Node]

    init() throws {
        let world = try ClusterWorld(seed: 1, count: 3, quiesces: true)
        let leader = try world.elect()
        (self.world, self.leader, followers) = (world, leader, world.nodes.filter { $0 !== leader })
        try world.wait("quiescence") { quiescent == 3 }
    }

    private var quiescent: Int { world.nodes.count { $0.driver?.raft.isQuiescent == true } }

    private func messages(inTicks count: Int) throws -> [MessageType] {
        var types: [MessageType] = []
        world.tamper = { message, _ in types.append(message.type) }
        try world.tick(count)
        return types
    }

    @Test func aPauseCostsOneHeartbeatAndItsAnswer() throws {
        let types = try messages(inTicks: 1000)
        #expect(Set(types) == [.heartbeat, .heartbeatResponse])
        #expect(types.count == 40)
    }

    @Test(arguments: 0..<3) func requestsNeedNoTick(place: Int) throws {
        let node = world.nodes[place]
        let read = world.read(node)
        try world.run()
        #expect(node.readable == [read])
        try world.wait("quiescence") { quiescent == 3 }
        let put = world.put(node)
        try world.run()
        #expect(world.outcome(put, at: node) != nil)
        #expect(quiescent == 0)
    }

    @Test func aRequestStartsAllElectionTimers() throws {
        world.crash(leader)
        let put = world.put(followers[0])
        try world.wait(ticksMax: 21, "the leader is given up") {
            followers.allSatisfy { $0.driver?.raft.leader != leader.id }
        }
        try world.wait("an answer") { world.outcome(put, at: followers[0]) != nil }
    }

    @Test func anIsolatedLeaderIsReplacedWithoutRequests() throws {
        world.isolate(leader)
        try world.wait(ticksMax: 200, "another leader") { world.leader != nil && leader.driver?.isLeader == false }
    }

    @Test func aLostCallIsRepeated() throws {
        world.isolate(followers[0])
        followers[0].driver?.deliver(.wake)
        try world.tick(3)
        world.isolate(followers[0], false)
        #expect(try !messages(inTicks: 300).contains(.preVote))
    }

    @Test func aLeasePreventsPausesUntilItIsRevoked() throws {
        world.propose(leader, .grant(id: 1, ttlSeconds: 86_400))
        try world.tick(30)
        #expect(quiescent == 0)
        world.propose(leader, .revoke(1))
        try world.wait("quiescence") { quiescent == 3 }
    }

    @Test func aMissingMemberPreventsPauses() throws {
        world.crash(followers[0])
        try world.tick(110)
        #expect(try messages(inTicks: 50).count { $0 == .heartbeat } == 100)
    }

    @Test(arguments: 0..<3) func aStreamThatRequiresALeaderPreventsPauses(place: Int) throws {
        world.nodes[place].driver?.hasLeaderBoundStreams = true
        try world.tick(2)
        #expect(try messages(inTicks: 50).count { $0 == .heartbeat } == 100)
        #expect(quiescent == 0)
    }
}
