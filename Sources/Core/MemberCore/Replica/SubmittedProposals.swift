import MartletPrimitives
import MartletRaftCore

/// This member's proposals that were given to a leader and are not committed yet. The leader may be this member.
///
/// A proposal belongs to one term: only the leader of that term appends it, and appends it once (`TakenProposals`).
/// Therefore, when an entry of a later term is committed, a proposal that was not committed before it never will be,
/// and can be proposed again without being applied twice. The Raft paper, section 5.4: committed entries have ascending
/// terms.
struct SubmittedProposals {
    /// One message of forwarded proposals. The message is kept until the leader acknowledges it.
    struct Forward {
        /// Numbers increase with each message.
        let number: UInt64
        let leader: MemberID
        let term: Term
        let proposals: [Proposal]
        fileprivate let bytes: Int
        fileprivate var sentTick: UInt64
    }

    private struct Item {
        let proposal: Proposal
        let term: Term
        /// The order of submission.
        let sequence: UInt64
    }

    /// A message waits one more retry period for each multiple of this size. With the default heartbeat interval, that
    /// allows for a link of 1 Mbit/s.
    private static let bytesPerRetry = 64 << 10

    private var items: [UInt64: Item] = [:]
    private var nextSequence: UInt64 = 0
    /// In the order in which they were last sent.
    private var forwards: [Forward] = []
    private var forwardedBytes = 0
    private var nextNumber: UInt64 = 1

    var isEmpty: Bool { items.isEmpty }

    func contains(_ id: UInt64) -> Bool { items[id] != nil }

    /// Messages with lower numbers are acknowledged or abandoned.
    var lowestNumber: UInt64 { forwards.reduce(nextNumber) { min($0, $1.number) } }

    /// - Parameter terms: from the term of the last committed entry to the member's term.
    func checkInvariants(terms: ClosedRange<Term>) {
        invariant(items.values.allSatisfy { terms.contains($0.term) }, "a proposal waits for a term that is over")
        invariant(forwardedBytes == forwards.reduce(0) { $0 + $1.bytes }, "forwarded bytes are miscounted")
        invariant(Set(forwards.map(\.number)).count == forwards.count, "two forwarded messages have one number")
        invariant(forwards.allSatisfy { $0.number < nextNumber }, "a number of a message will be used again")
    }

    // MARK: Submission

    /// Notes proposals that are in this leader's log.
    mutating func add(_ proposals: ArraySlice<Proposal>, term: Term) {
        for proposal in proposals {
            items[proposal.id] = Item(proposal: proposal, term: term, sequence: nextSequence)
            nextSequence += 1
        }
    }

    /// Records proposals that are forwarded to the leader. Returns nil if too much is unacknowledged.
    mutating func forward(
        _ proposals: [Proposal], to leader: MemberID, term: Term, tick: UInt64, bytesMax: Int
    ) -> Forward? {
        let bytes = proposals.reduce(0) { $0 + $1.payload.count + Entry.overheadBytes }
        guard forwards.isEmpty || forwardedBytes + bytes <= bytesMax else { return nil }

        add(proposals[...], term: term)
        let forward = Forward(
            number: nextNumber, leader: leader, term: term, proposals: proposals, bytes: bytes, sentTick: tick)
        nextNumber += 1
        forwardedBytes += bytes
        forwards.append(forward)
        return forward
    }

    // MARK: Acknowledgement

    /// Removes the message that the leader has acknowledged. Messages arrive in order, so earlier messages without a
    /// receipt were lost, and are returned to be sent again.
    mutating func acknowledge(_ number: UInt64, tick: UInt64) -> (acknowledged: Forward, lost: [Forward])? {
        guard let position = forwards.firstIndex(where: { $0.number == number }) else { return nil }
        let acknowledged = forwards.remove(at: position)
        forwardedBytes -= acknowledged.bytes
        return (acknowledged, position == 0 ? [] : resend(count: position, tick: tick))
    }

    /// Forgets proposals that are in no log.
    mutating func remove(_ proposals: [Proposal]) {
        for proposal in proposals { items[proposal.id] = nil }
    }

    /// The messages for `leader` that are to be sent again because the connection is new.
    mutating func resendAll(to leader: MemberID, term: Term, tick: UInt64) -> [Forward] {
        dropForwards { $0.leader != leader || $0.term != term }
        return resend(count: forwards.count, tick: tick)
    }

    /// Returns the oldest message for `leader` if it has had no receipt for `retryTicks`. Its receipt will show which
    /// other messages were lost.
    mutating func resendFirst(to leader: MemberID, term: Term, retryTicks: UInt64, tick: UInt64) -> [Forward] {
        dropForwards { $0.leader != leader || $0.term != term }
        guard let first = forwards.first else { return [] }

        // A large message may still be in transit on a slow link, and each repetition would block that link again.
        let patience = retryTicks * UInt64(1 + first.bytes / Self.bytesPerRetry)
        return tick >= first.sentTick + patience ? resend(count: 1, tick: tick) : []
    }

    private mutating func resend(count: Int, tick: UInt64) -> [Forward] {
        var resent = Array(forwards[..<count])
        for position in resent.indices { resent[position].sentTick = tick }
        forwards.removeFirst(count)
        forwards += resent
        return resent
    }

    private mutating func dropForwards(_ isOver: (Forward) -> Bool) {
        guard forwards.contains(where: isOver) else { return }
        forwards.removeAll(where: isOver)
        forwardedBytes = forwards.reduce(0) { $0 + $1.bytes }
    }

    // MARK: Completion

    /// Forgets a proposal that is committed.
    mutating func committed(_ id: UInt64) { items[id] = nil }

    /// Removes and returns the proposals of terms before `term`, in the order of submission. They can never be
    /// committed, because an entry of `term` was just committed.
    mutating func takeLost(before term: Term) -> [Proposal] {
        let lost = items.values.filter { $0.term < term }.sorted { $0.sequence < $1.sequence }
        for item in lost { items[item.proposal.id] = nil }
        dropForwards { $0.term < term }
        return lost.map(\.proposal)
    }

    /// Forgets proposals that came at `tick` or before. Their clients have received a timeout, which leaves the outcome
    /// open.
    mutating func expire(through tick: UInt64) {
        guard items.values.contains(where: { $0.proposal.tick <= tick }) else { return }
        items = items.filter { $0.value.proposal.tick > tick }
        dropForwards { $0.proposals.allSatisfy { $0.tick <= tick } }
    }
}
