import MartletPrimitives
import MartletRaftCore
import Testing

/// Tests members that have lost their log.
@Suite struct RecoveryTests {
    private func wipe(_ id: UInt64, in cluster: TestCluster, wasEmpty: Bool = false) {
        let disk = TestDisk()
        disk.image.configuration = cluster[id].raft.configurationState
        cluster.nodes[Int(id) - 1] = TestNode(options: cluster[id].options, disk: disk, seed: id)
        cluster[id].raft.beginRecovery(number: 7, wasEmpty: wasEmpty)
    }

    /// Member 1 leads, and has a write that member 2 lacks. Member 3 had acknowledged it.
    private func afterLoss() -> TestCluster {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.partition([1, 3])
        cluster.propose(1, "acknowledged")
        wipe(3, in: cluster)
        return cluster
    }

    @Test func aRecoveringMemberNeitherVotesNorCampaigns() {
        let cluster = afterLoss()
        cluster.partition([2, 3])
        cluster.tick([2, 3], times: 200)
        #expect(cluster[2].raft.role != .leader)
        #expect(!cluster.delivered.contains { $0.from == MemberID(3) && $0.type == .preVote })

        cluster[3].raft.abandonRecovery()
        cluster.tick([2, 3], times: 200)
        #expect(cluster[2].raft.role == .leader)
    }

    @Test func aRecoveringMemberIsPartOfNoQuorum() throws {
        let cluster = afterLoss()
        let commit = cluster[1].raft.commit
        cluster.tick(times: 3)

        cluster.propose(1, "new")
        try cluster[1].raft.readIndex(context: 1)
        cluster.tick(times: 2)
        #expect(cluster[3].raft.lastIndex == cluster[1].raft.lastIndex)
        #expect(cluster[1].raft.commit == commit)
        #expect(cluster[1].readStates.isEmpty)
        #expect(cluster[3].raft.isRecovering == true)

        cluster.tick(times: 30)
        #expect(cluster.leaders.isEmpty)
    }

    @Test func theRecoveryEndsWithTheFenceDespiteALateAcknowledgement() throws {
        let cluster = afterLoss()
        let late = try #require(cluster.delivered.last { $0.from == MemberID(3) && $0.type == .appendResponse })

        cluster.filter = { $0.type != .append }
        cluster.tick(times: 2)
        try cluster[1].step(Envelope(message: late))

        cluster.heal()
        cluster.tick(times: 5)
        #expect(cluster[3].raft.isRecovering == false)
        #expect(cluster.errors.isEmpty)

        cluster.partition([1, 3])
        cluster.propose(1, "new")
        #expect(cluster[1].raft.commit == cluster[1].raft.lastIndex)
    }

    @Test(arguments: [false, true]) func oneOfTwoRecoversOnlyFromASettledPair(isSettled: Bool) {
        let cluster = TestCluster(voters: 2)
        cluster.elect(1)
        cluster.propose(1, "acknowledged")
        cluster.partition([1])
        cluster.tick(times: 30)

        wipe(2, in: cluster)
        cluster[1].raft.isPairSettled = isSettled
        cluster.heal()
        cluster.tick(times: 100)

        #expect(cluster[2].raft.isRecovering != isSettled)
        #expect((cluster[1].raft.role == .leader) == isSettled)
    }

    @Test(arguments: [false, true], [false, true])
    func anEmptyOneOfTwoNeedsAPartnerThatRanOn(wasEmpty: Bool, partnerRestarts: Bool) {
        let cluster = TestCluster(voters: 2)
        cluster.elect(1)
        cluster.propose(1, "acknowledged")
        cluster.tick(times: 2)
        cluster.partition([1])
        cluster.tick(times: 30)

        wipe(2, in: cluster, wasEmpty: wasEmpty)
        if partnerRestarts { cluster.nodes[0] = TestNode(options: cluster[1].options, disk: cluster[1].disk, seed: 1) }
        cluster[1].raft.isPairSettled = true

        cluster.heal()
        cluster.tick(times: 100)
        #expect(cluster[2].raft.isRecovering == (wasEmpty && partnerRestarts))
    }

    @Test func aMemberSupportsNoCandidateBehindTheLeastLog() {
        let cluster = afterLoss()
        cluster[3].raft.abandonRecovery()
        cluster[3].raft.candidateLastMin = cluster[1].raft.last

        cluster.partition([2, 3])
        cluster.tick([2, 3], times: 200)
        #expect(cluster[2].raft.role != .leader)
        #expect(cluster[3].raft.role == .follower)
    }

    @Test func aRefusedCandidateWaitsForTheNewerElection() throws {
        let cluster = TestCluster(voters: 3) { $0.preVote = false }
        let node = cluster[1]
        node.raft.campaign()
        node.takeReady()
        for _ in 0..<40 { node.raft.tick() }
        node.run()

        let refusal = Message(type: .voteResponse, to: node.id, from: MemberID(2), term: Term(2), reject: true)
        try node.step(Envelope(message: refusal))
        for _ in 0..<40 { node.raft.tick() }
        #expect(node.raft.role == .follower)
        #expect(node.raft.term == Term(2))
    }
}
