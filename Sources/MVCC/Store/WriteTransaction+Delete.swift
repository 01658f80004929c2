package import Primitives

package struct DeleteResult {
    /// The number of deleted keys.
    package var deleted = 0
    /// The deleted keys that were attached to a lease. If a large deletion has such a key, all its keys are here.
    package var leased = DeletedKeys()
}

/// Deletions. One request can delete every key while all other writes wait. So a large deletion only marks the entries,
/// a leaf at a time, and extends the state hash. It allocates 8 bytes for a key, or 16 with previous records.
extension WriteTransaction {
    /// Deletes the existing keys of a range. `end` is as in `RangeQuery`.
    package mutating func deleteRange(
        key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer
    ) throws(StoreError) -> DeleteResult {
        if end.count == 0 {
            var tombstones = makeTombstones(expecting: 1)
            addTombstone(key, &tombstones)
            return try stage(tombstones)
        }
        guard let span = RangeQuery(key: key, end: end).span else { return DeleteResult() }
        var tally = RangeTally()
        store.state.pointee.index.count(span, at: ReadPoint(.max), &tally)
        var tombstones = makeTombstones(expecting: tally.keys)
        let applier = store.applier
        _ = store.state.pointee.index.locate(key, &applier.pointee.path)
        while tombstones.keys.count < tally.keys {
            addTombstones(tally.keys - tombstones.keys.count, &tombstones)
            applier.pointee.path.moveToNextLeaf()
        }
        return try stage(tombstones)
    }

    /// Deletes those of `keys` that exist. The keys must ascend.
    package mutating func delete(_ keys: [Bytes]) throws(StoreError) {
        var tombstones = makeTombstones(expecting: keys.count)
        for key in keys { key.withUnsafeBytes { addTombstone($0, &tombstones) } }
        _ = try stage(tombstones)
    }

    private func makeTombstones(expecting count: Int) -> Tombstones {
        let isLarge = count >= store.options.largeDeletionKeysMin
        var tombstones = Tombstones(
            first: Revision(main: revision, sub: UInt32(store.applier.pointee.staged.count)),
            isLarge: isLarge, notesPrevious: !isLarge || store.keepPrevious)
        if isLarge, tombstones.notesPrevious { tombstones.previousRecords.reserveCapacity(count) }
        tombstones.keys.reserveCapacity(count)
        return tombstones
    }

    private func addTombstone(_ key: UnsafeRawBufferPointer, _ tombstones: inout Tombstones) {
        let applier = store.applier
        guard store.state.pointee.index.locate(key, &applier.pointee.path)?.pointee.isDeleted == false else { return }
        addTombstones(1, &tombstones)
    }

    /// Deletes up to `count` keys of the leaf at the end of the applier's path.
    private func addTombstones(_ count: Int, _ tombstones: inout Tombstones) {
        let (applier, revision) = (store.applier, revision)
        store.withState { state in
            state.index.addTombstones(count, along: applier.pointee.path, &tombstones)
            guard tombstones.isLarge else { return }
            // A compaction could remove these records before a watcher has looked them up.
            for old in tombstones.previous {
                tombstones.previousRecords.append(
                    old.main == revision
                        ? applier.pointee.staged.record(sub: old.sub) : state.tail.record(main: old.main, sub: old.sub))
            }
            tombstones.previous.removeAll(keepingCapacity: true)
        }
    }

    /// Adds the events of tombstones to the transaction.
    private mutating func stage(_ tombstones: Tombstones) throws(StoreError) -> DeleteResult {
        let keys = tombstones.keys
        if keys.isEmpty { return DeleteResult() }
        if tombstones.isLarge {
            let deletion = LargeDeletion(
                keys, previous: tombstones.previousRecords, firstSub: Int(tombstones.first.sub))
            store.applier.pointee.stage(deletion, main: revision)
            return DeleteResult(
                deleted: keys.count, leased: tombstones.hasLease ? DeletedKeys(deletion) : DeletedKeys())
        }
        var leased: [Bytes] = []
        for start in stride(from: 0, to: keys.count, by: Event.groupMax) {
            let first = Revision(main: revision, sub: tombstones.first.sub + UInt32(start))
            for (index, var event) in zip(start..., Event.deletes(keys[start...].prefix(Event.groupMax), from: first)) {
                event.previous = try previousForWatchers(tombstones.previous[index])
                if tombstones.previous[index].hasLease { leased.append(Bytes(copying: keys[index].bytes)) }
                store.applier.pointee.stage(event)
            }
        }
        return DeleteResult(deleted: keys.count, leased: DeletedKeys(leased))
    }
}
