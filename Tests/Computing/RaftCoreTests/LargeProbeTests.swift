import MartletPrimitives
import MartletRaftCore
import Testing

/// Tests how a leader probes a follower that lacks a large entry.
@Suite struct LargeProbeTests {
    @Test("A large entry is not sent with every heartbeat, and still arrives if its probe was lost")
    func largeProbe() {
        let cluster = TestCluster(voters: 3)
        cluster.elect(1)
        cluster.partition([1, 2])
        cluster.propose(1, Bytes([UInt8](repeating: 1, count: 100_000)))
        cluster.heal()
        cluster[1].raft.reportUnreachable(MemberID(3))

        // Every append to member 3 is counted and lost.
        var sizes: [Int] = []
        cluster.filter = { message in
            guard message.type == .append, message.to == MemberID(3) else { return true }
            sizes.append(message.entries.count)
            return false
        }
        cluster.tick(times: 5)
        #expect(sizes.count > 2)
        #expect(sizes.count { $0 > 0 } == 1)

        cluster.heal()
        cluster.tick(times: 2)
        #expect(cluster[3].raft.lastIndex == cluster[1].raft.lastIndex)
    }
}
