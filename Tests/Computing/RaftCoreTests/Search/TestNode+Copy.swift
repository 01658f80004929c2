import MartletPrimitives

@testable import MartletRaftCore

extension TestNode {
    /// Returns an independent member in the same state. Raft must have handed out all its work.
    ///
    /// The copy's log keeps the original's disk as its `LogStorage`. That is harmless, because the search neither
    /// evicts entries nor offers snapshots.
    func copy() -> TestNode {
        precondition(raft.outbox.isEmpty && raft.outboxAfterAppend.isEmpty && !raft.owesAppends)
        precondition(raft.readStates.isEmpty && raft.abortedReads.isEmpty)

        let node = TestNode(options: options, disk: TestDisk(), seed: 0)
        node.disk.hardState = disk.hardState
        node.disk.entries = disk.entries
        node.disk.compacted = disk.compacted
        node.disk.image = disk.image
        node.disk.isBusy = true

        node.raft.takeState(of: raft)
        node.witness = witness
        node.image = image
        node.writing = writing
        node.applying = applying
        node.applied = applied
        return node
    }
}

extension Raft {
    fileprivate mutating func takeState(of raft: borrowing Raft) {
        term = raft.term
        vote = raft.vote
        log = raft.log
        bootstrap = raft.bootstrap

        role = raft.role
        leader = raft.leader
        tracker = raft.tracker
        random = raft.random
        termStep = raft.termStep
        electionElapsedTicks = raft.electionElapsedTicks
        heartbeatElapsedTicks = raft.heartbeatElapsedTicks
        randomizedElectionTicks = raft.randomizedElectionTicks
        votePatienceTicks = raft.votePatienceTicks
        electors = raft.electors
        recovery = raft.recovery
        fencePayload = raft.fencePayload
        isPairSettled = raft.isPairSettled
        wasInStep = raft.wasInStep
        wasEmpty = raft.wasEmpty
        candidateLastMin = raft.candidateLastMin
        reserves = raft.reserves
        handOverPatienceTicks = raft.handOverPatienceTicks
        waitsForDisk = raft.waitsForDisk
        unreportedAppends = raft.unreportedAppends

        transferTarget = raft.transferTarget
        transferElapsedTicks = raft.transferElapsedTicks
        isAbdicating = raft.isAbdicating
        pendingChangeIndex = raft.pendingChangeIndex
        uncommittedBytes = raft.uncommittedBytes
        isApplyBehind = raft.isApplyBehind
        reads = raft.reads

        lastReadyNumber = raft.lastReadyNumber
        emittedHardState = raft.emittedHardState
        emittedSoftState = raft.emittedSoftState
        durableHardState = raft.durableHardState
    }
}
