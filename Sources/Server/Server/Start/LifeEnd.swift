package import Primitives

/// The reason to stop a running member.
package enum LifeEnd: Sendable {
    /// SIGTERM or SIGINT.
    case signal(Int32)
    /// A complete snapshot of another member's store is on disk. The member restarts with it. `index` is the snapshot's
    /// applied index.
    case snapshotReceived(index: LogIndex)
    /// The store differs from the majority's. The member restarts, and repairs it.
    case storeDiffers
    /// The other members know of entries that this one has lost. It restarts, and recovers.
    case lostLog
    /// The member was removed from the cluster.
    case removed
}
