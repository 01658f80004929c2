import MartletPrimitives

/// Insertion, splitting, removal and merging. Only the apply thread calls these, with the store's lock held.
extension KeyIndex {
    /// Inserts a new key at the position where `path` ends.
    mutating func insert(_ key: UnsafeRawBufferPointer, _ version: KeyVersion, _ path: inout IndexPath) {
        // Making room invalidates the path. It takes several rounds if the leaf's ancestors are full too.
        while path.leaf.count == IndexNode.capacity {
            if !shareWithNeighbour(path) { splitOne(path) }
            let entry = locate(key, &path)
            invariant(entry == nil, "a new key exists before its insertion")
        }

        let leaf = path.leaf
        let index = path.leafIndex
        leaf.admit(key)
        leaf.shiftEntries(from: index, by: 1)
        (leaf.entries + index).initialize(to: KeyEntry(copying: key, version, &pool))
        leaf.heads[index] = keyHead(key, from: Int(leaf.pointee.prefixCount))
        entryCount += 1

        var change = IndexTotals()
        change.add(leaf.entries[index], sign: 1)
        add(change, along: path)
    }

    /// Moves entries from the full leaf at the end of `path` to its emptier neighbour, and returns whether the
    /// neighbour had room. With splits alone, leaves would be 50 to 70 % full. The path is invalid after a move.
    private func shareWithNeighbour(_ path: borrowing IndexPath) -> Bool {
        guard path.depth > 1 else { return false }
        let (parent, index) = path[path.depth - 2]
        func room(_ child: Int) -> Int {
            child >= 0 && child < parent.count ? IndexNode.capacity - parent.children[child].count : 0
        }

        let other = room(index - 1) >= room(index + 1) ? index - 1 : index + 1
        let count = room(other) / 2
        guard count >= 2 else { return false }

        let leaf = path.leaf
        let neighbour = parent.children[other]
        let movesLeft = other < index
        let moved = movesLeft ? 0..<count : (leaf.count - count)..<leaf.count
        for position in moved {
            leaf.entries[position].key.prefetch()
            leaf.entries[position].prefetchAnnex()
        }

        for position in moved {
            parent.totals[index].add(leaf.entries[position], sign: -1)
            parent.totals[other].add(leaf.entries[position], sign: 1)
        }
        move(moved, of: leaf, to: movesLeft ? neighbour.count : 0, of: neighbour)

        // The border between the two leaves has moved, so they need a new separator.
        let right = max(index, other)
        let separator = IndexSeparator(between: parent.children[right - 1], parent.children[right])
        parent.admit(separator.bytes)
        parent.separators[right].free()
        parent.separators[right] = separator
        parent.heads[right] = keyHead(separator.bytes, from: Int(parent.pointee.prefixCount))
        return true
    }

    private func move(_ range: Range<Int>, of source: IndexNodePointer, to start: Int, of target: IndexNodePointer) {
        target.admit(source.key(range.lowerBound))
        target.admit(source.key(range.upperBound - 1))

        target.shiftEntries(from: start, by: range.count)
        (target.entries + start).update(from: source.entries + range.lowerBound, count: range.count)
        for index in start..<start + range.count {
            target.heads[index] = keyHead(target.key(index), from: Int(target.pointee.prefixCount))
        }

        source.shiftEntries(from: range.upperBound, by: -range.count)
        source.refreshPrefix(hasHeads: true)
    }

    /// Splits the lowest node on the path whose parent has room, or else the root. The path is invalid afterwards.
    private mutating func splitOne(_ path: borrowing IndexPath) {
        var level = path.depth - 1
        while level > 0, path[level - 1].node.count == IndexNode.capacity { level -= 1 }

        if level == 0 {
            let top = pool.makeNode(level: root.pointee.level + 1)
            top.count = 1
            top.separators.initialize(to: IndexSeparator())
            top.children.initialize(to: root)
            top.totals.initialize(to: totals)
            split(childAt: 0, of: top, insertionIndex: path[0].index)
            root = top
        } else {
            split(childAt: path[level - 1].index, of: path[level - 1].node, insertionIndex: path[level].index)
        }
    }

    private mutating func split(childAt index: Int, of parent: IndexNodePointer, insertionIndex: Int) {
        let left = parent.children[index]
        let right: IndexNodePointer
        let separator: IndexSeparator
        if left.isLeaf {
            // If keys arrive in ascending order, leave the left leaf full instead of half empty.
            let isAppend = insertionIndex == left.count && left.pointee.next == nil
            right = moveEntries(of: left, from: isAppend ? left.count - 1 : left.count / 2)
            separator = IndexSeparator(between: left, right)
        } else {
            (right, separator) = moveChildren(of: left, from: left.count / 2)
        }

        left.refreshPrefix(hasHeads: true)
        right.refreshPrefix()
        insertChild(right, separator, right.sum(), at: index + 1, of: parent)
        parent.totals[index] = left.sum()
    }

    /// Moves the entries from `middle` on to a new leaf, which it links after `left` and returns.
    private mutating func moveEntries(of left: IndexNodePointer, from middle: Int) -> IndexNodePointer {
        let right = pool.makeNode(level: 0)
        right.count = left.count - middle
        right.entries.update(from: left.entries + middle, count: right.count)
        left.count = middle

        right.pointee.next = left.pointee.next
        right.pointee.previous = left
        left.pointee.next?.pointee.previous = right
        left.pointee.next = right
        return right
    }

    /// Moves the children from `middle` on to a new node. Returns that node and its separator for the parent.
    private mutating func moveChildren(
        of left: IndexNodePointer, from middle: Int
    ) -> (IndexNodePointer, IndexSeparator) {
        let right = pool.makeNode(level: left.pointee.level)
        right.count = left.count - middle
        right.children.update(from: left.children + middle, count: right.count)
        right.totals.update(from: left.totals + middle, count: right.count)
        right.separators.update(from: left.separators + middle, count: right.count)
        left.count = middle

        let separator = right.separators[0]
        right.separators[0] = IndexSeparator()
        return (right, separator)
    }

    private func insertChild(
        _ child: IndexNodePointer, _ separator: IndexSeparator, _ sums: IndexTotals, at index: Int,
        of parent: IndexNodePointer
    ) {
        parent.admit(separator.bytes)

        let moved = parent.count - index
        (parent.children + index + 1).update(from: parent.children + index, count: moved)
        (parent.totals + index + 1).update(from: parent.totals + index, count: moved)
        (parent.separators + index + 1).update(from: parent.separators + index, count: moved)
        (parent.heads + index + 1).update(from: parent.heads + index, count: moved)

        parent.children[index] = child
        parent.totals[index] = sums
        parent.separators[index] = separator
        parent.heads[index] = keyHead(separator.bytes, from: Int(parent.pointee.prefixCount))
        parent.count += 1
    }

    // MARK: Removal

    /// Nodes with fewer entries or children than this are merged with a neighbour if both fit into one node.
    private static let fillMin = IndexNode.capacity / 4
    /// The maximum size of a merged node. It leaves room, so that the next insertion does not split the node again.
    private static let mergedMax = IndexNode.capacity * 3 / 4

    /// Removes entry `index` of the leaf at the end of `path`. Call `rebalance` with the same path afterwards.
    mutating func removeEntry(at index: Int, _ path: borrowing IndexPath) {
        let leaf = path.leaf
        var change = IndexTotals()
        change.add(leaf.entries[index], sign: -1)
        change.newest = 0
        add(change, along: path)

        leaf.entries[index].free { pool.deallocate($0, $1) }
        leaf.shiftEntries(from: index + 1, by: -1)
        entryCount -= 1
    }

    /// Merges or removes nodes on the path that `removeEntry` left too small. The path is invalid afterwards.
    mutating func rebalance(_ path: borrowing IndexPath) {
        var level = path.depth - 1
        while level > 0 {
            let (parent, index) = path[level - 1]
            let node = path[level].node
            if node.count >= Self.fillMin { break }

            if node.count == 0 {
                unlinkIfLeaf(node)
                pool.giveBack(node)
                removeChild(at: index, of: parent)
            } else if index + 1 < parent.count, fits(node, parent.children[index + 1]) {
                merge(childAt: index + 1, intoPreviousOf: parent)
            } else if index > 0, fits(parent.children[index - 1], node) {
                merge(childAt: index, intoPreviousOf: parent)
            } else {
                break
            }
            level -= 1
        }

        // A root with one child is replaced by the child, and a root without children by an empty leaf.
        while !root.isLeaf, root.count == 1 {
            let child = root.children[0]
            root.separators[0].free()
            pool.giveBack(root)
            root = child
        }
        if !root.isLeaf, root.count == 0 {
            pool.giveBack(root)
            root = pool.makeNode(level: 0)
        }
    }

    private func fits(_ a: IndexNodePointer, _ b: IndexNodePointer) -> Bool { a.count + b.count <= Self.mergedMax }

    private mutating func merge(childAt index: Int, intoPreviousOf parent: IndexNodePointer) {
        let left = parent.children[index - 1]
        let right = parent.children[index]
        let start = left.count

        if left.isLeaf {
            (left.entries + start).update(from: right.entries, count: right.count)
            unlinkIfLeaf(right)
        } else {
            (left.children + start).update(from: right.children, count: right.count)
            (left.totals + start).update(from: right.totals, count: right.count)
            (left.separators + start).update(from: right.separators, count: right.count)
            left.separators[start] = IndexSeparator(copying: parent.separators[index].bytes)
        }
        left.count += right.count
        left.refreshPrefix()

        pool.giveBack(right)
        parent.totals[index - 1] += parent.totals[index]
        removeChild(at: index, of: parent)
    }

    private func unlinkIfLeaf(_ node: IndexNodePointer) {
        guard node.isLeaf else { return }
        node.pointee.previous?.pointee.next = node.pointee.next
        node.pointee.next?.pointee.previous = node.pointee.previous
    }

    /// Removes a child from its parent. The caller has freed or emptied the child.
    private func removeChild(at index: Int, of parent: IndexNodePointer) {
        // The first child has no separator. If it is removed, its right neighbour becomes the first child and loses its
        // separator.
        let gone = max(index, 1)
        if gone < parent.count { parent.separators[gone].free() }
        let movedSeparators = max(parent.count - gone - 1, 0)
        (parent.separators + gone).update(from: parent.separators + gone + 1, count: movedSeparators)
        (parent.heads + gone).update(from: parent.heads + gone + 1, count: movedSeparators)

        let moved = parent.count - index - 1
        (parent.children + index).update(from: parent.children + index + 1, count: moved)
        (parent.totals + index).update(from: parent.totals + index + 1, count: moved)
        parent.count -= 1
    }
}
