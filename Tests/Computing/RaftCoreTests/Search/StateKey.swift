import MartletPrimitives

@testable import MartletRaftCore

/// An encoding of a member's state. Members with equal keys react alike to all events of the search.
///
/// It leaves out what cannot matter there: the election timers, the numbers of Readys, the limits of flow control,
/// and values that follow from the encoded ones.
struct StateKey: Hashable {
    private var bytes: [UInt8] = []

    /// Encodes only what `SafetyChecker` reads.
    init(checkedPartOf node: TestNode) {
        bytes.reserveCapacity(160)
        add(node.id)
        add(node.raft.role == .leader)
        add(node.raft.term)
        add(node.raft.commit)
        add(node.raft.applied)
        add(node.raft.log.memory.entries(from: node.raft.firstIndex, to: node.raft.log.memory.end))
        add(node.disk.compacted)
        add(node.disk.entries)
        add(node.disk.image.last)
    }

    /// - Parameter number: gives equal messages the same number.
    init(_ member: SearchMember, number: (Message) -> Int) {
        let node = member.node
        self.init(checkedPartOf: node)
        add(member.recoveries)
        add(member.copiedEntries)
        add(member.copiedHardState)
        add(node.options.firstTermStep)
        add(node.disk.hardState)
        add(node.disk.image.configuration.voters)

        addElection(node.raft)
        addDurability(node.raft)
        if node.raft.role == .leader { addLeadership(node.raft) }

        for write in node.writing {
            add(write.appends)
            add(write.hardState ?? HardState())
            add(write.messagesAfterAppend.count)
            for message in write.messagesAfterAppend.map(number).sorted() {
                add(message / 256)
                add(message % 256)
            }
        }
    }

    func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }

    private mutating func addElection(_ raft: borrowing Raft) {
        add(raft.role.rawValue)
        add(raft.vote)
        add(raft.leader)
        add(raft.termStep)
        add(raft.electors)
        add(raft.tracker.votes.filter { $0.granted }.map { $0.member })
        add(raft.tracker.votes.filter { !$0.granted }.map { $0.member })

        add(raft.recovery)
        add(raft.isPairSettled)
        add(raft.wasInStep)
        add(raft.wasEmpty)
        add(raft.candidateLastMin)
    }

    private mutating func addDurability(_ raft: borrowing Raft) {
        add(raft.emittedHardState)
        add(raft.durableHardState)
        add(raft.log.durable)

        var flights = raft.log.flights
        while let flight = flights.landFirst(through: .max) {
            add(true)
            add(flight.last)
        }
        add(false)
    }

    private mutating func addLeadership(_ raft: borrowing Raft) {
        add(raft.transferTarget)
        add(raft.transferElapsedTicks)
        add(raft.pendingChangeIndex)

        for (_, progress) in raft.progress {
            add(progress.match)
            add(progress.received)
            add(progress.next)
            add(progress.sentCommit)
            add(progress.state.rawValue)
            add(progress.probesPaused)
            add(progress.confirmedReadRound)
            add(progress.recovery)
            add(progress.fence)
            add(progress.isVouchedFor)
        }

        // The queue shows its reads only by confirming them, so a copy confirms one round after the other.
        var reads = raft.reads
        add(reads.count)
        add(reads.lastRound)
        reads.startRound(index: .zero)
        for round in 1...reads.lastRound {
            for (origin, index) in reads.confirm(through: round) {
                add(round)
                add(index)
                if case .remote(let member, _) = origin { add(member) } else { add(raft.id) }
            }
        }
    }

    private mutating func add(_ byte: UInt8) { bytes.append(byte) }
    private mutating func add(_ number: Int) { add(UInt8(number)) }
    private mutating func add(_ number: UInt64) { add(UInt8(number)) }
    private mutating func add(_ term: Term) { add(term.rawValue) }
    private mutating func add(_ index: LogIndex) { add(index.rawValue) }
    private mutating func add(_ member: MemberID) { add(member.rawValue) }
    private mutating func add(_ flag: Bool) { bytes.append(flag ? 1 : 0) }

    private mutating func add(_ members: [MemberID]) {
        add(members.reduce(0) { $0 | 1 << Int($1.rawValue) })
    }

    private mutating func add(_ entry: EntryID) {
        add(entry.term)
        add(entry.index)
    }

    private mutating func add(_ state: HardState) {
        add(state.term)
        add(state.vote)
        add(state.commit)
    }

    private mutating func add(_ entries: [Entry]) {
        add(entries.count)
        for entry in entries {
            add(entry.term)
            add(entry.index)
            add(entry.kind.rawValue)
            add(entry.payload.count)
            bytes += entry.payload.array
        }
    }
}
