import MartletPrimitives
import MartletWire

/// The keys that a branch of a transaction deletes. The intervals are kept in sorted runs, each more than twice as long
/// as the next. This keeps the check fast for transactions with tens of thousands of deletes, because it runs on an
/// event loop.
struct DeletedKeys {
    /// The keys from `start` (inclusive) to `end` (exclusive).
    private struct Interval {
        let start: Bytes
        var end: Bytes
    }

    /// In each run the intervals are disjoint and ascend.
    private var runs: [[Interval]] = []

    /// Adds the keys that a request deletes. Like etcd, treats the range end of one zero byte ("all keys from here") as
    /// an ordinary key. That end sorts before every key, so such deletes never conflict. Amortised O(log deletes).
    mutating func insert(_ request: DeleteRangeRequestView) {
        let start = Bytes(copying: request.key)
        // The next key after a key is the same key with a zero byte at its end.
        let end = request.rangeEnd.count == 0 ? Bytes(start.array + [0]) : Bytes(copying: request.rangeEnd)
        if start < end { push([Interval(start: start, end: end)]) }
    }

    mutating func formUnion(_ other: DeletedKeys) {
        for run in other.runs { push(run) }
    }

    /// Returns whether the branch deletes `key`. O(log² deletes).
    func contains(_ key: Bytes) -> Bool {
        runs.contains { run in
            var (low, high) = (0, run.count)
            while low < high {
                let middle = (low + high) / 2
                if key < run[middle].start { high = middle } else { low = middle + 1 }
            }
            return low > 0 && key < run[low - 1].end
        }
    }

    private mutating func push(_ run: [Interval]) {
        var run = run
        while let last = runs.last, last.count <= 2 * run.count {
            runs.removeLast()
            run = Self.merged(last, run)
        }
        runs.append(run)
    }

    private static func merged(_ first: [Interval], _ second: [Interval]) -> [Interval] {
        var result: [Interval] = []
        result.reserveCapacity(first.count + second.count)

        var (left, right) = (first[...], second[...])
        while let next = next(&left, &right) {
            if let last = result.last, next.start <= last.end {
                if last.end < next.end { result[result.count - 1].end = next.end }
            } else {
                result.append(next)
            }
        }
        return result
    }

    /// Takes the interval that begins first.
    private static func next(_ left: inout ArraySlice<Interval>, _ right: inout ArraySlice<Interval>) -> Interval? {
        guard let first = left.first else { return right.popFirst() }
        guard let second = right.first else { return left.popFirst() }
        return second.start < first.start ? right.popFirst() : left.popFirst()
    }
}
