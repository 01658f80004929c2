import MartletMemberCore
import MartletPrimitives
import MartletStateMachine
import Testing

@testable import MartletSimulator

/// The cases under "Limits" in docs/internals/raft.md.
@Suite struct RecoveryLimitTests {
    // MARK: Old images

    @Test(arguments: [false, true]) func anOldImageVotesUnlessTheOperatorBeginsARecovery(isMarked: Bool) throws {
        let cluster = try Simulation.scripted()
        let intact = cluster.machines[0]
        let peer = cluster.machines[1]
        let original = cluster.machines[2]

        let image = cluster.image(of: original)
        cluster.leaveOut([peer])
        try cluster.launch([original])
        let revision = try cluster.writeAndKill([intact, original])

        if isMarked { try image.lostLog.beginRecovery() }
        try cluster.launch([peer, image])
        #expect(cluster.hasLeader(without: revision) == !isMarked)
    }

    @Test func imagesOfAllMembersStartTogetherAfterAMove() throws {
        let cluster = try Simulation.scripted()
        let originals = cluster.machines
        originals[2].peerURLs = ["http://new:2380"]
        try cluster.pass(seconds: 5)
        try cluster.recordMove(of: originals[2])

        let images = originals.map(cluster.image)
        try cluster.launch(originals)
        let revision = try cluster.writeAndKill(originals)

        try cluster.launch(images)
        #expect(cluster.hasLeader(without: revision))
        #expect(images.map(\.hasBegunRecovery) == [false, false, false])
    }

    @Test func anEmptyMemberVotesIfNoPeerKnowsThatItHasServed() throws {
        // These members never publish their client URLs.
        let cluster = Simulation.unstarted(members: 3)
        let intact = cluster.machines[0]
        let peer = cluster.machines[1]
        let wiped = cluster.machines[2]

        try cluster.launch(cluster.machines)
        cluster.leaveOut([peer])
        let revision = try cluster.writeAndKill([intact, wiped])

        cluster.emptyDisk(of: wiped)
        try cluster.launch([peer, wiped])
        #expect(cluster.hasLeader(without: revision))
    }

    // MARK: Pairs

    @Test func aPartnerThatWasOnlyCutOffRefillsAForcedMemberWithOldData() throws {
        let cluster = try Simulation.scripted(members: 2)
        let forced = cluster.machines[0]
        cluster.isolate(forced)
        cluster.leaveOut([forced])
        forced.flags.forceNewCluster = true
        try cluster.launch([forced])
        let revision = try cluster.writeAndKill([forced])

        forced.flags.forceNewCluster = false
        cluster.emptyDisk(of: forced)
        cluster.network.healAll()
        try cluster.launch([forced])
        #expect(cluster.hasLeader(without: revision))
    }

    @Test func aPairWaitsIfALogIsLostBeforeThePairRecord() throws {
        let cluster = Simulation.unstarted(members: 2)
        for machine in cluster.machines { try cluster.bringBack(machine) }
        try cluster.wait("a leader") { cluster.newestLeader != nil }
        let victim = try #require(cluster.newestLeader)

        cluster.leaveOut([victim])
        cluster.deleteSegments(of: victim)
        try expectWaitForOperator(of: victim, in: cluster)
    }

    @Test func aPairWaitsIfAChangeIsPending() throws {
        let cluster = try Simulation.scripted(members: 2)
        let partner = cluster.machines[0]
        let victim = cluster.machines[1]
        try cluster.makeLeader(partner)

        cluster.leaveOut([victim])
        cluster.propose(.update(victim.id, peerURLs: victim.peerURLs), at: partner)
        try cluster.pass(seconds: 5)
        cluster.deleteSegments(of: victim)
        try expectWaitForOperator(of: victim, in: cluster)
    }

    @Test func aPairWaitsIfADiskIsEmptyAndThePartnerHasRestarted() throws {
        let cluster = try Simulation.scripted(members: 2)
        let partner = cluster.machines[0]
        let victim = cluster.machines[1]

        cluster.stopAll()
        cluster.emptyDisk(of: victim)
        try cluster.launch([partner])
        try expectWaitForOperator(of: victim, in: cluster)
    }

    private func expectWaitForOperator(of victim: Machine, in cluster: Simulation) throws {
        try cluster.launch([victim])
        #expect(victim.hasLostLog)
        #expect(cluster.newestLeader == nil)

        try victim.lostLog.acceptLoss()
        cluster.hand(victim, .acceptLoss)
        try cluster.expect(cluster.machines, keep: 0)
    }
}
