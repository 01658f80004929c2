import MartletPrimitives

/// Builds an index from sorted versions, without searching. That is ten times as fast as inserting them.
extension KeyIndex {
    /// The number of entries or children in a loaded node. The rest is room for the first insertions.
    private static var loadedFill: Int { IndexNode.capacity - 6 }

    /// Adds a version to an index that is being loaded, and returns the key's entry. The keys must ascend, and so must
    /// the versions of each key. Until `finishLoading`, the index is a chain of leaves, and `root` is the last one.
    @inline(__always)
    mutating func load(_ version: KeyVersion, _ key: UnsafeRawBufferPointer) -> UnsafeMutablePointer<KeyEntry> {
        versionCount += 1
        recordBytes += Int(version.recordBytes)

        let order = root.count == 0 ? -1 : compareBytes(root.key(root.count - 1), key)
        invariant(order <= 0, "keys are loaded out of order")
        if order == 0 {
            root.entries[root.count - 1].push(version, &pool)
        } else {
            if root.count == Self.loadedFill { appendLeaf() }
            (root.entries + root.count).initialize(to: KeyEntry(copying: key, version, &pool))
            root.count += 1
            entryCount += 1
        }

        return root.entries + root.count - 1
    }

    private mutating func appendLeaf() {
        root.refreshPrefix()
        let leaf = pool.makeNode(level: 0)
        leaf.pointee.previous = root
        root.pointee.next = leaf
        root = leaf
    }

    /// Builds the inner nodes above the loaded leaves.
    mutating func finishLoading() {
        root.refreshPrefix()

        var level: [(node: IndexNodePointer, separator: IndexSeparator, totals: IndexTotals)] = []
        for leaf in sequence(first: root, next: { $0.pointee.previous }) {
            let separator = leaf.pointee.previous.map { IndexSeparator(between: $0, leaf) }
            level.append((leaf, separator ?? IndexSeparator(), leaf.sum()))
        }
        level.reverse()

        // Each round builds one level. The separator of a first child moves up, and becomes that of its parent.
        while level.count > 1 {
            level = stride(from: 0, to: level.count, by: Self.loadedFill).map { start in
                let parent = pool.makeNode(level: level[start].node.pointee.level + 1)
                for (index, child) in level[start...].prefix(Self.loadedFill).enumerated() {
                    parent.children[index] = child.node
                    parent.totals[index] = child.totals
                    parent.separators[index] = index == 0 ? IndexSeparator() : child.separator
                    parent.count += 1
                }
                parent.refreshPrefix()
                return (parent, level[start].separator, parent.sum())
            }
        }

        root = level[0].node
        totals = level[0].totals
    }
}
