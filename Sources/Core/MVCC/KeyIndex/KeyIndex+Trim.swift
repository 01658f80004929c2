import MartletPrimitives

extension KeyIndex {
    /// Finds the first leaf at or after `key` that has superseded versions, and stores the path to it. Returns false if
    /// there is none. Skips subtrees without superseded versions.
    func locateSuperseded(from key: UnsafeRawBufferPointer, _ path: inout IndexPath) -> Bool {
        _ = locate(key, &path)
        if path.leaf.sum().superseded > 0, path.leafIndex < path.leaf.count { return true }

        // Climb until a subtree to the right of the path has superseded versions.
        var level = path.depth - 2
        while level >= 0 {
            let (node, index) = path[level]
            var candidate = index + 1
            while candidate < node.count, node.totals[candidate].superseded == 0 { candidate += 1 }
            if candidate < node.count {
                path[level] = (node, candidate)
                path.depth = level + 1
                descendToSuperseded(node.children[candidate], &path)
                return true
            }
            level -= 1
        }
        return false
    }

    private func descendToSuperseded(_ start: IndexNodePointer, _ path: inout IndexPath) {
        var node = start
        while !node.isLeaf {
            var index = 0
            while node.totals[index].superseded == 0 { index += 1 }
            path.push(node, index)
            node = node.children[index]
        }
        path.push(node, 0)
    }

    /// Removes obsolete versions from the leaf at the end of `path`, from the path's position on: those that no reader
    /// at `revision` or later can see. A tombstone written at `revision` itself stays, because a watcher that starts
    /// there must receive it (etcd #19179). Appends the removed revisions to `removed`. The lock must be held. The path
    /// is invalid afterwards.
    mutating func trimLeaf(_ path: borrowing IndexPath, to revision: Int64, _ removed: inout [Revision]) {
        let leaf = path.leaf
        var index = path.leafIndex
        while index < leaf.count {
            let entry = leaf.entries + index
            if entry.pointee.supersededCount == 0 {
                index += 1
                continue
            }

            if trim(entry, to: revision, path, &removed) {
                removeEntry(at: index, path)
            } else {
                index += 1
            }
        }

        rebalance(path)
    }

    /// Removes the obsolete versions of one entry. Returns true if none remains, so that the entry itself must be
    /// removed.
    private mutating func trim(
        _ entry: UnsafeMutablePointer<KeyEntry>, to revision: Int64, _ path: borrowing IndexPath,
        _ removed: inout [Revision]
    ) -> Bool {
        let history = entry.pointee.historyCount
        let latest = entry.pointee.latest

        // The newest version at `revision` stays, unless it is a tombstone of an earlier revision. All versions before
        // it are obsolete.
        var dropped = history
        var dropsLatest = false
        if latest.main <= revision {
            dropsLatest = latest.isTombstone && latest.main < revision
        } else {
            let visible = entry.pointee.historyCount(at: ReadPoint(revision))
            if visible == 0 { return false }
            let newestVisible = entry.pointee.older(visible - 1)
            let isObsolete = newestVisible.isTombstone && newestVisible.main < revision
            dropped = isObsolete ? visible : visible - 1
        }

        if dropped > 0 {
            for index in 0..<dropped { forget(entry.pointee.older(index), &removed) }
            var change = IndexTotals()
            change.superseded = -dropped
            entry.pointee.dropOldest(dropped, &pool)
            add(change, along: path)
        }

        if dropsLatest { forget(latest, &removed) }
        return dropsLatest
    }

    private mutating func forget(_ version: KeyVersion, _ removed: inout [Revision]) {
        removed.append(Revision(main: version.main, sub: version.sub))
        versionCount -= 1
        recordBytes -= Int(version.recordBytes)
    }
}
