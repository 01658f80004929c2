import CMartletPlatform
import MartletPrimitives

/// The tombstones that one operation has added to the index. They have consecutive revisions.
struct Tombstones {
    let first: Revision
    /// See `LargeDeletion`.
    let isLarge: Bool
    var keys: [KeyReference] = []
    /// The deleted version of each key; empty for a large deletion.
    var previous: [KeyVersion] = []
    /// The size of the stored records.
    var storedBytes = 0
    /// True if one of the keys was attached to a lease.
    var hasLease = false
}

extension KeyIndex {
    /// Deletes up to `countMax` existing keys of one leaf, starting at the end of `path`. The totals along the path are
    /// updated once for all of them. The lock must be held.
    mutating func addTombstones(_ countMax: Int, along path: borrowing IndexPath, _ tombstones: inout Tombstones) {
        let leaf = path.leaf

        // A deletion of many keys probably continues in the next leaf, so that leaf is prefetched meanwhile.
        let next = countMax > 1 ? leaf.pointee.next ?? leaf : leaf
        martlet_prefetch(next)
        if countMax > 1 {
            for index in path.leafIndex..<leaf.count { leaf.entries[index].prefetchAnnex() }
        }

        let main = tombstones.first.main
        let firstSub = tombstones.first.sub + UInt32(tombstones.keys.count)
        var count = 0
        var storedBytes = 0
        var rowBytes = 0

        // One append for the whole leaf keeps calls out of the loop.
        withUnsafeTemporaryAllocation(of: KeyReference.self, capacity: IndexNode.capacity) { keys in
            for index in path.leafIndex..<leaf.count where !leaf.entries[index].isDeleted {
                martlet_prefetch(next.entries + index)
                let entry = leaf.entries + index
                keys[count] = entry.pointee.key
                if !tombstones.isLarge { tombstones.previous.append(entry.pointee.latest) }
                if entry.pointee.hasLease { tombstones.hasLease = true }

                let version = KeyVersion.tombstone(
                    main: main, sub: firstSub + UInt32(count), recordBytes: entry.pointee.tombstoneBytes)
                rowBytes += entry.pointee.rowBytes
                storedBytes += Int(version.recordBytes)
                if !entry.pointee.fold(under: version) {
                    entry.pointee.push(version, &pool)
                }

                count += 1
                if count == countMax { break }
            }
            tombstones.keys.append(contentsOf: UnsafeBufferPointer(rebasing: keys[..<count]))
        }
        guard count > 0 else { return }

        tombstones.storedBytes += storedBytes
        recordBytes += storedBytes
        versionCount += count

        // A compaction may now remove both the put and the tombstone of each key.
        add(IndexTotals(liveKeys: -count, liveRowBytes: -rowBytes, superseded: 2 * count, newest: main), along: path)
    }
}
