import CPlatform
import Primitives
import Wire

/// The tombstones that one operation has added to the index. They have consecutive revisions.
struct Tombstones {
    let first: Revision
    /// See `LargeDeletion`.
    let isLarge: Bool
    let notesPrevious: Bool
    var keys: [KeyReference] = []
    /// The deleted version of each key, with `notesPrevious`. A large deletion turns them into `previousRecords`.
    var previous: [KeyVersion] = []
    /// Nil for a record that is not in memory.
    var previousRecords: [Bytes?] = []
    /// True if one of the keys was attached to a lease.
    var hasLease = false
}

extension KeyIndex {
    /// Deletes the next `countMax` existing keys from the end of `path` on, as far as they are in that leaf. The totals
    /// along the path are updated once for all of them. The lock must be held.
    mutating func addTombstones(_ countMax: Int, along path: borrowing IndexPath, _ tombstones: inout Tombstones) {
        let leaf = path.leaf
        let next = countMax > 1 ? leaf.pointee.next ?? leaf : leaf
        martlet_prefetch(next)
        if countMax > 1 { for index in path.leafIndex..<leaf.count { leaf.entries[index].prefetchAnnex() } }
        var change = IndexTotals()
        var count = 0
        for index in path.leafIndex..<leaf.count where !leaf.entries[index].isDeleted {
            martlet_prefetch(next.entries + index)
            let entry = leaf.entries + index
            let version = KeyVersion.tombstone(
                main: tombstones.first.main, sub: tombstones.first.sub + UInt32(tombstones.keys.count),
                recordBytes: ProtoSize.bytes(1, count: entry.pointee.keyCount))
            tombstones.keys.append(entry.pointee.key)
            if tombstones.notesPrevious { tombstones.previous.append(entry.pointee.latest) }
            if entry.pointee.hasLease { tombstones.hasLease = true }
            change.add(entry.pointee, sign: -1)
            entry.pointee.push(version, &pool)
            change.add(entry.pointee, sign: 1)
            recordBytes += Int(version.recordBytes)
            count += 1
            if count == countMax { break }
        }
        versionCount += count
        add(change, along: path)
    }
}
