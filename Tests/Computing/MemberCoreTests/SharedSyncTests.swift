import MartletLeasing
import MartletMemberCore
import MartletPrimitives
import MartletSimulator
import MartletStateMachine
import Testing

/// The revocation of an expired lease without keys waits for another write.
@Suite struct SharedSyncTests {
    private func expired(withKey: Bool) throws -> (ClusterWorld, ClusterWorld.Node) {
        let world = try ClusterWorld(seed: 1, count: 3) { $0.leases.deferredSecondsMin = 15 }
        try world.settle()
        let leader = try world.elect()

        world.propose(leader, .grant(id: 7, ttlSeconds: 15))
        if withKey { world.propose(leader, .put(PutOperation(key: "k", value: "v", lease: 7))) }
        try world.run()
        try world.tick(153)
        return (world, leader)
    }

    private func leases(at node: ClusterWorld.Node) -> Int? { node.core?.stateMachine.lessor.counters.leases }

    @Test func aLeaseWithKeysDoesNotWait() throws { #expect(leases(at: try expired(withKey: true).1) == 0) }

    @Test func itWaitsForTwoSecondsAtMost() throws {
        let (world, leader) = try expired(withKey: false)
        #expect(leases(at: leader) == 1)

        try world.tick(20)
        #expect(leases(at: leader) == 0)
    }

    @Test("a write at any member comes after the revocation", arguments: 1...3 as ClosedRange<UInt64>)
    func nextWrite(at member: UInt64) throws {
        let (world, leader) = try expired(withKey: false)
        let write = world.propose(world.node(member), .put(PutOperation(key: "k", value: "v", lease: 7)))
        try world.run()

        #expect(leases(at: leader) == 0)
        guard case .refused = world.outcome(write, at: leader) else {
            Issue.record("the write has used an expired lease")
            return
        }
    }
}
