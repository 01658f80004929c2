package import MartletMemberCore
package import Synchronization

/// Figures about client writes that found no room in the log or the store. The event loops update them.
package final class WriteStatus: Sendable {
    /// Bytes of the writes that wait for room in the log.
    package let waitingBytes = ProposalBacklog.WaitingBytes()
    /// The growth of the store by the write that last raised the quota's alarm, in bytes.
    package let refusedGrowth = Atomic<Int>(0)

    package init() {}
}
