import MartletPrimitives
import MartletRaftCore

/// Proposals that wait for a leader, in the order in which they came, bounded in bytes and in time.
struct HeldProposals {
    struct Change {
        let id: UInt64
        let change: ConfigurationChange
        let kind: EntryKind
        let payload: Bytes
        var tick: UInt64
        /// The error of the last attempt to propose the change.
        var reason = ProposalError.noLeader
        var floor = FloorProgress.notBegun
    }

    private static let changesMax = 64

    private var proposals: [Proposal] = []
    private var bytes = 0
    /// Membership changes have their own queue, so that a waiting change does not delay ordinary proposals.
    private(set) var changes: [Change] = []

    var isEmpty: Bool { proposals.isEmpty && changes.isEmpty }
    var hasProposals: Bool { !proposals.isEmpty }

    /// Keeps a proposal; false when there is no room.
    mutating func hold(_ proposal: Proposal, bytesMax: Int) -> Bool {
        let size = Self.size(proposal)
        guard bytes + size <= bytesMax else { return false }
        bytes += size
        proposals.append(proposal)
        return true
    }

    mutating func hold(_ change: Change) -> Bool {
        guard changes.count < Self.changesMax else { return false }
        changes.append(change)
        return true
    }

    mutating func takeProposals() -> [Proposal] {
        defer {
            proposals = []
            bytes = 0
        }
        return proposals
    }

    mutating func takeChanges() -> [Change] {
        defer { changes = [] }
        return changes
    }

    /// Removes the proposals and changes that came at `tick` or before.
    mutating func expire(through tick: UInt64) -> (proposals: [Proposal], changes: [Change]) {
        let old = proposals.filter { $0.tick <= tick }
        if !old.isEmpty {
            bytes -= old.reduce(0) { $0 + Self.size($1) }
            proposals.removeAll { $0.tick <= tick }
        }

        let oldChanges = changes.filter { $0.tick <= tick }
        changes.removeAll { $0.tick <= tick }
        return (old, oldChanges)
    }

    func checkInvariants(bytesMax: Int, beside submitted: SubmittedProposals) {
        invariant(bytes == proposals.reduce(0) { $0 + Self.size($1) }, "held bytes are miscounted")
        invariant(bytes <= bytesMax && changes.count <= Self.changesMax, "more is held than the limit allows")
        invariant(!proposals.contains(where: \.isLeaderOnly), "a decision of one leader waits for the next")
        invariant(!proposals.contains { submitted.contains($0.id) }, "a proposal that a leader has is held again")
    }

    private static func size(_ proposal: Proposal) -> Int { proposal.payload.count + Entry.overheadBytes }
}
