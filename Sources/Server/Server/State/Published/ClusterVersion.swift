import MartletStateMachine
import Synchronization

/// The version that the cluster reports for itself and for its storage. Any thread.
struct ClusterVersion: Sendable {
    let stateMachine: StateMachine

    /// Nil unless a downgrade is enabled.
    var downgradeTarget: MinorVersion? {
        stateMachine.published.withLock { $0.downgradeTarget }.flatMap { MinorVersion($0) }
    }

    var current: MinorVersion { downgradeTarget ?? ProductVersion.cluster }
}
