package import MartletPrimitives

/// The keys that a scan may see: disjoint ranges in ascending order. A scan reads no other keys from the index, so they
/// cannot show in its sums or cursors.
package struct KeyScope: Sendable, Equatable {
    package struct Span: Sendable, Equatable {
        var start: Bytes
        /// Nil for a range without an end.
        var end: Bytes?

        package init(start: Bytes, end: Bytes?) {
            self.start = start
            self.end = end
        }

        /// The end as `RangeQuery` takes it.
        var queryEnd: Bytes { end ?? Bytes([0]) }
    }

    package static let all = KeyScope([Span(start: Bytes([0]), end: nil)])

    private(set) var spans: ArraySlice<Span>

    package init(_ spans: [Span]) { self.spans = spans[...] }

    /// Returns whether the key is in the scope, by a binary search of the ranges.
    package func contains(_ key: Bytes) -> Bool {
        var low = spans.startIndex
        var high = spans.endIndex
        while low < high {
            let middle = (low + high) / 2
            if spans[middle].start <= key { low = middle + 1 } else { high = middle }
        }
        return low > spans.startIndex && (spans[low - 1].end.map { key < $0 } ?? true)
    }

    /// The keys of the scope that begin with `prefix`.
    func under(_ prefix: Bytes) -> KeyScope {
        var result = self
        result.drop(before: prefix)
        guard let end = Self.firstKey(behind: prefix) else { return result }
        return KeyScope(
            result.spans.prefix { $0.start < end }.map { Span(start: $0.start, end: min($0.end ?? end, end)) })
    }

    mutating func drop(before key: Bytes) {
        spans = spans.drop { $0.end.map { $0 <= key } ?? false }
        if let first = spans.first, first.start < key { spans[spans.startIndex].start = key }
    }

    mutating func drop(through key: Bytes) { drop(before: Bytes(key.array + [0])) }

    mutating func drop(throughPrefix prefix: Bytes) {
        if let key = Self.firstKey(behind: prefix) { drop(before: key) } else { spans = [] }
    }

    mutating func dropFirstSpan() { spans.removeFirst() }

    /// Returns the smallest key that is greater than all keys with this prefix; nil if there is none.
    private static func firstKey(behind prefix: Bytes) -> Bytes? {
        prefix.array.lastIndex { $0 < 0xff }.map { Bytes(Array(prefix.array[..<$0]) + [prefix.array[$0] + 1]) }
    }
}
