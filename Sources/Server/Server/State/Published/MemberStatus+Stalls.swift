import MartletIOInterfaces
import MartletMemberCore
import MartletPrimitives
import MartletSystemIO
import Synchronization

/// The one list of stalls, which `/health`, `Status`, the metrics, the doctor and the checks of membership changes
/// read. Any thread.
///
/// A thread that hangs can publish nothing. So the disks' owners publish when an operation begins, and the reader
/// computes its age. The replica reports the other stalls, and waits for no disk but the log's of a single member.
extension MemberStatus {
    /// The stalls that make this member unhealthy: its own, and its leader's failure to commit.
    func stalls(now: UInt64 = SystemClock().now()) -> [Stall] {
        let own: [Stall] = ownStalls(now: now)
        let leader = MemberID(raft.leader.load(ordering: .relaxed))
        let ofLeader: [Stall] = raft.peerStalls.withLock { $0[leader] } ?? []

        guard ofLeader.contains(.commits), !own.contains(.commits) else { return own }
        return own + [.commits]
    }

    /// The stalls that this member has found itself. It sends them to its peers.
    func ownStalls(now: UInt64 = SystemClock().now()) -> [Stall] {
        Stall.allCases.filter { stall in
            switch stall {
            case .log: disks.isLogStalled(now: now)
            case .store: disks.isStoreStalled(now: now) || raft.applyStallNanoseconds.load(ordering: .relaxed) > 0
            case .commits: raft.isCommitStalled.load(ordering: .relaxed)
            }
        }
    }

    /// The time for which a disk has not responded. It reaches `Stall.logNanoseconds` exactly if one of them stalls.
    func busyNanoseconds(now: UInt64) -> UInt64 {
        max(disks.busyNanoseconds(now: now), raft.applyStallNanoseconds.load(ordering: .relaxed))
    }

    /// The members whose disks stall, which may include this one.
    func stalledMembers(own: MemberID) -> [MemberID] {
        var stalls: [MemberID: [Stall]] = raft.peerStalls.withLock { $0 }
        stalls[own] = ownStalls()
        return stalls.filter { $0.value.contains(where: \.isOfDisk) }.keys.sorted()
    }
}
