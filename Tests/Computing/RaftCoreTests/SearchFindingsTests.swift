import MartletPrimitives
import MartletRaftCore
import Testing

/// Fixed histories for what the exhaustive search has found. `PreparedCluster` checks safety after each of their
/// events.
@Suite struct SearchFindingsTests {
    /// If member 2 campaigned among three voters, it would commit an entry with the removed member 3. Member 1 would
    /// later vouch for a log without that entry.
    @Test func aTornPairRecordDoesNotBringBackTheRemovedVoter() throws {
        var cluster = try PreparedCluster(#require(Scenario.all.first { $0.name == "torn-pair-record" }))
        let removal = LogIndex(2)
        #expect(cluster[1].raft.isPairSettled == true)
        #expect(cluster[2].disk.hardState.commit < removal)
        #expect(cluster[2].raft.commit == removal)

        try cluster.run(.event(2, .timesOut))
        try cluster.run(.settle([2, 3]))
        #expect(cluster[2].raft.role == .candidate)

        try cluster.run(.event(2, .losesLog))
        try cluster.run(.loseMessages)
        for _ in 0..<2 {
            try cluster.run(.event(1, .ticks))
            try cluster.run(.settle([1, 2]))
        }
        #expect(cluster[2].raft.isRecovering == false)
    }

    /// A member that has forgotten its term cannot tell a deposed leader from one that has lost data. It stops, and
    /// keeps its committed entry.
    @Test func aRecoveringMemberRefusesADeposedLeaderThatContradictsItsStore() throws {
        // Member 3 leads term 2 with its own entry 2. Member 1 commits its older entry 2 in term 3.
        var history = Scenario.firstLeader
        history += [.event(1, .proposes("a")), .elect(3, by: [2]), .event(1, .crashes), .event(1, .timesOut)]
        history += [.loseMessages, .elect(1, by: [2])]
        for _ in 0..<3 { history += [.deliver(from: 1, to: 2), .deliver(from: 2, to: 1)] }

        // The store of member 2 contains that entry, but none of term 3.
        history += [.event(2, .applies), .event(2, .persistsStore), .event(2, .losesLog), .event(3, .ticks)]
        var cluster = try PreparedCluster(
            Scenario(name: "", slowStateMachines: [2], preparation: history, events: [], goals: []))

        #expect(throws: RaftError.contradictsCommitted(LogIndex(2))) { try cluster.run(.settle([2, 3])) }
        #expect(cluster[2].image.payloads == ["a"])
        #expect(cluster[3].raft.commit == LogIndex(1))
    }
}
