import MartletPrimitives
import MartletRaftCore
import Testing

/// Tests of rules that the other suites do not cover. The names begin with the section of the paper (p) or the thesis
/// (t).
@Suite struct PaperRulesTests {
    @Test func p52_heartbeatsKeepFollowersQuiet() {
        let cluster = TestCluster(voters: 5)
        cluster.elect(1)
        cluster.tick(times: 200)

        #expect(cluster.leaders == [1])
        #expect(cluster.nodes.allSatisfy { $0.raft.term == Term(1) })
        #expect(!cluster.delivered.dropFirst(20).contains { [.vote, .preVote].contains($0.type) })
    }

    /// If two members time out at the same time, each votes for itself, and the term ends without a leader.
    @Test func p52_splitVotesEndByRandomTimeouts() {
        var terms = 0
        for seed in 0..<100 as Range<UInt64> {
            let cluster = TestCluster(voters: 2) { $0.preVote = false }
            for node in cluster.nodes { node.restart(keepAll: true, seed: seed * 2 + node.id.rawValue) }

            var ticks = 0
            while cluster.leaders.isEmpty, ticks < 400 {
                cluster.tick()
                ticks += 1
            }
            #expect(cluster.leaders.count == 1)
            terms += Int(cluster[1].raft.term.rawValue)
        }

        #expect(terms > 100, "\(terms) terms for 100 leaders")
        #expect(terms < 150, "\(terms) terms for 100 leaders")
    }

    @Test func p53_aLeaderNeverOverwritesItsLog() {
        let cluster = TestCluster(voters: 3, logs: [[1, 1, 2], [1, 1, 1, 1], [1]])
        let before = cluster[1].disk.entries
        #expect(before.map(\.term.rawValue) == [1, 1, 2])

        cluster.elect(1)
        cluster.tick(times: 5)
        #expect(cluster.leaders == [1])
        #expect(Array(cluster[1].disk.entries.prefix(3)) == before)
        #expect(cluster[1].disk.truncations == 0)
        #expect(cluster[2].disk.truncations == 1)
    }

    @Test(arguments: 0..<20 as Range<UInt64>) func p543_aLeaderHasAllThatIsCommitted(_ seed: UInt64) {
        var random = PRNG(seed: seed)
        let cluster = TestCluster(voters: 5) { $0.checkQuorum = false }
        var committed: [Entry] = []
        for round in 0..<30 {
            let ids = (1...5 as ClosedRange<UInt64>).shuffled(using: &random)
            let group = Array(ids.prefix(random.next(in: 3..<6)))
            cluster.partition(group)
            cluster.elect(group[0])

            // A member that was cut off may lead an old term, without the entries that were committed later.
            let term = cluster.nodes.map { $0.raft.term }.max()
            guard cluster[group[0]].raft.role == .leader, cluster[group[0]].raft.term == term else { continue }
            for entry in committed { #expect(cluster[group[0]].disk.entry(at: entry.index) == entry) }

            cluster.propose(group[0], Bytes([UInt8(round)]))
            let leader = cluster[group[0]]
            committed = Array(leader.disk.entries.prefix(Int(leader.raft.commit.rawValue)))
        }

        #expect(committed.count > 20)
    }

    /// Every request and every response arrives twice. Only the number of messages changes.
    @Test func p55_messagesAreIdempotent() throws {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        for payload in ["a", "b", "c"] as [Bytes] { cluster.propose(1, payload) }
        cluster.tick(times: 2)

        for message in cluster.delivered where message.term == Term(1) && message.snapshot == nil {
            let node = cluster[message.to.rawValue]
            let before = (
                role: node.raft.role, term: node.raft.term, commit: node.raft.commit, entries: node.disk.entries
            )

            try? node.step(Envelope(message: message))
            node.run()
            #expect(before.role == node.raft.role)
            #expect(before.term == node.raft.term)
            #expect(before.commit == node.raft.commit)
            #expect(before.entries == node.disk.entries)
        }

        #expect(cluster.delivered.count > 20)
    }

    @Test func p55_aFollowerThatReturnsIsSentWhatItMissed() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster[3].crash(survivors: 0)
        cluster.filter = { $0.to != MemberID(3) && $0.from != MemberID(3) }
        for payload in ["a", "b", "c"] as [Bytes] { cluster.propose(1, payload) }

        cluster[3].restart(keepAll: true, seed: 9)
        cluster.heal()
        cluster.tick([1], times: 3)
        #expect(cluster[3].image.payloads == ["a", "b", "c"])
    }

    /// The empty entry tells the leader which entries are committed, so that it can serve reads. Source: the paper,
    /// section 8.
    @Test(arguments: [1, 3, 5]) func p8_aLeaderBeginsItsTermWithAnEmptyEntry(_ voters: Int) {
        let cluster = TestCluster(voters: voters)
        // A single voter stays the leader, so it has only one election.
        let leaders: [UInt64] = if voters == 1 { [1] } else { [1, 2, 1] }
        for leader in leaders {
            let before = cluster[1].raft.lastIndex
            for node in cluster.nodes { node.raft.forgetLeader() }
            cluster.elect(leader)

            #expect(cluster.leaders == [leader])
            #expect(cluster[leader].raft.lastIndex == before.advanced(by: 1))
            let entry = cluster[leader].disk.entry(at: before.advanced(by: 1))
            #expect(entry?.payload.isEmpty == true)
            #expect(entry?.kind == .normal)
            #expect(entry?.term == cluster[leader].raft.term)
            #expect(cluster[leader].raft.commit == before.advanced(by: 1))
        }

        #expect(cluster[1].raft.commit >= LogIndex(1))
    }

    @Test func t310_aTransferThatFailsDoesWhatWasPutOff() throws {
        let cluster = TestCluster(voters: 3, spares: 1)
        cluster.elect(1)
        cluster.filter = { $0.type != .timeoutNow && $0.to != MemberID(4) }

        let change = ConfigurationChange([.init(.removeMember, MemberID(3)), .init(.addLearner, MemberID(4))])
        try cluster[1].raft.proposeConfigurationChange(
            change, kind: .configurationChangeV2, payload: ChangeCodec.encode(change))
        cluster[1].raft.transferLeadership(to: MemberID(2))
        cluster.settle()
        #expect(cluster[1].raft.configurationState.isJoint)

        cluster.tick([1, 2, 3], times: 9)
        #expect(cluster[1].raft.configurationState.isJoint)

        cluster.tick([1, 2, 3])
        #expect(cluster.leaders == [1])
        #expect(!cluster[1].raft.configurationState.isJoint)
    }

    /// Commits do not wait for a learner that is catching up.
    @Test func t421_learnersCatchUpWithoutHoldingCommits() throws {
        let cluster = TestCluster(voters: 1, spares: 1)
        cluster.elect(1)

        cluster.filter = { $0.to != MemberID(2) }
        try cluster.change(1, [.init(.addLearner, MemberID(2))])
        for payload in ["a", "b", "c"] as [Bytes] { cluster.propose(1, payload) }
        #expect(cluster[1].raft.commit == LogIndex(5))

        cluster.heal()
        cluster.tick([1], times: 3)
        #expect(cluster[2].image.payloads == ["a", "b", "c"])

        // Once the same member is a voter, commits wait for it.
        cluster.filter = { $0.to != MemberID(2) }
        try cluster.change(1, [.init(.addVoter, MemberID(2))])
        cluster.propose(1, "d")
        #expect(cluster[1].raft.commit == LogIndex(6))
    }

    /// If two voters changed at once, two disjoint majorities could elect different leaders.
    @Test func t41_aSimpleChangeMovesOneVoter() {
        let tracker = ProgressTracker(inflightMessagesMax: 1, inflightBytesMax: 1)
        let changer = Changer(tracker: tracker, lastIndex: LogIndex(1))
        #expect(throws: ConfigurationChangeError.multipleVotersChanged) {
            try changer.simple([.init(.addVoter, MemberID(1)), .init(.addVoter, MemberID(2))])
        }
    }

    @Test func t1022_appendsArePipelined() throws {
        let cluster = TestCluster(voters: 2)
        cluster.elect(1)

        for payload in ["a", "b", "c"] as [Bytes] {
            try cluster[1].raft.propose([payload])
            cluster[1].run()
        }

        // All three appends are on their way, one after the other, without a response.
        #expect(cluster[1].outgoing.map(\.message.index.rawValue) == [1, 2, 3])
        #expect(cluster[1].raft.progress[1].progress.inflights.count == 3)
    }
}
