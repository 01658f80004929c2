import DequeModule
import MartletPrimitives

/// The result of one sweep step.
package enum SweepProgress: Equatable, Sendable {
    /// There is nothing to remove.
    case idle
    /// There is more to remove: call again.
    case more
    /// There is something to remove, but not yet. The compaction is not persisted or not hashed, an open plan reads an
    /// older revision, or too many removals wait for the backend.
    case waiting
    /// All removals of the compaction to this revision are queued for the backend.
    case finished(Int64)
}

/// A pass over the index that removes the versions that no reader at `target` or later needs.
struct SweepPass {
    let target: Int64
    /// The first key that the pass has not visited.
    var cursor: [UInt8] = []
}

/// Compaction. Old revisions are refused to readers at once, and removed from memory and disk in small steps.
extension Store {
    /// Refuses reads below `revision` from now on. Throws `.compacted` if that is so already, and `.futureRevision`
    /// above the current revision. Called while an entry is applied. Apply thread.
    package func compact(to revision: Int64) throws(StoreError) {
        applyOwner.check("the store's write side")

        let compact = state.pointee.compact
        let current = state.pointee.current
        if revision <= compact { throw .compacted(compactRevision: compact) }
        if revision > current { throw .futureRevision(currentRevision: current) }

        withState { state in
            state.compact = revision
            state.askForCommit()
            if options.hashesCompactions {
                state.addUnhashed(UnhashedCompaction(revision: revision, previous: compact))
            }
        }
    }

    /// Removes some of the versions that compaction made unreachable. Visits about `maxKeys` keys that have such
    /// versions, skips all others, and queues the removals for the next batches. Holds the lock for one leaf of the
    /// index at a time. Apply thread, when idle or between entries.
    package func sweepStep(maxKeys: Int) -> SweepProgress {
        applyOwner.check("the store's write side")

        if applier.pointee.sweep == nil {
            // A pass removes nothing that a pinned reader needs, or that could be read again after a crash.
            let (target, swept, compact) = withState { state in
                (min(state.persistedCompact, state.persisted, state.oldestPin), state.swept, state.compact)
            }
            if target <= swept { return compact > swept ? .waiting : .idle }
            applier.pointee.sweep = SweepPass(target: target)
        }

        if withState({ $0.pendingDeletions }) > options.pendingDeletionsMax { return .waiting }
        return sweep(maxKeys: maxKeys)
    }

    private func sweep(maxKeys: Int) -> SweepProgress {
        guard var pass = applier.pointee.sweep.take() else { return .idle }

        var removed: [Revision] = []
        var keysLeft = maxKeys
        var isAtEnd = false
        while keysLeft > 0, !isAtEnd {
            isAtEnd = !sweepLeaf(&pass, &removed, &keysLeft)
        }

        if !removed.isEmpty {
            withState { state in
                state.sweepItems.append(.deletions(removed))
                state.pendingDeletions += removed.count
            }
        }

        if !isAtEnd {
            applier.pointee.sweep = pass
            return .more
        }

        withState { state in
            state.swept = pass.target
            state.sweepItems.append(.finished(pass.target))
        }
        return .finished(pass.target)
    }

    /// Sweeps the next leaf that has superseded versions. Returns false if there is none.
    private func sweepLeaf(_ pass: inout SweepPass, _ removed: inout [Revision], _ keysLeft: inout Int) -> Bool {
        let applier = self.applier
        let found = pass.cursor.withUnsafeBytes {
            state.pointee.index.locateSuperseded(from: $0, &applier.pointee.path)
        }
        guard found else { return false }

        // Trimming can free the leaf's keys, so the cursor moves first.
        let leaf = applier.pointee.path.leaf
        keysLeft -= leaf.count
        pass.cursor.removeAll(keepingCapacity: true)
        pass.cursor.append(contentsOf: leaf.key(leaf.count - 1))
        // A zero byte turns the leaf's last key into the smallest key after it.
        pass.cursor.append(0)

        withState { state in
            let countBefore = removed.count
            let bytesBefore = state.liveBytes
            state.index.trimLeaf(applier.pointee.path, to: pass.target, &removed)
            state.sweptVersions += removed.count - countBefore
            state.sweptBytes += bytesBefore - state.liveBytes
        }
        return true
    }
}
