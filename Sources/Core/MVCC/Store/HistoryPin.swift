import Primitives

/// Protects the history that a reader at one revision needs from compaction, until the pin is released. Use it for
/// answers that are read later. A `RangePlan` pins its revision itself. Any thread may release the pin.
package final class HistoryPin: Sendable {
    private let store: Store
    private let revision: Int64

    fileprivate init(_ store: Store, _ revision: Int64) {
        self.store = store
        self.revision = revision
        store.withState { $0.history.add(revision) }
    }

    deinit { store.withState { $0.history.remove(revision) } }
}

extension Store {
    /// Pins a revision that can still be read. Apply thread, because it also runs the sweep.
    package func pinHistory(_ revision: Int64) -> HistoryPin {
        applyOwner.check("the store's write side")
        return HistoryPin(self, revision)
    }
}
