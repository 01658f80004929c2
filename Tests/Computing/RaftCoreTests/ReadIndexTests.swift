import MartletPrimitives
import MartletRaftCore
import Testing

/// Tests of linearizable reads. Source: the thesis, section 6.4.
@Suite struct ReadIndexTests {
    private func heartbeats(_ node: TestNode) -> Int { node.outgoing.count { $0.message.type == .heartbeat } }

    @Test func t64_leaderAsksAQuorum() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.propose(1, "a")

        try cluster[1].raft.readIndex(context: 7)
        cluster[1].run()
        #expect(cluster[1].readStates.isEmpty)

        cluster.settle()
        cluster[1].run()
        #expect(cluster[1].readStates == [ReadState(context: 7, index: LogIndex(2))])
    }

    @Test func t64_leaderWithoutAQuorumAnswersNothing() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.partition([1], [2, 3])

        try cluster[1].raft.readIndex(context: 7)
        cluster.tick([1], times: 5)
        #expect(cluster[1].readStates.isEmpty)

        cluster.tick([1], times: 20)
        #expect(cluster[1].abortedReads == [7])
    }

    @Test func t64_oneRoundServesAllThatArrivedBefore() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)

        for context in 1...50 as ClosedRange<UInt64> { try cluster[1].raft.readIndex(context: context) }
        cluster[1].run()
        #expect(heartbeats(cluster[1]) == 2)

        // Later reads wait for their own rounds, of which only a few are in flight.
        for context in 51...90 as ClosedRange<UInt64> {
            try cluster[1].raft.readIndex(context: context)
            cluster[1].run()
        }
        #expect(heartbeats(cluster[1]) == 4)

        cluster.settle()
        cluster[1].run()
        #expect(cluster[1].readStates.map(\.context) == Array(1...90))
    }

    @Test func t64_lostHeartbeatsAreRepeated() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.partition([1], [2], [3])
        try cluster[1].raft.readIndex(context: 1)
        cluster.settle()

        cluster.heal()
        cluster.tick([1])
        #expect(cluster[1].readStates.map(\.context) == [1])
    }

    @Test func t64_waitsForAnEntryOfTheOwnTerm() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.propose(1, "a")

        cluster.filter = { $0.type != .append }
        cluster[2].raft.forgetLeader()
        cluster[3].raft.forgetLeader()
        cluster.elect(2)
        #expect(cluster.leaders.contains(2))

        try cluster[2].raft.readIndex(context: 1)
        cluster.tick([2, 3], times: 3)
        #expect(cluster[2].readStates.isEmpty)

        cluster.heal()
        cluster.tick([2], times: 3)
        #expect(cluster[2].readStates == [ReadState(context: 1, index: LogIndex(3))])
    }

    @Test func t64_followersAskTheLeader() throws {
        let cluster = TestCluster(voters: 3, learners: 1)
        #expect(throws: ReadIndexError.noLeader) { try cluster[2].raft.readIndex(context: 1) }

        cluster.elect(1)
        cluster.propose(1, "a")
        for id in 2...4 as ClosedRange<UInt64> { try cluster[id].raft.readIndex(context: 40 + id) }
        cluster.settle()

        for id in 2...4 as ClosedRange<UInt64> {
            cluster[id].run()
            #expect(cluster[id].readStates == [ReadState(context: 40 + id, index: LogIndex(2))])
        }
    }

    /// Hands the leader a read request of member `id`, and returns whether it responds without a round.
    private func isAnsweredAtOnce(
        _ cluster: TestCluster, from id: UInt64, alter: (inout Message) -> Void = { _ in }
    ) throws -> Bool {
        try cluster[id].raft.readIndex(context: 7)
        cluster[id].run()
        let sent = cluster[id].outgoing.popLast()
        var question = try #require(sent).message
        alter(&question)

        cluster[1].outgoing = []
        try cluster[1].step(Envelope(message: question))
        cluster[1].run()

        let isAnswered = cluster[1].outgoing.contains { $0.message.type == .readIndexResponse }
        #expect(!isAnswered || heartbeats(cluster[1]) == 0)
        return isAnswered
    }

    @Test("A follower's question needs no round if it makes a quorum with the leader", arguments: [2, 3, 4, 5])
    func aQuestionConfirms(voters: Int) throws {
        let cluster = TestCluster(voters: voters, learners: 1)
        cluster.elect(1)
        #expect(try isAnsweredAtOnce(cluster, from: 2) == (voters <= 3))
        #expect(try !isAnsweredAtOnce(cluster, from: UInt64(voters + 1)))
    }

    @Test func aQuestionOfAnotherTermOrOfARecoveryConfirmsNothing() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)

        #expect(try !isAnsweredAtOnce(cluster, from: 2) { $0.logTerm = .zero })
        #expect(try !isAnsweredAtOnce(cluster, from: 2) { $0.logTerm = Term(2) })
        #expect(try !isAnsweredAtOnce(cluster, from: 2) { $0.recovery = 5 })
    }

    @Test func aQuestionWaitsForAnEntryOfTheOwnTerm() throws {
        let cluster = TestCluster(voters: 3)
        cluster.filter = { $0.type != .appendResponse }
        cluster.elect(1)
        #expect(try !isAnsweredAtOnce(cluster, from: 2))
    }

    @Test func learnersDoNotConfirm() throws {
        let cluster = TestCluster(voters: 3, learners: 2)
        cluster.elect(1)
        cluster.partition([1, 4, 5], [2, 3])

        try cluster[1].raft.readIndex(context: 1)
        cluster.tick([1], times: 3)
        #expect(cluster[1].readStates.isEmpty)
    }

    @Test func singleVoterAnswersWithoutARound() throws {
        let cluster = TestCluster(voters: 1, learners: 1)
        cluster.elect(1)
        cluster.partition([1], [2])
        cluster[1].outgoing = []

        try cluster[1].raft.readIndex(context: 1)
        cluster[1].run()
        #expect(cluster[1].readStates.map(\.context) == [1])
        #expect(heartbeats(cluster[1]) == 0)
    }

    @Test func waitingReadsAreBounded() throws {
        let cluster = TestCluster(voters: 3) { $0.pendingReadsMax = 2 }
        cluster.elect(1)
        try cluster[1].raft.readIndex(context: 1)
        try cluster[1].raft.readIndex(context: 2)
        #expect(throws: ReadIndexError.tooManyPending) { try cluster[1].raft.readIndex(context: 3) }

        cluster.settle()
        try cluster[1].raft.readIndex(context: 3)
    }

    @Test func aRoundOfTheFutureIsNotConfirmed() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)

        let lie = Message(
            type: .heartbeatResponse, to: MemberID(1), from: MemberID(2), term: Term(1),
            context: Bytes([0, 0, 0, 0, 0, 0, 0, 9]))
        try cluster[1].step(Envelope(message: lie))

        try cluster[1].raft.readIndex(context: 1)
        cluster[1].run()
        #expect(cluster[1].readStates.isEmpty)
    }

    @Test func readsAreConfirmedWhenTheQuorumShrinks() throws {
        let cluster = TestCluster(voters: 2)
        cluster.elect(1)

        let change = ConfigurationChange([.init(.removeMember, MemberID(2))])
        cluster.filter = { $0.type != .heartbeat }
        try cluster[1].raft.readIndex(context: 1)
        cluster.settle()
        #expect(cluster[1].readStates.isEmpty)

        try cluster[1].raft.proposeConfigurationChange(
            change, kind: .configurationChangeV2, payload: ChangeCodec.encode(change))
        cluster.settle()
        #expect(cluster[1].raft.configurationState.voters == [MemberID(1)])
        #expect(cluster[1].readStates.map(\.context) == [1])
    }
}
