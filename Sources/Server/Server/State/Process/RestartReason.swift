package import MartletMemberCore
package import MartletPrimitives

/// The reason to stop a running member.
package enum RestartReason: Sendable {
    /// SIGTERM or SIGINT.
    case signal(Int32)
    /// A complete snapshot of another member's store is on disk. The member restarts with it. `index` is the snapshot's
    /// applied index.
    case snapshotReceived(index: LogIndex)
    /// The store differs from the majority's. The member restarts, and repairs it.
    case storeDiffers
    /// The other members know of entries that this one has lost. It restarts, and recovers.
    case lostLog(reason: String)
    /// Another cluster knew this member before the member bootstrapped its own. The member restarts, and `StartPlan`
    /// resolves the conflict.
    case met(Membership)
    /// Another member serves a restore of this member's cluster, so this member's data is obsolete. It restarts.
    case superseded
    /// The member runs from an old disk image, taken when it was the only member. It restarts.
    case outgrown
    /// Another process holds the member's address, or its disk has missed a move. It restarts, and stops or recovers.
    case addressInDoubt(predatesMove: Bool)
    /// The member waits for data that no member has, and its flags name a new cluster. It restarts to bootstrap that
    /// cluster.
    case nobodyHasData
    /// The member is store-only, and restarts with the servers' new settings.
    case settingsChanged
    /// The member has applied its own removal.
    case removed
    /// Another member says that this one was removed. That may be the work of `--force-new-cluster`.
    case calledRemoved
}

extension RestartReason {
    static let calledRemovedText: String =
        "this member was removed from the cluster, as another member says. Keep its data directory until you know that "
        + "the cluster has all writes: after --force-new-cluster it may not"

    /// True if the process exits. Otherwise the member restarts in the same process.
    var isFinal: Bool {
        switch self {
        case .signal, .removed, .calledRemoved: true
        case .snapshotReceived, .storeDiffers, .lostLog, .met, .superseded, .outgrown, .nobodyHasData,
            .settingsChanged, .addressInDoubt:
            false
        }
    }
}
