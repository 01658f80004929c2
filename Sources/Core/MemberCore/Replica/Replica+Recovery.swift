import MartletPrimitives
import MartletRaftCore
import MartletStateMachine

/// Collects the last log entries that other members report, on a member whose operator has accepted a data loss.
///
/// The operator gives up only the writes that no running member has. So the member first listens, and then supports no
/// candidate, not even itself, whose log ends before that of a member that it still hears.
struct LossAcceptance {
    /// The member listens this long before it votes. A member's report also expires after this time.
    private let patienceTicks: UInt64
    private let firstTick: UInt64
    private var ends: [(member: MemberID, last: EntryID, tick: UInt64)] = []

    init(tick: UInt64, patienceTicks: Int) {
        firstTick = tick
        self.patienceTicks = UInt64(patienceTicks)
    }

    mutating func hear(_ member: MemberID, last: EntryID, tick: UInt64) {
        ends.removeAll { $0.member == member || tick >= $0.tick + patienceTicks }
        ends.append((member, last, tick))
    }

    /// The running member with the longest log.
    func longest(tick: UInt64) -> (member: MemberID, last: EntryID)? {
        let running = ends.filter { tick < $0.tick + patienceTicks }
        return running.max { $0.last.precedes($1.last) }.map { ($0.member, $0.last) }
    }

    /// Returns the entry that a candidate's log must reach to get this member's vote. See `Raft.candidateLastMin`.
    func candidateLastMin(tick: UInt64) -> EntryID {
        guard tick >= firstTick + patienceTicks else { return EntryID(term: Term(.max), index: LogIndex(.max)) }
        return longest(tick: tick)?.last ?? .zero
    }
}

/// Begins and ends the recovery from a lost log. Raft+Recovery.swift explains the protocol and its fence entries.
extension Replica {
    /// True from the operator's override until this member has a committed entry of a new leader.
    package var isAcceptingLoss: Bool { acceptance != nil }

    /// The running member whose log is longer than this one's, while a loss is being accepted; else `.none`.
    var longerMember: MemberID {
        guard let longest = acceptance?.longest(tick: tick), raft.last.precedes(longest.last) else { return .none }
        return longest.member
    }

    func beginRecovery(wasEmpty: Bool) {
        raft.beginRecovery(number: max(1, options.nonce), wasEmpty: wasEmpty)
        knowsOfLoss = true
    }

    func acceptLoss() {
        raft.abandonRecovery()
        knowsOfLoss = true
        let patienceTicks: Int = options.listeningElections * raft.configuration.electionTicks
        acceptance = acceptance ?? LossAcceptance(tick: tick, patienceTicks: patienceTicks)
        raft.candidateLastMin = acceptance?.candidateLastMin(tick: tick) ?? .zero
    }

    /// Asks the others for the ends of their logs, until a leader has committed an entry.
    func tickAcceptance() {
        guard let acceptance else { return }
        if raft.leader != .none, committed.term == raft.term {
            self.acceptance = nil
            raft.candidateLastMin = .zero
            return
        }

        raft.candidateLastMin = acceptance.candidateLastMin(tick: tick)
        let members: [MemberID] = configuration.voters + configuration.learners
        for member in members.isEmpty ? firstMembers : members where member != id {
            outbox.append(.logEnd(raft.last, asks: true, bootstrap: raft.bootstrap, from: id, to: member))
        }
    }

    func hear(_ member: MemberID, last: EntryID, bootstrap: UInt64) {
        guard !raft.isOtherBootstrap(bootstrap) else { return }
        acceptance?.hear(member, last: last, tick: tick)
        raft.candidateLastMin = acceptance?.candidateLastMin(tick: tick) ?? .zero
    }

    /// Remembers the fences and floors among entries of the log. They need not be committed: a member has either stored
    /// its fence, or one of a later leader, or it still recovers. The entry that a floor names is committed already.
    func noteFences(in entries: [Entry]) {
        for entry in entries {
            switch LogRecord(entry) {
            case .fence(let member): raiseFence(of: member, to: EntryID(term: entry.term, index: entry.index))
            case .floor(let member, let floor): raiseFence(of: member, to: floor)
            case .pair, nil: break
            }
        }
    }

    private func raiseFence(of member: MemberID, to fence: EntryID) {
        if fences[member]?.precedes(fence) ?? true { fences[member] = fence }
    }

    /// Adds the receiver's last fence or floor, which tells the receiver how far its log must reach. Appends to members
    /// that have acknowledged that entry omit it, so that those appends can share one encoding.
    func stampFence(_ message: inout Message) {
        guard let fence = fences[message.to] else { return }

        let canOmitFence = message.type == .append && raft.match(of: message.to) >= fence.index
        if canOmitFence { return }
        message.fence = fence
    }

    /// Returns an error if the message proves that this member's disk was wiped or replaced by an old copy. Returns nil
    /// otherwise, and also if this member already knows of a loss.
    func loss(provenBy message: Message) -> RaftError? {
        if isEmpty, message.knowsReceiver { return .wiped(message.from) }
        guard !knowsOfLoss, raft.last.precedes(message.fence), !raft.isOtherBootstrap(message.bootstrap) else {
            return nil
        }
        return .oldCopy(message.from)
    }

    /// Appends `LogRecord.pair`, if this member leads two voters and has applied their configuration.
    func recordPair(_ pair: Bytes) -> Bool {
        guard isReadyLeader, raft.isPair else { return false }
        return (try? raft.propose([LogRecord.pair(pair).payload])) != nil
    }
}
