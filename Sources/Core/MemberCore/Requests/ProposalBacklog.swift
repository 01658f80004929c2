import DequeModule
import MartletPrimitives
package import Synchronization

/// Proposals of one event loop that wait for room. A burst of large values comes faster than a disk takes it, and
/// neither the uncommitted end of the log nor the unpersisted revisions may grow without bound.
///
/// Owner: `PendingRequests`.
package struct ProposalBacklog {
    /// The payload bytes that wait on all event loops of a member.
    package final class WaitingBytes: Sendable {
        package let total = Atomic<Int>(0)
        package init() {}
    }

    /// The limit of `WaitingBytes`. Beyond it requests are refused.
    private static let waitingBytesMax = 256 << 20
    /// The limit of large payloads in flight on all loops. Raft refuses proposals only at
    /// the higher `uncommittedBytesMax`.
    private static let proposedBytesMax = 40 << 20
    /// Smaller payloads do not count towards `proposedBytesMax`.
    private static let largeBytes = 16 << 10

    private var waiting = Deque<Proposal>()
    private let waitingBytes: WaitingBytes
    /// The size of each large payload that is proposed and has no response yet, by request ID.
    private var proposed: [UInt64: Int] = [:]
    private var proposedBytes = 0
    private let proposedBytesShare: Int

    package init(loopCount: Int, waitingBytes: WaitingBytes) {
        proposedBytesShare = Self.proposedBytesMax / max(1, loopCount)
        self.waitingBytes = waitingBytes
    }

    package var isEmpty: Bool { waiting.isEmpty }

    /// Returns whether a payload may be proposed now: the backlog is empty, and the bytes in flight allow it.
    package func hasRoom(for bytes: Int) -> Bool { waiting.isEmpty && fits(bytes) }

    private func fits(_ bytes: Int) -> Bool {
        bytes < Self.largeBytes || proposed.isEmpty || proposedBytes + bytes <= proposedBytesShare
    }

    /// Queues a proposal. Returns false if the queue is full.
    package mutating func append(_ proposal: Proposal) -> Bool {
        let bytes = waitingBytes.total.add(proposal.payload.count, ordering: .relaxed).newValue
        guard bytes <= Self.waitingBytesMax else {
            waitingBytes.total.subtract(proposal.payload.count, ordering: .relaxed)
            return false
        }
        waiting.append(proposal)
        return true
    }

    /// Removes the oldest waiting proposal if there is room to propose it.
    package mutating func popFirst() -> Proposal? {
        guard let first = waiting.first, fits(first.payload.count) else { return nil }
        waitingBytes.total.subtract(first.payload.count, ordering: .relaxed)
        return waiting.removeFirst()
    }

    package mutating func proposed(_ proposal: Proposal) {
        guard proposal.payload.count >= Self.largeBytes else { return }
        proposed[proposal.id] = proposal.payload.count
        proposedBytes += proposal.payload.count
    }

    package mutating func answered(_ id: UInt64) {
        guard !proposed.isEmpty, let bytes = proposed.removeValue(forKey: id) else { return }
        proposedBytes -= bytes
    }
}
