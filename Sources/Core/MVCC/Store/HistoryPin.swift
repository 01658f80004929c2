import MartletPrimitives

/// Protects the history that a reader at one revision needs from compaction, until the pin is released. Use it for
/// responses that are read later. A `RangePlan` pins its revision itself. Any thread may release the pin.
package final class HistoryPin: Sendable {
    private let store: Store
    package let revision: Int64

    /// Takes over a pin that the caller has added to `StoreState.history`.
    fileprivate init(_ store: Store, _ revision: Int64) {
        self.store = store
        self.revision = revision
    }

    deinit { store.withState { $0.history.remove(revision) } }
}

extension Store {
    /// Pins a revision that can still be read. Only the apply thread may call this, so no sweep runs at the same time.
    package func pinHistory(_ revision: Int64) -> HistoryPin {
        applyOwner.check("the store's write side")
        withState { $0.history.add(revision) }
        return HistoryPin(self, revision)
    }

    /// Pins a published revision; nil pins the current one. Throws `.compacted`. Any thread: no sweep goes beyond the
    /// compact revision, which is compared under the same lock.
    package func pinIfReadable(_ revision: Int64?) throws(StoreError) -> HistoryPin {
        let pinned = try withState { (state) throws(StoreError) -> Int64 in
            let pinned = revision ?? state.current
            if pinned < state.compact { throw .compacted(compactRevision: state.compact) }
            state.history.add(pinned)
            return pinned
        }
        return HistoryPin(self, pinned)
    }
}
