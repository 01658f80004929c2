import MartletPrimitives

extension KeyIndex {
    /// Checks the order, links, prefixes, heads and totals of the whole tree. Traps if one is wrong. O(n).
    func checkInvariants() {
        var walk = IndexWalk()
        let sums = walk.check(root, from: nil, to: nil, isRoot: true)

        invariant(walk.previousLeaf?.pointee.next == nil, "the last leaf has a next one")
        invariant(sums.liveKeys == totals.liveKeys, "the index miscounts its live keys")
        invariant(sums.liveRowBytes == totals.liveRowBytes, "the index miscounts its live bytes")
        invariant(sums.superseded == totals.superseded, "the index miscounts its superseded versions")
        invariant(sums.newest <= totals.newest, "the newest revision of the index is too low")
        invariant(walk.entries == entryCount, "the index miscounts its entries")
        invariant(walk.versions == versionCount, "the index miscounts its versions")
        invariant(walk.recordBytes == recordBytes, "the index miscounts its record bytes")
    }
}

/// Checks the nodes in key order, and counts what they contain.
private struct IndexWalk {
    var previousLeaf: IndexNodePointer?
    var entries = 0
    var versions = 0
    var recordBytes = 0

    mutating func check(
        _ node: IndexNodePointer, from: UnsafeRawBufferPointer?, to: UnsafeRawBufferPointer?, isRoot: Bool
    ) -> IndexTotals {
        invariant(node.count <= IndexNode.capacity && (isRoot || node.count > 0), "a node is empty or too full")
        checkKeys(node, from: from, to: to)
        if node.isLeaf { return checkLeaf(node) }

        invariant(!isRoot || node.count > 1, "the root has only one child")
        invariant(node.separators[0].base == nil, "the first child of a node has a separator")

        var sums = IndexTotals()
        for index in 0..<node.count {
            let child = node.children[index]
            invariant(child.pointee.level == node.pointee.level - 1, "a child is not one level below its parent")
            let lower = index == 0 ? from : node.key(index)
            let upper = index + 1 == node.count ? to : node.key(index + 1)
            let found = check(child, from: lower, to: upper, isRoot: false)

            let noted = node.totals[index]
            invariant(found.newest <= noted.newest, "a child is newer than its parent's totals say")
            invariant(
                found.liveKeys == noted.liveKeys && found.liveRowBytes == noted.liveRowBytes
                    && found.superseded == noted.superseded, "a parent has wrong totals for a child")
            sums += noted
        }
        return sums
    }

    private func checkKeys(_ node: IndexNodePointer, from: UnsafeRawBufferPointer?, to: UnsafeRawBufferPointer?) {
        let prefix = Int(node.pointee.prefixCount)
        let known = UnsafeRawBufferPointer(start: node.prefix, count: prefix)
        guard node.firstKey < node.count else { return }

        for index in node.firstKey..<node.count {
            let key = node.key(index)
            if index > node.firstKey { invariant(compareBytes(node.key(index - 1), key) < 0, "keys out of order") }
            if let from { invariant(compareBytes(from, key) <= 0, "a key below its node's range") }
            if let to { invariant(compareBytes(key, to) < 0, "a key above its node's range") }

            invariant(key.count >= prefix, "a key shorter than its node's prefix")
            invariant(
                commonPrefix(key, known, atMost: prefix) == prefix, "a key without its node's prefix")
            invariant(node.heads[index] == keyHead(key, from: prefix), "a head does not match its key")
        }
    }

    private mutating func checkLeaf(_ leaf: IndexNodePointer) -> IndexTotals {
        invariant(leaf.pointee.previous == previousLeaf, "the link to the previous leaf is wrong")
        if let previousLeaf { invariant(previousLeaf.pointee.next == leaf, "the link to the next leaf is wrong") }
        previousLeaf = leaf

        for index in 0..<leaf.count {
            let entry = leaf.entries[index]
            entries += 1
            versions += 1 + entry.historyCount
            recordBytes += Int(entry.latest.recordBytes)

            var before = Revision(main: 0, sub: 0)
            for version in (0..<entry.historyCount).map(entry.older) {
                let revision = Revision(main: version.main, sub: version.sub)
                invariant(before < revision, "versions out of order")
                before = revision
                recordBytes += Int(version.recordBytes)
            }
            invariant(
                before < Revision(main: entry.latest.main, sub: entry.latest.sub), "a latest version out of order")
        }
        return leaf.sum()
    }
}
