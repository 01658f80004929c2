import MartletBackups
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import Synchronization

/// Passes the applied entries to the backlog of the continuous backup, if that is enabled.
final class ChangeJournal: Sendable {
    let backlog = ChangeBacklog()
    /// Wakes the thread that sends the changes.
    let signal = Signal()
    private let isOn = Atomic<Bool>(false)

    /// Starts the recording. Call this before the apply thread runs.
    func begin(after store: Store) {
        backlog.begin(after: EntryID(term: store.appliedTerm, index: store.appliedIndex))
        isOn.store(true, ordering: .releasing)
    }

    /// Records the entries that a turn has applied to the store. Only the apply thread calls it.
    func record(_ items: [ApplyItem], appliedTo store: Store) {
        guard isOn.load(ordering: .relaxed) else { return }

        var entries: [Entry] = []
        for case .entries(let some) in items { entries += some }
        if entries.isEmpty { return }

        let batch = ChangeBatch(
            entries: entries, seconds: UTCTime.now, revision: store.currentRevision, stateHash: store.stateHash)
        if backlog.record(batch, at: BackupMetrics.nowMilliseconds) { signal.raise() }
    }
}
