import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import Testing

/// Tests messages with a forged sender. The peer port cannot detect them if it has no TLS, or if the forger holds
/// another member's certificate.
@Suite struct ForgedMessageTests {
    /// Builds a message of this type, as forged by an attacker who knows everything except the members' nonces.
    private static func forgery(
        _ type: MessageType, from sender: MemberID, to target: ClusterWorld.Node, _ random: inout PRNG
    ) -> Message {
        let replica = target.core!.replica
        func near(_ number: UInt64) -> UInt64 {
            [0, number, number + 1, number + 5, number + 1 << 31, 1 << 47, (1 << 62) - 1][random.next(in: 0..<7)]
        }
        func term() -> Term { random.chance(oneIn: 3) ? Term(near(replica.term.rawValue)) : replica.term }
        func index() -> LogIndex {
            random.chance(oneIn: 3) ? LogIndex(near(replica.lastIndex.rawValue)) : replica.lastIndex
        }

        var message = Message(
            type: type, to: target.id, from: sender, term: term(), logTerm: term(), index: index(), commit: index(),
            bootstrap: random.chance(oneIn: 4) ? 77 : 0, reject: random.chance(oneIn: 2), rejectHint: index(),
            context: random.chance(oneIn: 2) ? Message.transferContext : Bytes())
        if type == .propose || type == .readIndex { message.term = .zero }

        if type != .snapshot, random.chance(oneIn: 2) {
            message.entries = (1...3).map {
                Entry(term: message.term, index: message.index.advanced(by: $0), payload: "forged")
            }
        }
        if type == .snapshot {
            message.snapshot = SnapshotMetadata(
                configurationState: replica.configuration, index: message.index, term: message.logTerm)
        }
        return message
    }

    @Test(
        "Forged messages end no member, lose no write, and stop nothing for good", arguments: MessageType.allCases)
    func forged(type: MessageType) throws {
        let world = try ClusterWorld(seed: UInt64(type.rawValue), count: 3)
        world.put(try world.elect())
        try world.settle()
        try world.tick(3)

        for round in 0..<80 {
            for target in world.nodes {
                let others = world.nodes.map(\.id).filter { $0 != target.id } + [MemberID(99)]
                for sender in others {
                    target.driver?.deliver(Self.forgery(type, from: sender, to: target, &world.random))
                }
            }
            world.put(world.nodes[round % 3])
            try world.tick()
        }

        // The world compares every entry that is applied.
        try world.settle()
        #expect(world.nodes.allSatisfy { $0.driver?.contradiction == nil })

        let put = world.put(world.nodes[0])
        let read = world.read(world.nodes[1])
        try world.wait("the cluster goes on") {
            world.outcome(put, at: world.nodes[2]) != nil && world.nodes[1].readable.contains(read)
        }
    }

    @Test("A member that joins is not lost to a forged term")
    func joiner() throws {
        let world = try ClusterWorld(seed: 3, count: 1)
        let leader = try world.elect()
        world.put(leader)
        let joiner = ClusterWorld.member(2, isLearner: true)
        _ = world.change(leader, .add(joiner, learnersMax: 0))
        try world.settle()
        let node = try world.add(
            joiner.id, .joining(clusterID: ClusterWorld.clusterID, members: [ClusterWorld.member(1), joiner]))

        for term in [1 << 31, 1 << 40, 1 << 47, 1 << 60] as [UInt64] {
            node.driver?.deliver(Message(type: .heartbeat, to: node.id, from: leader.id, term: Term(term)))
            try world.run()
        }

        try world.settle()
        #expect(node.store?.appliedIndex == leader.store?.appliedIndex)
    }
}
