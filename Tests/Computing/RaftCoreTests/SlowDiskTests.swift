import MartletPrimitives
import MartletRaftCore
import Testing

/// Tests elections in which a sync takes longer than the election timeout of 10 ticks.
@Suite struct SlowDiskTests {
    /// Runs the members whose sync time is given, and returns whether one of them commits an entry as the leader.
    private func elects(among cluster: TestCluster, syncTicks: [Int], withinTicks limit: Int) -> Bool {
        let nodes = Array(cluster.nodes.prefix(syncTicks.count))
        // The sync that each disk has begun: its end, and the writes that it covers.
        var syncs = [(end: Int, writes: Int)?](repeating: nil, count: nodes.count)

        for tick in 0..<limit {
            for (place, node) in nodes.enumerated() {
                node.raft.tick()
                if let sync = syncs[place], sync.end <= tick {
                    node.finishWrites(sync.writes)
                    syncs[place] = nil
                }

                while node.raft.hasReady { node.takeReady() }
                if syncs[place] == nil, !node.writing.isEmpty {
                    let duration = if node.writing.contains(where: \.mustSync) { syncTicks[place] } else { 0 }
                    syncs[place] = (end: tick + duration, writes: node.writing.count)
                }
                if node.raft.role == .leader, node.raft.commit > .zero { return true }
            }

            for node in nodes {
                for envelope in node.outgoing { cluster.deliver(envelope) }
                node.outgoing = []
            }
        }
        return false
    }

    @Test(arguments: [
        (3, [12, 12, 12]), (3, [50, 50, 50]), (3, [50, 50]), (3, [0, 50]), (3, [0, 200]), (3, [0, 40, 80]),
        (5, [30, 30, 30, 30, 30]), (5, [30, 30, 30]), (5, [0, 0, 60]), (5, [0, 60, 60]),
    ])
    func aLeaderIsElected(voters: Int, syncTicks: [Int]) {
        for seed in 0..<10 as Range<UInt64> {
            let cluster = TestCluster(voters: voters)
            for node in cluster.nodes { node.restart(keepAll: true, seed: 10 * seed + node.id.rawValue) }
            let limit = 100 + 20 * (syncTicks.max() ?? 0)
            #expect(elects(among: cluster, syncTicks: syncTicks, withinTicks: limit), "seed \(seed)")
        }
    }

    @Test func aDiskThatHangsDoesNotStopTheOthers() {
        for seed in 0..<10 as Range<UInt64> {
            let cluster = TestCluster(voters: 3)
            for node in cluster.nodes { node.restart(keepAll: true, seed: 10 * seed + node.id.rawValue) }
            cluster[1].raft.campaign()
            #expect(elects(among: cluster, syncTicks: [100_000, 0, 0], withinTicks: 100), "seed \(seed)")
        }
    }
}
