import MartletPrimitives
import MartletRaftCore
import Testing

/// Messages that contradict a member's state do not change it.
@Suite struct ContradictionTests {
    private let two = MemberID(2)
    private let three = MemberID(3)

    /// A follower with the ID 2 that has committed some entries of term 1.
    private func follower() -> (TestCluster, TestNode) {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        for payload in ["a", "b", "c", "d"] as [Bytes] { cluster.propose(1, payload) }
        cluster.tick([1], times: 2)
        return (cluster, cluster[2])
    }

    private func refusal(_ node: TestNode, _ message: Message) -> RaftError? {
        do throws(RaftError) {
            try node.raft.step(message)
            return nil
        } catch {
            return error
        }
    }

    /// A leader must have all committed entries (the paper, section 5.4). This leader was elected by members that lost
    /// data, so its term begins at an index that the follower has already committed.
    @Test func aLeaderThatLacksCommittedEntriesIsNotFollowed() {
        let (cluster, node) = follower()
        #expect(node.raft.commit >= LogIndex(5))

        let entry = Entry(term: Term(2), index: LogIndex(3))
        let append = Message(
            type: .append, to: two, from: three, term: Term(2), logTerm: Term(1), index: LogIndex(2), entries: [entry])
        #expect(refusal(node, append) == .contradictsCommitted(LogIndex(3)))

        let probe = Message(type: .append, to: two, from: three, term: Term(2), logTerm: Term(2), index: LogIndex(4))
        #expect(refusal(node, probe) == .contradictsCommitted(LogIndex(4)))

        let image = SnapshotMetadata(
            configurationState: node.raft.configurationState, index: LogIndex(4), term: Term(2))
        let snapshot = Message(type: .snapshot, to: two, from: three, term: Term(2), snapshot: image)
        #expect(refusal(node, snapshot) == .contradictsCommitted(LogIndex(4)))

        // An append below the commit index that agrees with the log is no error.
        let late = Message(type: .append, to: two, from: three, term: Term(2), logTerm: Term(1), index: LogIndex(2))
        #expect(refusal(node, late) == nil)
        _ = cluster
    }

    /// A majority was restored from old disk copies and has since committed different entries. An intact member with a
    /// higher last term then asks that majority for votes.
    @Test func aCandidateWithAnotherHistoryIsNotElected() {
        let cluster = TestCluster(voters: 3, logs: [[1, 2], [1, 2], [1, 9, 9]])
        cluster.partition([1, 2], [3])
        cluster.elect(1)
        cluster.propose(1, "a")
        cluster.tick([1], times: 2)
        #expect(cluster[2].raft.commit == LogIndex(4))

        cluster.partition([2, 3], [1])
        cluster[2].raft.forgetLeader()
        for _ in 0..<3 { cluster.elect(3) }
        #expect(cluster[3].raft.role != .leader)
        #expect(cluster.errors.isEmpty)
    }

    @Test func anotherFoundingIsRefused() {
        let (cluster, node) = follower()
        node.raft.bootstrap = 7

        let heartbeat = Message(type: .heartbeat, to: two, from: three, term: Term(2), bootstrap: 8)
        #expect(refusal(node, heartbeat) == .otherFounding(three, isLeader: true))

        let vote = Message(type: .vote, to: two, from: three, term: Term(2), bootstrap: 8)
        #expect(refusal(node, vote) == .otherFounding(three, isLeader: false))
        #expect(node.raft.term == Term(1))
        _ = cluster
    }

    @Test("Impossibly high numbers change nothing", arguments: MessageType.allCases)
    func implausible(type: MessageType) {
        let (cluster, node) = follower()
        for number in [1 << 57, (1 << 62) - 1, 1 << 63, .max] as [UInt64] {
            let plain = Message(type: type, to: two, from: three, term: Term(1))
            for change in [
                { (message: inout Message) in message.term = Term(number) },
                { $0.logTerm = Term(number) }, { $0.index = LogIndex(number) }, { $0.commit = LogIndex(number) },
                { $0.rejectHint = LogIndex(number) },
                { $0.entries = [Entry(term: Term(1), index: LogIndex(number))] },
            ] as [(inout Message) -> Void] {
                var message = plain
                change(&message)
                #expect(refusal(node, message) != nil)
            }
        }

        #expect(node.raft.term == Term(1))
        cluster.propose(1, "e")
        #expect(cluster.errors.isEmpty)
    }

    /// A member that was cut off for a long time without pre-vote has a high term, which the others accept.
    @Test func aGreatTermThatCanBeIsTaken() {
        let (cluster, node) = follower()
        let heartbeat = Message(type: .heartbeat, to: two, from: three, term: Term(100_000_000))

        #expect(refusal(node, heartbeat) == nil)
        #expect(node.raft.term == Term(100_000_000))
        _ = cluster
    }
}
