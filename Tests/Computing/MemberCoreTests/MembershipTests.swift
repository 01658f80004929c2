import MartletFakes
import MartletIOInterfaces
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletRaftCore
import MartletSimulator
import MartletStateMachine
import MartletWriteAheadLog
import Synchronization
import Testing

/// Tests membership changes of whole members, the snapshots that new members get, and forced new clusters.
@Suite struct MembershipTests {
    private static func refusal(_ outcome: ApplyOutcome?) -> MembershipError? {
        if case .refused(.membership(let error)) = outcome { error } else { nil }
    }

    /// Adds member `id` to the table and starts it.
    private static func join(
        _ world: ClusterWorld, _ id: UInt64, isLearner: Bool = true
    ) throws -> ClusterWorld.Node {
        let leader = try world.elect()
        let member = ClusterWorld.member(id, isLearner: isLearner)
        let request = world.change(leader, .add(member, learnersMax: 1))
        try world.wait("the member is added") { world.outcome(request, at: leader) != nil }
        guard case .response = world.outcome(request, at: leader) else { throw Mismatch("member \(id) was refused") }

        // A snapshot only has persisted data.
        try world.persist(leader)
        return try world.add(member.id, .joining(clusterID: ClusterWorld.clusterID, members: [member]))
    }

    @Test("A learner joins by a snapshot and is promoted; the leader is removed", arguments: 0..<10 as Range<UInt64>)
    func grow(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 3)
        var leader = try world.elect()
        for number in 0..<30 { world.put(leader, Bytes(utf8: "k\(number)")) }
        try world.settle()

        let learner = try Self.join(world, 4)
        #expect(learner.store?.appliedIndex == .zero)
        #expect(learner.core?.replica.configuration.voters == [])

        try world.settle()
        #expect(learner.installs == 1)
        #expect(learner.store?.currentRevision == 31)
        #expect(learner.core?.replica.configuration.learners == [MemberID(4)])

        try world.restart(learner)
        try world.settle()
        leader = try world.elect()
        let promotion = world.change(leader, .promote(MemberID(4)))
        try world.settle()
        guard case .response = world.outcome(promotion, at: leader) else { throw Mismatch("no promotion") }
        #expect(learner.core?.replica.configuration.voters.count == 4)

        // The leader is removed. The other members continue, with a proposal from a follower.
        let removal = world.change(leader, .remove(leader.id))
        try world.wait("another leader") { world.leader.map { $0 !== leader } ?? false }
        #expect(world.outcome(removal, at: leader) != nil)

        world.crash(leader)
        let follower = world.nodes.first { $0.driver != nil && $0 !== world.leader }!
        let put = world.put(follower)
        try world.settle()
        #expect(world.outcome(put, at: follower) != nil)
        let published = follower.core!.stateMachine.published.withLock { $0 }
        #expect(published.removed == [leader.id])
        #expect(published.members.count == 3)

        for node in world.nodes where node !== leader { try world.restart(node) }
        try world.settle()
        let again = follower.core!.stateMachine.published.withLock { $0 }
        #expect(again.removed == [leader.id])
        #expect(again.members == published.members)
    }

    @Test("A cluster changes between one and two voters during writes", arguments: 0..<20 as Range<UInt64>)
    func oneTwoOne(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 1)
        let sole = world.nodes[0]
        try world.run()

        var ids: [UInt64] = []
        for round in 0..<3 {
            for _ in 0..<3 { ids.append(world.put(sole)) }
            let id = UInt64(10 + round)
            let member = ClusterWorld.member(id, isLearner: world.random.chance(oneIn: 2))
            let added = world.change(sole, .add(member, learnersMax: 0))
            for _ in 0..<5 {
                ids.append(world.put(sole))
                // The owners take random turns, so only some entries are durable before the change is applied.
                for turn in [MemberTurn.replica, .log, .apply] where world.random.chance(oneIn: 2) {
                    if sole.driver!.hasWork(turn) { try sole.driver!.take(turn, itemsMax: 1) }
                }
            }

            try world.run()
            #expect(world.outcome(added, at: sole) != nil)
            #expect(sole.core?.replica.hasPeers == true)
            #expect(sole.core?.replica.isSoleVoter == member.isLearner)

            try world.persist(sole)
            let other = try world.add(member.id, .joining(clusterID: ClusterWorld.clusterID, members: [member]))
            try world.settle()

            // The new member has restarted with its snapshot, and holds the write until it hears the leader.
            let forwarded = world.put(other)
            ids.append(forwarded)
            try world.wait("the new member's write") { world.outcome(forwarded, at: other) != nil }
            #expect(sole.core?.replica.isLeader == true)

            let removed = world.change(sole, .remove(member.id))
            for _ in 0..<5 { ids.append(world.put(sole)) }
            try world.wait("the removal") { world.outcome(removed, at: sole) != nil }
            world.crash(other)
            try world.run()
            #expect(sole.core?.replica.isSoleVoter == true)
            #expect(sole.core?.replica.hasPeers == false)

            for _ in 0..<3 { ids.append(world.put(sole)) }
            try world.run()
        }

        for id in ids { #expect(world.outcome(id, at: sole) != nil, "\(id)") }
        try world.restart(sole)
        try world.settle()
        #expect(sole.store?.currentRevision == Int64(ids.count + 1))
    }

    @Test("All members refuse invalid changes with etcd's errors")
    func refusals() throws {
        let world = try ClusterWorld(seed: 1, count: 3)
        let leader = try world.elect()
        func refused(_ change: MemberTable.Change) throws -> MembershipError? {
            let id = world.change(leader, change)
            try world.settle()
            return Self.refusal(world.outcome(id, at: leader))
        }

        var member = ClusterWorld.member(2)
        #expect(try refused(.add(member, learnersMax: 1)) == .memberExists)
        member.id = MemberID(9)
        #expect(try refused(.add(member, learnersMax: 1)) == .peerURLExists)
        #expect(try refused(.update(MemberID(1), peerURLs: ["http://p:2"])) == .peerURLExists)
        #expect(try refused(.update(MemberID(7), peerURLs: [])) == .memberNotFound)
        #expect(try refused(.remove(MemberID(7))) == .memberNotFound)
        #expect(try refused(.promote(MemberID(7))) == .memberNotFound)
        #expect(try refused(.promote(MemberID(1))) == .notLearner)

        #expect(try refused(.add(ClusterWorld.member(8, isLearner: true), learnersMax: 1)) == nil)
        #expect(try refused(.add(ClusterWorld.member(9, isLearner: true), learnersMax: 1)) == .tooManyLearners)
        #expect(try refused(.update(MemberID(2), peerURLs: ["http://new:1"])) == nil)
        #expect(try refused(.remove(MemberID(8))) == nil)

        // The ID of a removed member can never be used again.
        #expect(try refused(.add(ClusterWorld.member(8), learnersMax: 1)) == .memberNotFound)

        for node in world.nodes {
            let state = node.core!.stateMachine.published.withLock { $0 }
            #expect(state.members[1].peerURLs == ["http://new:1"])
            #expect(state.removed == [MemberID(8)])
        }
    }

    @Test("Bytes that do not encode a change of one member have no effect")
    func malformed() throws {
        let world = try ClusterWorld(seed: 2, count: 3)
        let leader = try world.elect()

        let changes = ConfigurationChange([.init(.removeMember, MemberID(3))])
        for payload in [Bytes([0xff]), Bytes(), Bytes([0x12, 0x04, 0x08, 0x01, 0x10, 0x03])] {
            leader.driver?.deliver(
                .proposeChange(id: 5, change: changes, kind: .configurationChangeV2, payload: payload))
            try world.settle()
        }

        #expect(leader.core?.replica.configuration.voters.count == 3)
    }

    @Test("An interrupted installation of a snapshot succeeds or has no effect", arguments: 0..<10 as Range<UInt64>)
    func installCrashes(seed: UInt64) throws {
        for crash in ClusterWorld.InstallCrash.allCases {
            let world = try ClusterWorld(seed: seed, count: 3) { options in
                options.log.retainedBytes = 0
                options.log.segmentBytes = 4096
                options.replica.recentEntriesBytesMax = 0
            }
            let leader = try world.elect()
            let lagging = world.nodes.first { $0 !== leader }!
            world.put(leader)
            try world.settle()

            world.isolate(lagging)
            for number in 0..<150 {
                world.put(leader, Bytes(utf8: "k\(number)"), Bytes([UInt8](repeating: 1, count: 100)))
                try world.run()
            }
            for node in world.nodes where node !== lagging { try world.persist(node) }

            world.installCrash = crash
            world.isolate(lagging, false)
            try world.tick(2)
            if crash != .none {
                #expect(lagging.driver == nil)
                let attempts = try Self.openWithFaults(world, lagging)
                // An earlier failed attempt may already have installed the snapshot.
                if attempts == 1 { #expect(lagging.core?.recovery.hasInstalledImage == (crash == .afterRename)) }
            }

            try world.settle()
            #expect(lagging.installs == (crash == .afterRename ? 0 : 1))
            #expect(lagging.store?.currentRevision == 152)

            try world.restart(lagging)
            #expect(lagging.core?.recovery.hasInstalledImage == false)
            try world.settle()
        }
    }

    /// Opens a member. Each operation of the file system fails once, followed by a power failure. Returns the number of
    /// attempts.
    private static func openWithFaults(_ world: ClusterWorld, _ node: ClusterWorld.Node) throws -> Int {
        if world.random.chance(oneIn: 2) {
            try world.open(node)
            return 1
        }

        for number in 1...40 {
            node.fileSystem.inject(MemoryFault(after: number, errno: MemoryFault.inputOutputError))
            do {
                try world.open(node)
                // The member started before it reached the faulty operation.
                node.fileSystem.clearFaults()
                return number
            } catch let error where error is StartError || error is IOError {
                world.crash(node)
            }
        }
        throw Mismatch("never opened")
    }

    @Test("A snapshot whose last entry is in the log leaves the log unchanged")
    func installKeepsLog() throws {
        let world = try ClusterWorld(seed: 4, count: 3)
        let leader = try world.elect()
        for _ in 0..<10 { world.put(leader) }
        try world.settle()
        try world.persist(leader)

        let follower = world.nodes.first { $0 !== leader }!
        for _ in 0..<10 { world.put(leader) }
        try world.settle()
        let last = follower.core!.replica.lastIndex

        // Gives the follower a store that is ten puts old, as if an outdated snapshot had just arrived.
        world.crash(follower)
        follower.backend = leader.backend
        let store = try #require(leader.store).numbers().persistedIndex
        #expect(store < last)

        try world.open(follower)
        #expect(follower.core?.recovery.hasInstalledImage == false)
        #expect(follower.core?.replica.lastIndex == last)
        follower.backend = MemoryBackend()
    }

    @Test("A new member joins in spite of an interrupted start, and founders found a cluster only once")
    func interruptedStarts() throws {
        let world = try ClusterWorld(seed: 5, count: 3)
        let learner = try Self.join(world, 4)
        for _ in 0..<3 { try world.restart(learner) }

        // A member with data ignores the flags for creating a cluster.
        learner.flags.cluster = .new(clusterID: 7, members: [ClusterWorld.member(1), ClusterWorld.member(4)])
        try world.restart(learner)
        #expect(learner.core?.identity.clusterID == ClusterWorld.clusterID)
        try world.settle()
        #expect(learner.installs == 1)

        // An initial member crashes between the creation of its log and of its store.
        let node = world.node(1)
        for number in 1...60 {
            let options = node.options
            let fresh = ClusterWorld.Node(id: MemberID(1), seed: UInt64(number), options: options, flags: node.flags)
            fresh.fileSystem.inject(MemoryFault(after: number, errno: MemoryFault.inputOutputError))
            try? world.open(fresh)
            fresh.backend.failCommit(number: 1, outcome: number % 2 == 0 ? .lost : .stored)
            try? world.open(fresh)

            world.crash(fresh)
            try world.open(fresh)
            #expect(fresh.store?.appliedIndex == LogIndex(1))
            #expect(fresh.core?.replica.configuration.voters.count == 3)
        }
    }

    @Test("One of two members forms a new cluster after the other's removal got no quorum", arguments: [false, true])
    func forceAfterFailedRemoval(isFlagLeftOn: Bool) throws {
        let world = try ClusterWorld(seed: 1, count: 1)
        let survivor = world.node(1)
        survivor.flags.forceNewCluster = isFlagLeftOn
        try world.restart(survivor)

        let other = try Self.join(world, 2, isLearner: false)
        try world.settle()
        if world.leader !== survivor { world.leader?.driver?.deliver(.transferLeadership(to: survivor.id)) }
        try world.wait("the survivor leads") { survivor.core?.replica.isReadyLeader == true }
        try world.settle()

        world.crash(other)
        let last = try #require(survivor.core?.replica.lastIndex)
        let removal = world.change(survivor, .remove(other.id))
        try world.tick(2)
        #expect(survivor.core?.replica.lastIndex == last.advanced(by: 1))
        #expect(world.outcome(removal, at: survivor) == nil)

        if isFlagLeftOn {
            // The other member has started since the last force, so only a start without the flag arms it again.
            try world.restart(survivor)
            try world.tick(30)
            #expect(survivor.core?.replica.isSoleVoter == false)
            survivor.flags.forceNewCluster = false
            try world.restart(survivor)
        }

        survivor.flags.forceNewCluster = true
        try world.restart(survivor)
        let put = world.put(survivor)
        try world.wait("the survivor writes alone") { world.outcome(put, at: survivor) != nil }
        #expect(survivor.core?.replica.isSoleVoter == true)
    }

    @Test("A force that was left on removes a member that has never started")
    func forceAfterWrongAddition() throws {
        let world = try ClusterWorld(seed: 1, count: 1)
        let survivor = world.node(1)
        survivor.flags.forceNewCluster = true
        try world.restart(survivor)
        try world.settle()

        let absent = ClusterMember(id: MemberID(2), name: "", peerURLs: ["http://wrong:2380"])
        _ = world.change(survivor, .add(absent, learnersMax: 1))
        try world.tick(2)
        #expect(survivor.core?.replica.isSoleVoter == false)

        try world.restart(survivor)
        #expect(survivor.core?.recovery.membersForcedOut == [absent.id])
    }

    @Test("One member forms a new cluster with its data", arguments: 0..<10 as Range<UInt64>)
    func forceNewCluster(seed: UInt64) throws {
        let world = try ClusterWorld(seed: seed, count: 3)
        let leader = try world.elect()
        var survivor = world.nodes[Int(seed % 3)]
        if seed % 2 == 0 {
            survivor = try Self.join(world, 4)
            try world.settle()
        }

        let count: Int64 = 12
        var last: UInt64 = 0
        for _ in 0..<count { last = world.put(leader) }
        try world.settle()
        #expect(world.outcome(last, at: survivor) != nil)

        if seed % 4 < 2 { try world.persist(survivor) }
        for node in world.nodes { world.crash(node) }
        survivor.flags.forceNewCluster = true

        // The second attempt has nothing left to do.
        for round in 0..<2 {
            try world.open(survivor)
            #expect(survivor.core!.recovery.membersForcedOut.isEmpty == (round == 1))
            try world.run()
            #expect(survivor.core?.replica.isReadyLeader == true)
            #expect(survivor.core?.replica.isSoleVoter == true)
            #expect(survivor.store?.currentRevision == count + 1)
            if round == 0 { world.crash(survivor) }
        }

        let put = world.put(survivor)
        try world.run()
        #expect(world.outcome(put, at: survivor) != nil)
        let state = survivor.core!.stateMachine.published.withLock { $0 }
        #expect(state.members.map(\.id) == [survivor.id])
        #expect(state.members.first?.isLearner == false)
        #expect(state.removed.count == (seed % 2 == 0 ? 3 : 2))

        survivor.flags.forceNewCluster = false
        try world.restart(survivor)
        try world.run()
        #expect(survivor.store?.currentRevision == count + 2)
    }
}
