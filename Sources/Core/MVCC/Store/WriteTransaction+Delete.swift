import MartletPrimitives

package struct DeleteResult {
    /// The number of deleted keys.
    package var deleted = 0
    /// The deleted keys that were attached to a lease. For a large deletion with any leased key, all deleted keys.
    package var leased = DeletedKeys()
}

/// Deletions. One request can delete every key while all other writes wait. So a large deletion only marks the entries,
/// a leaf at a time, and extends the state hash. It allocates 8 bytes for a key.
extension WriteTransaction {
    /// Deletes the existing keys of a range. `end` is as in `RangeQuery`.
    package mutating func deleteRange(
        key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer
    ) throws(StoreError) -> DeleteResult {
        if end.count == 0 {
            var tombstones = makeTombstones(expecting: 1)
            addTombstone(store.state.pointee.index.locate(key, &store.applier.pointee.path), &tombstones)
            return try stage(tombstones)
        }

        // Counting first tells whether the deletion is large, and where it stops.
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

    /// Deletes those of `keys` that exist.
    package mutating func delete(_ keys: DeletedKeys) throws(StoreError) {
        var tombstones = makeTombstones(expecting: keys.count)
        let state = store.state
        let applier = store.applier

        // The path of an earlier operation may be invalid, so `locateNearby` must not use it.
        applier.pointee.path.depth = 0
        for index in keys.indices {
            keys.prefetch(after: index)
            keys.withKey(index) { key in
                addTombstone(state.pointee.index.locateNearby(key, &applier.pointee.path), &tombstones)
            }
        }

        _ = try stage(tombstones)
    }

    private func makeTombstones(expecting count: Int) -> Tombstones {
        var tombstones = Tombstones(
            first: Revision(main: revision, sub: UInt32(store.applier.pointee.staged.count)),
            isLarge: count >= store.options.largeDeletionKeysMin)
        tombstones.keys.reserveCapacity(count)
        return tombstones
    }

    /// Deletes the key that was just located, if it exists.
    private func addTombstone(_ entry: UnsafeMutablePointer<KeyEntry>?, _ tombstones: inout Tombstones) {
        if entry?.pointee.isDeleted == false { addTombstones(1, &tombstones) }
    }

    /// Deletes up to `count` keys of the leaf at the end of the applier's path.
    private func addTombstones(_ count: Int, _ tombstones: inout Tombstones) {
        let applier = store.applier
        store.withState { $0.index.addTombstones(count, along: applier.pointee.path, &tombstones) }
    }

    /// Adds the events of tombstones to the transaction.
    private mutating func stage(_ tombstones: Tombstones) throws(StoreError) -> DeleteResult {
        let keys = tombstones.keys
        if keys.isEmpty { return DeleteResult() }

        if tombstones.isLarge {
            let deletion = LargeDeletion(tombstones)
            store.applier.pointee.stage(deletion, main: revision)
            return DeleteResult(
                deleted: keys.count, leased: tombstones.hasLease ? DeletedKeys(deletion) : DeletedKeys())
        }

        var leased: [UnsafeRawBufferPointer] = []
        for start in stride(from: 0, to: keys.count, by: Event.groupMax) {
            let first = Revision(main: revision, sub: tombstones.first.sub + UInt32(start))
            let events = Event.deletes(keys[start...].prefix(Event.groupMax), from: first)
            for (index, var event) in zip(start..., events) {
                event.previous = previousForWatchers(tombstones.previous[index])
                if tombstones.previous[index].hasLease { leased.append(keys[index].bytes) }
                store.applier.pointee.stage(event)
            }
        }
        return DeleteResult(deleted: keys.count, leased: DeletedKeys(copying: leased))
    }
}
