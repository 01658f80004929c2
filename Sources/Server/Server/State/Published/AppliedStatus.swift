package import MartletMemberCore
import MartletPrimitives
package import Synchronization

/// The state after the last applied entry, for other threads. Written by the apply thread, and before its start by the
/// starting thread. The replica thread calls `refuseClients`.
package final class AppliedStatus: Sendable {
    package let appliedIndex: Atomic<UInt64>
    /// The member started without a store. It serves no clients, and restarts when it has received a snapshot.
    package let isJoining: Bool
    /// The bytes that count against the quota, including the history of keys.
    package let liveBytes = Atomic<Int>(0)
    /// The part of the live bytes that decides whether a write is admitted. See `ApplyUpkeep.countedBytes`.
    package let countedBytes = Atomic<Int>(0)
    /// See `AppliedView`.
    package let noSpaceAlarm = Atomic<Bool>(false)
    package let isCorrupt = Atomic<Bool>(false)
    package let isLearner = Atomic<Bool>(false)
    package let isStoreOnly = Atomic<Bool>(false)
    /// Set when the process is about to exit because its data contradicts the leader's. Its lock also orders the
    /// writes to `isCorrupt`.
    private let isEnding = Mutex(false)

    package init(_ view: AppliedView) {
        appliedIndex = Atomic(view.appliedIndex.rawValue)
        isJoining = view.appliedIndex == .zero
        publish(view)
    }

    /// Publishes the state at one applied index.
    ///
    /// - Returns: whether `isCorrupt` changed.
    @discardableResult
    package func publish(_ view: AppliedView) -> Bool {
        appliedIndex.store(view.appliedIndex.rawValue, ordering: .releasing)
        noSpaceAlarm.store(view.hasNoSpaceAlarm, ordering: .releasing)
        isLearner.store(view.isLearner, ordering: .releasing)
        isStoreOnly.store(view.isStoreOnly, ordering: .releasing)

        return isEnding.withLock { isEnding in
            let refuses = view.isCorrupt || isEnding
            return isCorrupt.exchange(refuses, ordering: .acquiringAndReleasing) != refuses
        }
    }

    /// Refuses clients until the process exits, as if an alarm CORRUPT named this member. Any thread.
    ///
    /// - Returns: whether `isCorrupt` changed.
    package func refuseClients() -> Bool {
        isEnding.withLock { isEnding in
            isEnding = true
            return !isCorrupt.exchange(true, ordering: .releasing)
        }
    }
}
