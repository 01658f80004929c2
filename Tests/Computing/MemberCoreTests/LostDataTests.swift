import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import Testing

/// Some members' disks have lost acknowledged data, and one member still has it.
@Suite struct LostDataTests {
    /// Three stopped members with the same data.
    private func stoppedCluster(seed: UInt64, puts: Int) throws -> ClusterWorld {
        let world = try ClusterWorld(seed: seed, count: 3)
        let leader = try world.elect()
        for number in 0..<puts {
            world.put(leader, "k", Bytes(utf8: "\(number)"))
            // The commit index only reaches the disk with the next entries.
            try world.run()
        }

        try world.settle()
        for node in world.nodes { world.crash(node, losesPower: false) }
        return world
    }

    @Test("An empty member grants no request for a vote that may have been made for an earlier process")
    func oldRequestForAVote() throws {
        let world = try ClusterWorld(seed: 1, count: 3)
        let empty = world.node(3)
        world.isolate(empty)
        var request = Message(
            type: .vote, to: empty.id, from: MemberID(1), term: Term(5), logTerm: Term(2), index: LogIndex(9))
        func vote() throws -> MemberID? {
            empty.driver?.deliver(request)
            try world.run()
            return empty.core?.replica.inspect { $0.vote }
        }

        #expect(try vote() == MemberID.none)

        request.echo = empty.options.replica.nonce
        #expect(try vote() == MemberID(1))
    }

    @Test(
        "An intact member does not follow a new cluster that was founded with the same flags",
        arguments: 0..<10 as Range<UInt64>, [5, 400])
    func foundedAnew(seed: UInt64, putsAfter: Int) throws {
        let world = try stoppedCluster(seed: seed, puts: 30)

        // From here on there are two histories.
        world.forgetHistory()
        let intact = world.node(3)
        let members = (1...3).map { ClusterWorld.member($0) }
        for id in [1, 2] as [UInt64] {
            world.forget(world.node(id))
            try world.add(MemberID(id), .new(clusterID: ClusterWorld.clusterID, members: members))
        }
        let leader = try world.elect()
        for number in 0..<putsAfter { world.put(leader, "k", Bytes(utf8: "new \(number)")) }
        try world.settle()

        try world.open(intact)
        let before = intact.store?.currentRevision
        let read = world.read(intact)
        try world.wait("the intact member finds out") { intact.driver?.contradiction != nil }
        guard case .otherFounding(_, isLeader: true)? = intact.driver?.contradiction else {
            Issue.record("\(String(describing: intact.driver?.contradiction))")
            return
        }

        #expect(!intact.readable.contains(read))
        #expect(intact.store?.currentRevision ?? 0 >= before ?? 0)
        #expect(intact.installs == 0)
        #expect(intact.driver?.end == nil)
        try world.wait(ticksMax: 5, "the process ends after its last messages") { intact.driver?.end != nil }

        // The other members continue.
        #expect(world.nodes.allSatisfy { $0 === intact || $0.driver?.contradiction == nil })
        let put = world.put(leader)
        try world.tick(3)
        #expect(world.outcome(put, at: leader) != nil)
    }

    @Test(
        "A member that has committed more than the leader does not follow it", arguments: 0..<10 as Range<UInt64>)
    func lostTail(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 3)
        let leader = try world.elect()
        world.put(leader, "k", "0")
        try world.settle()
        let behind = try #require(world.nodes.first { $0 !== leader })
        let forgetful = try #require(world.nodes.first { $0 !== leader && $0 !== behind })
        world.crash(behind, losesPower: false)

        // Copies one member's disk, to roll it back later. The restored disk shows no sign of the rollback.
        let disk = forgetful.fileSystem.copy(seed: seed)
        for number in 1..<16 {
            world.put(leader, "k", Bytes(utf8: "\(number)"))
            try world.run()
        }
        try world.settle()

        world.crash(leader, losesPower: false)
        world.crash(forgetful, losesPower: false)
        world.forgetHistory()
        forgetful.fileSystem = disk
        try world.open(forgetful)
        try world.open(behind)
        try world.elect()

        try world.open(leader)
        try world.wait("the member that holds all finds out") { leader.driver?.contradiction != nil }
        #expect(world.nodes.filter { $0.driver?.raft.refusesClients == true }.map(\.id) == [leader.id])
        guard case .contradictsCommitted? = leader.driver?.contradiction else {
            Issue.record("\(String(describing: leader.driver?.contradiction))")
            return
        }
    }

    @Test(
        "An intact member does not follow members that came back with old copies of their disks",
        arguments: 0..<10 as Range<UInt64>, [3, 30, 400])
    func oldCopies(seed: UInt64, putsAfter: Int) throws {
        let world = try stoppedCluster(seed: seed, puts: 5)
        let restored = Array(world.nodes.prefix(2))
        let copies = restored.map { ($0.fileSystem.copy(seed: seed), $0.backend.copy()) }

        for node in world.nodes { try world.open(node) }
        let leader = try world.elect()
        for number in 0..<10 {
            world.put(leader, "k", Bytes(utf8: "lost \(number)"))
            try world.run()
        }
        try world.settle()

        for node in world.nodes { world.crash(node, losesPower: false) }
        world.forgetHistory()
        for (node, copy) in zip(restored, copies) {
            (node.fileSystem, node.backend) = copy
            try world.open(node)
        }
        let other = try world.elect()
        for number in 0..<putsAfter { world.put(other, "k", Bytes(utf8: "new \(number)")) }
        try world.settle()

        let intact = world.node(3)
        try world.open(intact)
        try world.wait("the intact member finds out") { intact.driver?.contradiction != nil }
        guard case .contradictsCommitted? = intact.driver?.contradiction else {
            Issue.record("\(String(describing: intact.driver?.contradiction))")
            return
        }

        #expect(restored.allSatisfy { $0.driver?.contradiction == nil })
        // The intact member has installed no snapshot, even if the others' logs start after its last entry.
        #expect(intact.installs == 0)
    }
}
