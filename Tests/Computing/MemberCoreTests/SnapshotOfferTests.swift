import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import Testing

/// The leader misses a member's acknowledgement, and offers a snapshot of data that the member already has.
@Suite struct SnapshotOfferTests {
    private static func answers(to index: LogIndex, _ world: ClusterWorld) throws -> [Message] {
        let leader = try world.elect()
        for _ in 0..<20 { _ = world.put(leader) }
        try world.settle()

        let follower = world.nodes.first { $0 !== leader }!
        let replica = follower.core!.replica
        let snapshot = SnapshotMetadata(
            configurationState: replica.configuration, index: min(index, replica.commit.advanced(by: 1)),
            term: replica.term)
        var actions = ReplicaActions()
        var message = Message(
            type: .snapshot, to: follower.id, from: leader.id, term: replica.term, snapshot: snapshot)
        message.echo = follower.options.replica.nonce

        replica.handle(.message(message))
        replica.collect(into: &actions)
        #expect(replica.commit > LogIndex(20))

        var answers = actions.messages
        for case .append(let batch) in actions.logItems { answers += batch.messagesAfterAppend }
        #expect(answers.allSatisfy { !$0.reject })
        #expect(answers.allSatisfy { $0.to == leader.id })
        #expect(answers.allSatisfy { $0.type == .heartbeatResponse || $0.index == replica.commit })
        return answers
    }

    @Test("The answer contains the last index at which both logs are equal")
    func notNews() throws {
        let answers = try Self.answers(to: LogIndex(5), ClusterWorld(seed: 1, count: 3))
        #expect(answers.map(\.type) == [.appendResponse])
    }

    @Test("The message alone does not install a snapshot that the member needs")
    func news() throws {
        let answers = try Self.answers(to: LogIndex(.max), ClusterWorld(seed: 2, count: 3))
        #expect(answers.map(\.type) == [.heartbeatResponse])
    }
}
