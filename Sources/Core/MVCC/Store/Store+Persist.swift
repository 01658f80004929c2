import DequeModule
package import MartletPrimitives
import Synchronization

/// Persisting. The backend thread takes batches and reports when they are durable.
extension Store {
    /// Keeps the effects of entries after `index` out of all batches, because the member's log lacks these entries. A
    /// store has no limit before the first call. Later calls must not lower it. Any thread.
    package func limitPersistence(through index: LogIndex) {
        persistIndexMax.store(index.rawValue, ordering: .releasing)
    }

    var persistLimit: LogIndex { LogIndex(persistIndexMax.load(ordering: .acquiring)) }

    /// Returns the next batch to persist, or nil if there is none. The batch has the effects of whole entries, up to
    /// about `maxBytes` but of at least one entry, and removals. The caller commits it to the backend and then calls
    /// `persisted`, before it takes another batch. Backend thread.
    package func nextBatch(maxBytes: Int) -> PersistBatch? {
        backendOwner.check("the store's persisting side")
        invariant(!isBatchInFlight.load(ordering: .relaxed), "the previous batch is not persisted yet")

        var batch = PersistBatch()
        let mark = takeMarkAndMeta(&batch, maxBytes: maxBytes)
        takeSweepItems(&batch)

        if let mark {
            collectRevisions(through: mark.revision, &batch)
            batch.through = mark
            batch.endsEntry = true

            let applied = MetaKey.encode(mark.appliedIndex.rawValue, mark.appliedTerm.rawValue)
            batch.meta.append(MetaChange(key: MetaKey.applied, value: applied))
            batch.meta.append(number(MetaKey.revision, mark.revision))
            batch.meta.append(number(MetaKey.compact, mark.compactRevision))
            batch.meta.append(number(MetaKey.stateHash, Int64(mark.stateHash)))
        }

        if batch.isEmpty { return nil }
        isBatchInFlight.store(true, ordering: .relaxed)
        return batch
    }

    private func number(_ key: Bytes, _ value: Int64) -> MetaChange {
        MetaChange(key: key, value: MetaKey.encode(UInt64(bitPattern: value)))
    }

    /// Chooses the mark at which the batch ends, and moves the meta changes up to it into the batch. The first mark is
    /// taken even if it exceeds `maxBytes`. Returns nil if no mark within `persistLimit` waits.
    private func takeMarkAndMeta(_ batch: inout PersistBatch, maxBytes: Int) -> PersistMark? {
        withState { state in
            var chosen: PersistMark?
            while let mark = state.marks.first, mark.appliedIndex <= persistLimit {
                guard chosen == nil || mark.tailBytes - state.tailBytesPersisted <= maxBytes else { break }
                chosen = mark
                state.marks.removeFirst()
            }
            guard let chosen else { return nil }

            let count = chosen.metaChanges - state.metaChangesTaken
            batch.meta.append(contentsOf: state.pendingMeta.prefix(count))
            state.pendingMeta.removeFirst(count)
            state.metaChangesTaken = chosen.metaChanges
            return chosen
        }
    }

    /// Moves the next removals of the sweep into the batch. See `SortedRemovals`.
    private func takeSweepItems(_ batch: inout PersistBatch) {
        if removals.revisions.isEmpty {
            var revisions: [Revision] = []
            for item in withState({ exchange(&$0.sweepItems, with: []) }) {
                switch item {
                case .deletions(let some): revisions += some
                case .finished(let revision): removals.finished = revision
                }
            }
            revisions.sort()
            removals.revisions = revisions[...]
        }

        batch.deletions = Array(removals.revisions.prefix(options.batchDeletionsMax))
        removals.revisions.removeFirst(batch.deletions.count)
        withState { $0.pendingDeletions -= batch.deletions.count }

        // A sweep is recorded as complete only together with its last removals.
        guard removals.revisions.isEmpty else { return }
        if let finished = removals.finished { batch.meta.append(number(MetaKey.swept, finished)) }
        removals = SortedRemovals()
    }

    /// Adds the tail's revisions up to `through`, without copying records. Releases the lock between steps, because
    /// revisions that are not persisted stay in the tail.
    private func collectRevisions(through: Int64, _ batch: inout PersistBatch) {
        let perStep: Int64 = 512
        var next = withState { $0.persisted + 1 }
        if through >= next { batch.revisions.reserveCapacity(Int(through - next + 1)) }
        while next <= through {
            let end = min(next + perStep, through + 1)
            withState { state in
                for main in next..<end { batch.revisions.append(state.tail[main]) }
            }
            next = end
        }

        for entry in batch.revisions {
            for event in entry.encoded { batch.recordBytes += event.storedCount }
            guard let deletions = entry.deletions else { continue }
            for deletion in deletions {
                deletion.copyKeys()
                batch.recordBytes += deletion.storedBytes
            }
        }
    }

    /// Publishes that `batch` is durable, and trims the tail to its budget. Backend thread.
    package func persisted(_ batch: PersistBatch) {
        backendOwner.check("the store's persisting side")
        invariant(isBatchInFlight.load(ordering: .relaxed), "a batch is persisted that was never taken")
        isBatchInFlight.store(false, ordering: .relaxed)
        measureBackend()

        withState { state in
            state.sweptVersions -= batch.deletions.count
            if state.sweptVersions == 0 { state.sweptBytes = 0 }
        }
        guard batch.endsEntry else { return }

        let mark = batch.through
        let mustTrim = withState { state in
            invariant(mark.revision >= state.persisted, "the persisted revision would go back")
            state.persisted = mark.revision
            state.persistedIndex = mark.appliedIndex
            state.persistedCompact = mark.compactRevision
            state.tailBytesPersisted = mark.tailBytes
            state.deletedBytesPersisted = mark.deletedBytes
            noteTailSize(state)

            // While writes go on, the apply thread trims. It frees its own memory more cheaply than this thread can.
            return state.persisted == state.current || state.tail.bytes > options.tailBytesMax
        }
        if mustTrim { trimTailToBudget() }
    }

    private func trimTailToBudget() {
        let revisionsPerStep = 256
        var isOver = true
        while isOver {
            // These revisions are released after the lock, because freeing memory takes time.
            var dropped: [RevisionEvents] = []
            dropped.reserveCapacity(revisionsPerStep)
            withState { state in
                while dropped.count < revisionsPerStep, let entry = trimTail(&state) {
                    dropped.append(entry)
                }
            }
            isOver = dropped.count == revisionsPerStep
        }
    }
}
