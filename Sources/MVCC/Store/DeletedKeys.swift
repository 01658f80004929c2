package import Primitives

/// Deleted keys in ascending order. The list shares the keys of a large deletion instead of copying them.
package struct DeletedKeys: RandomAccessCollection, Sendable {
    private var keys: [Bytes] = []
    private var deletion: LargeDeletion?
    package private(set) var endIndex: Int

    package init(_ keys: [Bytes] = []) {
        self.keys = keys
        endIndex = keys.count
    }

    init(_ deletion: LargeDeletion) {
        self.deletion = deletion
        endIndex = deletion.subs.count
    }

    package var startIndex: Int { 0 }

    package subscript(index: Int) -> Bytes { deletion?.withKeys { Bytes(copying: $0[index].bytes) } ?? keys[index] }

    /// O(log n), and O(1) for a key outside of the list's range.
    package func contains(_ key: Bytes) -> Bool {
        func search(_ order: (Int) -> Int) -> Bool {
            guard !isEmpty, order(0) <= 0, order(count - 1) >= 0 else { return false }
            return order(partitionPoint(count) { order($0) < 0 }) == 0
        }
        return key.withUnsafeBytes { key in
            deletion?.withKeys { keys in search { compareBytes(keys[$0].bytes, key) } }
                ?? search { keys[$0].withUnsafeBytes { compareBytes($0, key) } }
        }
    }

    package mutating func removeLast() -> Bytes {
        endIndex -= 1
        return keys.popLast() ?? self[endIndex]
    }
}
