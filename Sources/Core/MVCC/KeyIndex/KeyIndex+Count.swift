import MartletPrimitives

/// A half-open range of keys, over borrowed bytes.
struct KeySpan {
    var start: UnsafeRawBufferPointer
    /// The upper bound, which does not belong to the range; nil for none.
    var end: UnsafeRawBufferPointer?
}

/// The result of counting a range so far, and the position at which to continue.
struct RangeTally {
    /// Keys that exist at the read point.
    var keys = 0
    /// The total size of the first `rowsMax` rows.
    var rowBytes = 0
    /// The number of rows that may still be added to `rowBytes`; `Int.max` without a limit.
    var rowsLeft: Int
    /// The number of leaves that may still be counted entry by entry in this step.
    var leavesLeft: Int
    /// The first entry that was not counted, if the step ended early. Valid while the lock is held.
    var resume: UnsafeMutablePointer<KeyEntry>?

    init(rowsMax: Int = .max, leavesMax: Int = .max) {
        rowsLeft = rowsMax
        leavesLeft = leavesMax
    }
}

extension KeyIndex {
    /// Counts the keys of `span` that exist at `point`, and the size of their rows.
    ///
    /// A subtree that lies within the span and has not changed after `point` is counted by its totals. Only leaves at
    /// the edges, and leaves that changed later, are counted entry by entry; at most `leavesMax` of them in one step.
    func count(_ span: KeySpan, at point: ReadPoint, _ tally: inout RangeTally) {
        tally.resume = nil

        let coversAllKeys = span.start.count == 0 && span.end == nil
        let totalsApply = coversAllKeys && totals.newest <= point.wholeRevision
        if totalsApply, totals.liveKeys <= tally.rowsLeft {
            take(totals, &tally)
            return
        }

        count(root, from: span.start.count == 0 ? nil : span.start, to: span.end, at: point, &tally)
    }

    /// Counts a whole subtree by its totals.
    private func take(_ sums: IndexTotals, _ tally: inout RangeTally) {
        tally.keys += sums.liveKeys
        if tally.rowsLeft > 0 {
            tally.rowBytes += sums.liveRowBytes
            if tally.rowsLeft != .max { tally.rowsLeft -= sums.liveKeys }
        }
    }

    private func count(
        _ node: IndexNodePointer, from: UnsafeRawBufferPointer?, to: UnsafeRawBufferPointer?, at point: ReadPoint,
        _ tally: inout RangeTally
    ) {
        if node.isLeaf { return countLeaf(node, from: from, to: to, at: point, &tally) }

        let first = from.map { node.childIndex($0) } ?? 0
        let last = to.map { node.childIndex($0) } ?? (node.count - 1)
        if first > last { return }

        for index in first...last {
            let lower = index == first ? from : nil
            let upper = index == last ? to : nil
            let sums = node.totals + index

            // Totals cannot tell the size of only some rows, so the limit must not fall inside the subtree.
            let isWithinSpan = lower == nil && upper == nil
            let totalsApply = isWithinSpan && sums.pointee.newest <= point.wholeRevision
            if totalsApply, tally.rowsLeft == 0 || sums.pointee.liveKeys <= tally.rowsLeft {
                take(sums.pointee, &tally)
            } else {
                count(node.children[index], from: lower, to: upper, at: point, &tally)
                if tally.resume != nil { return }
            }
        }
    }

    private func countLeaf(
        _ leaf: IndexNodePointer, from: UnsafeRawBufferPointer?, to: UnsafeRawBufferPointer?, at point: ReadPoint,
        _ tally: inout RangeTally
    ) {
        let first = from.map { leaf.lowerBound($0).index } ?? 0
        let last = to.map { leaf.lowerBound($0).index } ?? leaf.count
        if first >= last { return }

        if tally.leavesLeft == 0 {
            tally.resume = leaf.entries + first
            return
        }
        tally.leavesLeft -= 1

        for index in first..<last {
            guard let version = (leaf.entries + index).pointee.live(at: point, needsNumbers: false) else { continue }
            tally.keys += 1
            if tally.rowsLeft > 0 {
                tally.rowBytes += version.rowBytes
                if tally.rowsLeft != .max { tally.rowsLeft -= 1 }
            }
        }
    }
}
