import MartletMemberCore
package import MartletPrimitives
package import Synchronization

/// The Raft state that other threads may read. Only the replica thread writes it.
package final class RaftStatus: Sendable {
    package let term = Atomic<UInt64>(0)
    package let commitIndex = Atomic<UInt64>(0)
    package let lastIndex = Atomic<UInt64>(0)
    /// The leader's member ID; 0 while there is none.
    package let leader = Atomic<UInt64>(0)
    /// The time at which the leader was lost, in the clock's nanoseconds; 0 while there is a leader.
    package let leaderlessSince = Atomic<UInt64>(0)
    /// Set when this member is the only voter, leads, and has applied all entries from before its term. It then serves
    /// linearizable reads from the published state, without a ReadIndex round.
    package let servesReadsLocally = Atomic<Bool>(false)
    /// True if the replica must be told of each applied entry at once. See `RaftView.awaitsApplied`.
    let awaitsApplied = Atomic<Bool>(false)
    /// The last committed entry, which an offered snapshot is compared with.
    let committed = Mutex(EntryID.zero)
    /// True if the leader echoes this process's nonce. See `RaftView.hasConfirmedLeader`.
    let hasConfirmedLeader = Atomic<Bool>(false)
    /// See `RaftView.isRecovering` and `RaftView.isEmpty`.
    let isRecovering = Atomic<Bool>(false)
    let isEmpty = Atomic<Bool>(true)
    /// See the properties of `RaftView` with these names. Health checks read `MemberStatus.stalls` instead.
    let isCommitStalled = Atomic<Bool>(false)
    let isReplicationStalled = Atomic<Bool>(false)
    let applyStallNanoseconds = Atomic<UInt64>(0)
    let unsyncedEntries = Atomic<Int>(0)
    /// The peers that recover their logs, as the leader knows it; empty on other members. Written once a tick.
    let recoveringPeers = Mutex<[MemberID]>([])
    /// See `RaftView.isAcceptingLoss` and `RaftView.longerMember`.
    let isAcceptingLoss = Atomic<Bool>(false)
    let longerMember = Atomic<UInt64>(0)
    /// The peers that are repairing their stores and so take no part in Raft, with the bytes that each has received.
    /// This value comes from the peers' probes, and not from the replica thread.
    let peerRepairs = Mutex<[MemberID: Int]>([:])
    /// The stalls in each peer's last probe.
    let peerStalls = Mutex<[MemberID: [Stall]]>([:])
    /// The match index of each member, as the leader knows it; empty on other members. Written once a tick.
    package let matchIndexes = Mutex<[MemberID: LogIndex]>([:])
    /// The progress of the followers that are behind. Written once a tick.
    let catchUp = Mutex(CatchUpMonitor())

    package init() {}

    /// Publishes the state of Raft. Returns true when the member has a new leader. Called by the replica thread.
    func publish(_ view: RaftView) -> Bool {
        term.store(view.term.rawValue, ordering: .relaxed)
        commitIndex.store(view.commitIndex.rawValue, ordering: .relaxed)
        lastIndex.store(view.lastIndex.rawValue, ordering: .relaxed)
        committed.withLock { $0 = EntryID(term: view.commitTerm, index: view.commitIndex) }
        hasConfirmedLeader.store(view.hasConfirmedLeader, ordering: .relaxed)

        // The order of these two stores matters: when a recovering member begins to accept the loss, no reader must
        // find both flags false.
        isAcceptingLoss.store(view.isAcceptingLoss, ordering: .relaxed)
        isRecovering.store(view.isRecovering, ordering: .releasing)

        longerMember.store(view.longerMember.rawValue, ordering: .relaxed)
        isEmpty.store(view.isEmpty, ordering: .relaxed)
        isCommitStalled.store(view.isCommitStalled, ordering: .relaxed)
        unsyncedEntries.store(view.unsyncedEntries, ordering: .relaxed)
        isReplicationStalled.store(view.isReplicationStalled, ordering: .relaxed)
        applyStallNanoseconds.store(view.applyStallNanoseconds, ordering: .relaxed)
        leaderlessSince.store(view.leaderlessSince, ordering: .relaxed)

        let before = leader.exchange(view.leader.rawValue, ordering: .relaxed)
        awaitsApplied.store(view.awaitsApplied, ordering: .relaxed)
        servesReadsLocally.store(view.servesReadsLocally, ordering: .releasing)
        return view.leader != .none && view.leader.rawValue != before
    }
}
