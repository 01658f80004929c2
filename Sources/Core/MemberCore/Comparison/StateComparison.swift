package import MartletPrimitives
package import MartletStateMachine
import Synchronization

/// The always-on comparison of states. Members exchange hashes of their states at shared indexes (`StateHashes`) with
/// every probe, and each member compares. The leader raises the alarm CORRUPT for a member that differs; a member that
/// differs also says so in its log. `StateSuspect` has the rules for blame.
///
/// Owner: one thread at a time; the server guards it with a lock.
package struct StateComparison {
    /// The time to wait for the hashes of missing voters when no hash has a majority, in nanoseconds.
    package static let patienceNanoseconds: UInt64 = 10_000_000_000

    /// Results of one comparison.
    package struct Findings: Sendable, Hashable {
        /// The members for which the leader raises the alarm CORRUPT. Raising it again is harmless.
        package var accused: [StateSuspect] = []
        /// Newly found suspects, which this member reports in its server log.
        package var news: [StateSuspect] = []
        /// Every voter shares an index with this member, and has the same hash at all shared ones.
        package var isUnanimous = false

        package var alarms: [AlarmProposal] {
            accused.map { AlarmProposal(.raise, Alarm(member: $0.member, kind: .corrupt)) }
        }
    }

    /// The newest hashes of every member, this one included.
    private var hashes: [MemberID: MemberHashes] = [:]
    /// The time at which a still undecided difference was first seen, in monotonic nanoseconds.
    private var undecidedSince: UInt64?
    /// For each member, the index of the newest difference that caused an alarm. An alarm that an operator has cleared
    /// comes back only for a newer difference.
    private var handled: [MemberID: LogIndex] = [:]
    /// Suspects that this member has already written a log message about.
    private var logged: Set<MemberID> = []

    package init() {}

    /// Compares with the hashes in an encoded `ProbeReport`. Other bytes are ignored.
    package mutating func hear(
        _ bytes: Bytes, from member: MemberID, at own: StateMachine, isLeader: Bool, now: UInt64
    ) -> Findings {
        guard case .running(let theirs, _) = ProbeReport(decoding: bytes) else { return Findings() }
        return hear(theirs, from: member, at: own, isLeader: isLeader, now: now)
    }

    /// Compares with the hashes of another member.
    ///
    /// - Parameter now: monotonic nanoseconds.
    package mutating func hear(
        _ theirs: MemberHashes, from member: MemberID, at own: StateMachine, isLeader: Bool, now: UInt64
    ) -> Findings {
        let state = own.published.withLock { $0 }
        let id = own.identity.memberID
        let ours = MemberHashes(own.hashes.marks, of: own)
        let voters = state.table.voters

        // `agrees` would overlook a difference among marks that a peer has sent in another order.
        hashes[member] = MemberHashes(theirs.marks.sorted { $0.index < $1.index }, isCopy: theirs.isCopy)
        hashes[id] = ours
        for known in hashes.keys where !state.members.contains(where: { $0.id == known }) { hashes[known] = nil }

        let suspects = judge(voters: voters, now: now)
        var findings = findings(suspects, state, own: id, isLeader: isLeader)
        findings.isUnanimous = voters.allSatisfy { hashes[$0]?.agrees(with: ours) == true }
        return findings
    }

    private mutating func findings(
        _ suspects: [StateSuspect], _ state: PublishedState, own: MemberID, isLeader: Bool
    ) -> Findings {
        var findings = Findings()
        if suspects.isEmpty, logged.isEmpty { return findings }

        findings.news = suspects.filter { (isLeader || $0.member == own) && !logged.contains($0.member) }
        logged.formUnion(findings.news.map(\.member))
        logged.formIntersection(suspects.map(\.member))

        for suspect in suspects {
            if state.isCorrupt(suspect.member) {
                handled[suspect.member] = suspect.newest
            } else if isLeader, suspect.newest > handled[suspect.member] ?? .zero {
                findings.accused.append(suspect)
            }
        }
        return findings
    }

    /// Members that differ as of now. A difference without a majority is judged once all voters have been heard, or
    /// after `patienceNanoseconds`.
    private mutating func judge(voters: [MemberID], now: UInt64) -> [StateSuspect] {
        // Nearly every probe finds no difference, and then no votes need to be counted.
        let hasDifference = hashes.contains { one in
            hashes.contains { other in one.key < other.key && one.value.agrees(with: other.value) == false }
        }
        guard hasDifference else {
            undecidedSince = nil
            return []
        }

        let marks = hashes.marks
        let copies = hashes.copies
        let (suspects, isDecided) = StateSuspect.among(marks, voters: voters, copies: copies, waitsForAll: true)
        guard !isDecided else {
            undecidedSince = nil
            return suspects
        }

        let since = undecidedSince ?? now
        undecidedSince = since
        guard now >= since + Self.patienceNanoseconds else { return suspects }
        return StateSuspect.among(marks, voters: voters, copies: copies, waitsForAll: false).suspects
    }
}
