import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Testing

/// Requests from followers to the leader take effect once, even if the network loses, duplicates and delays messages
/// and the leader changes.
@Suite struct ForwardingTests {
    private static func applications(of id: UInt64, at node: ClusterWorld.Node) -> Int {
        node.applied.count { $0.result.requestID == id }
    }

    /// A cluster with its leader and the follower that sends requests.
    private static func world(seed: UInt64) throws -> (ClusterWorld, ClusterWorld.Node, ClusterWorld.Node) {
        let world = try ClusterWorld(seed: seed, count: 3)
        let leader = try world.elect()
        return (world, leader, world.nodes.first { $0 !== leader }!)
    }

    @Test("A proposal that left before the connection to the leader was open is sent again when it opens")
    func connectionOpens() throws {
        let (world, leader, follower) = try Self.world(seed: 1)
        world.cutLinks = [[follower.id, leader.id]]
        let ids = (0..<3).map { _ in world.put(follower) }
        let read = world.read(follower)
        try world.run()
        #expect(ids.allSatisfy { world.outcome($0, at: follower) == nil })
        #expect(follower.readable.isEmpty)

        world.cutLinks = []
        follower.driver?.deliver(.connected(leader.id))
        try world.run()
        #expect(ids.allSatisfy { Self.applications(of: $0, at: follower) == 1 })
        #expect(follower.readable == [read])
    }

    @Test("A lost proposal is sent again after some ticks, or as soon as a later one is answered")
    func silentLoss() throws {
        let (world, leader, follower) = try Self.world(seed: 2)
        world.cutLinks = [[follower.id, leader.id]]
        let lost = world.put(follower)
        try world.run()

        world.cutLinks = []
        try world.tick(6)
        #expect(Self.applications(of: lost, at: follower) == 1)

        world.cutLinks = [[follower.id, leader.id]]
        let again = world.put(follower)
        try world.run()

        world.cutLinks = []
        let later = world.put(follower)
        try world.run()
        #expect([again, later].allSatisfy { Self.applications(of: $0, at: follower) == 1 })
    }

    @Test("A large proposal gets time to pass a slow link before it is sent again")
    func largeProposal() throws {
        let (world, leader, follower) = try Self.world(seed: 2)
        world.cutLinks = [[follower.id, leader.id]]
        let large = world.put(follower, "k", Bytes([UInt8](repeating: 1, count: 140_000)))
        try world.run()

        world.cutLinks = []
        try world.tick(12)
        #expect(Self.applications(of: large, at: follower) == 0)

        try world.tick(5)
        #expect(Self.applications(of: large, at: follower) == 1)
    }

    @Test("A leader whose answers are lost does not append a repeated proposal twice")
    func lostAnswers() throws {
        let (world, leader, follower) = try Self.world(seed: 3)
        let third = world.nodes.first { $0 !== leader && $0 !== follower }!
        world.cutLinks = [[leader.id, follower.id]]
        let put = world.put(follower)
        try world.run()
        #expect(Self.applications(of: put, at: third) == 1)

        for _ in 0..<3 {
            follower.driver?.deliver(.connected(leader.id))
            try world.run()
        }

        world.cutLinks = []
        try world.settle()
        #expect(world.nodes.allSatisfy { Self.applications(of: put, at: $0) == 1 })
        #expect(leader.store?.currentRevision == 2)
    }

    @Test("The next leader commits the requests that the old one has not committed", arguments: 0..<20 as Range<UInt64>)
    func leaderDies(seed: UInt64) throws {
        let (world, leader, follower) = try Self.world(seed: seed)
        let third = world.nodes.first { $0 !== leader && $0 !== follower }!

        // The leader has the requests but cannot send them to any member.
        world.cutLinks = [[leader.id, follower.id], [leader.id, third.id]]
        let ids = [world.put(follower), world.put(follower), world.put(third)]
        try world.run()

        world.crash(leader, losesPower: false)
        world.cutLinks = []
        let begin = world.now
        try world.wait(ticksMax: 60, "the next leader does them") {
            ids.allSatisfy { world.outcome($0, at: third) != nil && world.outcome($0, at: follower) != nil }
        }
        #expect(world.now - begin < 6_000_000_000)

        try world.open(leader)
        try world.settle()
        for node in world.nodes {
            for id in ids { #expect(Self.applications(of: id, at: node) <= 1) }
        }
        #expect(follower.store?.currentRevision == 4)
    }

    @Test("The leader accepts requests from a restarted follower, even if its clock went back")
    func restartedFollower() throws {
        let (world, leader, follower) = try Self.world(seed: 4)
        for _ in 0..<8 {
            // The first number after a restart is random, so it may be lower or higher than the last one.
            try world.restart(follower)
            try world.wait("it knows the leader") { follower.core?.replica.leader == leader.id }
            let put = world.put(follower)
            try world.run()
            #expect(Self.applications(of: put, at: follower) == 1)
        }
    }

    @Test("A replaced leader forwards its own clients' requests to the next one")
    func deposedLeader() throws {
        let (world, old, follower) = try Self.world(seed: 5)
        world.isolate(old)
        let put = world.put(old)
        let change = world.change(old, .remove(follower.id))
        try world.wait("another leader") { world.leader.map { $0 !== old } ?? false }
        try world.tick(10)
        #expect(world.outcome(put, at: old) == nil)
        #expect(old.dropped.isEmpty)

        world.isolate(old, false)
        try world.settle()
        #expect(world.nodes.allSatisfy { Self.applications(of: put, at: $0) == 1 })

        // The old leader has made the checks for this change, so the change is not forwarded, and its client gets an
        // error.
        #expect(old.dropped.map(\.id) == [change])
        #expect(old.dropped.first?.error == .superseded)

        let late = world.change(old, .update(old.id, peerURLs: ["http://q:2"]))
        try world.run()
        #expect(old.dropped.last?.id == late)
        #expect(old.dropped.last?.error == .notLeader)
    }

    @Test("An overloaded leader refuses proposals, and the follower's client gets the error")
    func overload() throws {
        let (world, leader, follower) = try Self.world(seed: 6)
        world.cutLinks = [[leader.id, follower.id]]
        leader.driver?.isLogStalled = true
        let third = world.nodes.first { $0 !== leader && $0 !== follower }!
        world.crash(third)

        let value = Bytes([UInt8](repeating: 7, count: 900_000))
        let ids = (0..<80).map { _ in world.put(follower, "k", value) }
        try world.run()

        world.cutLinks = []
        follower.driver?.deliver(.connected(leader.id))
        leader.driver?.isLogStalled = false
        try world.open(third)
        try world.settle()

        let refused = Set(follower.dropped.map(\.id))
        #expect(!refused.isEmpty)
        #expect(refused.count < ids.count)
        for id in ids { #expect(refused.contains(id) != (world.outcome(id, at: follower) != nil)) }
    }

    @Test("Proposals take effect exactly once in spite of network faults", arguments: 0..<30 as Range<UInt64>)
    func chaos(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 3)
        try world.elect()

        world.isNetworkBad = true
        var ids: [UInt64] = []
        for round in 0..<20 {
            for node in world.nodes where node.driver != nil { ids.append(world.put(node)) }
            try world.tick(1)
            if round % 5 == 4, let leader = world.leader { leader.driver?.deliver(.abdicate) }
        }

        world.isNetworkBad = false
        try world.wait("all are done") {
            ids.allSatisfy { id in world.nodes.contains { world.outcome(id, at: $0) != nil } }
        }
        try world.settle()
        #expect(world.nodes.allSatisfy { $0.store?.currentRevision == Int64(ids.count + 1) })
    }
}
