import MartletPrimitives

/// The reason why a scan of entries ended.
enum ScanEnd {
    /// All entries of the span were visited.
    case finished
    /// The body returned false, or the scan reached its maximum number of entries. The value is the first entry that
    /// was not handled. Valid while the lock is held.
    case stopped(UnsafeMutablePointer<KeyEntry>)
}

extension KeyIndex {
    /// Passes the entries of `span`, including deleted keys, to `body` in ascending or descending order. Stops when
    /// `body` returns false, or after `entriesMax` entries.
    @inline(__always)
    func scan(
        _ span: KeySpan, descending: Bool, entriesMax: Int,
        _ body: (UnsafeMutablePointer<KeyEntry>) -> Bool
    ) -> ScanEnd {
        descending
            ? scanDown(span, entriesMax: entriesMax, body) : scanUp(span, entriesMax: entriesMax, body)
    }

    @inline(__always)
    private func scanUp(
        _ span: KeySpan, entriesMax: Int, _ body: (UnsafeMutablePointer<KeyEntry>) -> Bool
    ) -> ScanEnd {
        var left = entriesMax
        var node: IndexNodePointer? = leafFor(span.start)
        var index = node.unsafelyUnwrapped.lowerBound(span.start).index

        while let leaf = node {
            let end = endIndex(leaf, span.end)
            while index < end {
                let entry = leaf.entries + index
                if left == 0 || !body(entry) { return .stopped(entry) }
                left -= 1
                index += 1
            }

            if end < leaf.count { return .finished }
            node = leaf.pointee.next
            index = 0
        }
        return .finished
    }

    @inline(__always)
    private func scanDown(
        _ span: KeySpan, entriesMax: Int, _ body: (UnsafeMutablePointer<KeyEntry>) -> Bool
    ) -> ScanEnd {
        var left = entriesMax
        var node: IndexNodePointer? = span.end.map { leafFor($0) } ?? lastLeaf()
        while let leaf = node {
            let beginsWithinSpan = leaf.count > 0 && compareBytes(leaf.key(0), span.start) >= 0
            let start = beginsWithinSpan ? 0 : leaf.lowerBound(span.start).index
            var index = endIndex(leaf, span.end)
            while index > start {
                index -= 1
                let entry = leaf.entries + index
                if left == 0 || !body(entry) { return .stopped(entry) }
                left -= 1
            }

            if start > 0 { return .finished }
            node = leaf.pointee.previous
        }
        return .finished
    }

    /// The first position in the leaf whose key is at least `end`.
    @inline(__always)
    func endIndex(_ leaf: IndexNodePointer, _ end: UnsafeRawBufferPointer?) -> Int {
        guard let end, leaf.count > 0 else { return leaf.count }
        return compareBytes(leaf.key(leaf.count - 1), end) < 0 ? leaf.count : leaf.lowerBound(end).index
    }

    private func lastLeaf() -> IndexNodePointer {
        var node = root
        while !node.isLeaf { node = node.children[node.count - 1] }
        return node
    }
}
