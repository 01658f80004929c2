import MartletPrimitives
import MartletWire

/// A set of keys: disjoint ranges in ascending order. The set is built once per user and searched for every request.
struct KeyRanges: Sendable, Equatable {
    private struct Range: Sendable, Equatable {
        var start: Bytes
        /// The exclusive end of the range; nil if the range is open.
        var end: Bytes?
    }

    private var ranges: [Range] = []

    var bounds: [(start: Bytes, end: Bytes?)] { ranges.map { ($0.start, $0.end) } }

    /// The union of the permissions' ranges. Ranges that touch become one: together they allow a request over both.
    init(_ permissions: some Sequence<AuthPermission>) {
        let all = permissions.map { permission in
            let key = permission.key.array
            // One key is the range up to its successor.
            let end = permission.rangeEnd.isEmpty ? Bytes(key + [0]) : permission.rangeEnd
            return Range(start: permission.key, end: Self.isOpen(permission.rangeEnd) ? nil : end)
        }

        for next in all.sorted(by: { $0.start < $1.start }) {
            guard let last = ranges.last, last.end.map({ next.start <= $0 }) ?? true else {
                ranges.append(next)
                continue
            }

            // The two ranges overlap or touch. An open range already covers all that follow.
            guard let lastEnd = last.end else { break }
            let reachesFurther = next.end.map { $0 > lastEnd } ?? true
            if reachesFurther { ranges[ranges.count - 1].end = next.end }
        }
    }

    /// Returns whether all keys of a request are in the set.
    ///
    /// - Parameter end: as in requests: empty for `key` alone, one zero byte for all keys from `key` on.
    func contains(key: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer) -> Bool {
        // Only the last range that starts at or before the key can contain it.
        var low = 0
        var high = ranges.count
        while low < high {
            let middle = (low + high) / 2
            if Self.order(ranges[middle].start, key) <= 0 {
                low = middle + 1
            } else {
                high = middle
            }
        }

        guard low > 0 else { return false }
        guard let limit = ranges[low - 1].end else { return true }
        guard Self.order(limit, key) > 0 else { return false }

        if end.count == 0 { return true }
        let isOpen = end.count == 1 && end[0] == 0
        return !isOpen && Self.order(limit, end) >= 0
    }

    /// Returns whether a permission names any keys.
    static func isValid(_ permission: AuthPermission) -> Bool {
        if permission.key.isEmpty { return false }
        return permission.rangeEnd.isEmpty || permission.key < permission.rangeEnd || isOpen(permission.rangeEnd)
    }

    private static func isOpen(_ rangeEnd: Bytes) -> Bool { rangeEnd.count == 1 && rangeEnd[0] == 0 }

    private static func order(_ a: Bytes, _ b: UnsafeRawBufferPointer) -> Int {
        a.withUnsafeBytes { compareBytes($0, b) }
    }
}
