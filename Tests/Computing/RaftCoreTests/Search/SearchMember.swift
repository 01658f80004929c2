import MartletPrimitives

@testable import MartletRaftCore

/// A `TestNode` with the duties that the replica has towards Raft: it numbers recoveries, and reports pair records.
struct SearchMember {
    let node: TestNode
    /// The number of recoveries that this member has begun.
    var recoveries: UInt64 = 0
    var copiedEntries: [Entry] = []
    var copiedHardState = HardState()

    func copy() -> SearchMember {
        SearchMember(
            node: node.copy(), recoveries: recoveries, copiedEntries: copiedEntries, copiedHardState: copiedHardState)
    }

    /// Handles an input, and then does all work for which the scenario has no separate event.
    mutating func handle(_ input: Event.Input, in scenario: Scenario) throws(RaftError) {
        defer { finishWork(in: scenario) }

        switch input {
        case .receives(let message): try node.step(Envelope(message: message))
        case .ticks: if node.raft.role == .leader { node.raft.tick() }
        case .syncs: node.finishWrites(1)
        case .applies: node.apply(1)

        case .timesOut: node.raft.campaign()
        case .forgetsLeader: node.raft.forgetLeader()
        case .proposes(let payload): _ = try? node.raft.propose([payload])
        case .promotes(let member): propose(.addVoter, member)
        case .removes(let member): propose(.removeMember, member)
        case .recordsPair: if node.raft.isPair { _ = try? node.raft.propose([TestDisk.pairRecord]) }
        case .transfers(let member): node.raft.transferLeadership(to: MemberID(UInt64(member)))
        case .reads: try? node.raft.readIndex(context: 1)

        case .crashes: restart()
        case .tearsWrite:
            node.crashWithTornWrite()
            restart()
        case .persistsStore: node.persist()
        case .losesLog:
            eraseLog()
            restart(recovers: true, wasEmpty: false)
        case .losesDisk:
            eraseDisk(in: scenario)
            restart(recovers: true, wasEmpty: true)
        case .copiesLog:
            copiedEntries = node.disk.entries
            copiedHardState = node.disk.hardState
        case .recoversOnCopy:
            eraseDisk(in: scenario)
            node.disk.entries = copiedEntries
            node.disk.hardState = copiedHardState
            restart(recovers: true, wasEmpty: false)

        case .acceptsLoss(let longest):
            node.raft.abandonRecovery()
            node.raft.candidateLastMin = longest
        case .forcesNewCluster:
            node.persist()
            node.disk.image.configuration = ConfigurationState(voters: [node.id])
            restart()
        case .startsOnOldCopy(let termStep):
            eraseDisk(in: scenario)
            node.options.firstTermStep = termStep
            restart()
        }
    }

    private func finishWork(in scenario: Scenario) {
        let member = Int(node.id.rawValue)
        repeat {
            if node.raft.hasReady { node.takeReady() }
            if !scenario.slowDisks.contains(member) { node.finishWrites(node.writing.count) }
            if !scenario.slowStateMachines.contains(member) { node.apply(node.applying.count) }
        } while node.raft.hasReady

        // Messages without a write of their own leave with the write before them. Holding each message only once keeps
        // the number of states finite, and the network repeats it anyway.
        while node.writing.count > 1, node.writing.last?.needsAppend == false {
            let messages = node.writing.removeLast().messagesAfterAppend
            let held = node.writing.flatMap { $0.messagesAfterAppend }
            node.writing[node.writing.count - 1].messagesAfterAppend += messages.filter { !held.contains($0) }
        }

        // No scenario has two different pairs, so the record need not name its voters.
        node.raft.isPairSettled = node.image.payloads.contains(TestDisk.pairRecord)

        // A real member does this at each tick. It matters only to a member that vouches.
        if node.raft.isPairSettled { node.raft.noteStep() }
    }

    private func propose(_ step: ConfigurationChange.Step, _ member: Int) {
        let change = ConfigurationChange([.init(step, MemberID(UInt64(member)))])
        _ = try? node.raft.proposeConfigurationChange(
            change, kind: .configurationChangeV2, payload: ChangeCodec.encode(change))
    }

    private func eraseLog() {
        node.disk.entries = []
        node.disk.hardState = HardState()
        node.disk.compacted = node.disk.image.last
    }

    private func eraseDisk(in scenario: Scenario) {
        node.disk.image = scenario.makeCluster()[node.id.rawValue].disk.image
        eraseLog()
    }

    /// Restarts the member. An unfinished recovery begins again, with a new number.
    private mutating func restart() { restart(recovers: node.raft.isRecovering, wasEmpty: node.raft.wasEmpty) }

    private mutating func restart(recovers: Bool, wasEmpty: Bool) {
        node.crash(survivors: 0)
        node.restart(keepAll: true, seed: 0)

        if recovers {
            recoveries += 1
            node.raft.beginRecovery(number: recoveries, wasEmpty: wasEmpty)
        }
    }
}
