import Primitives
import Synchronization

/// A filter over the keys that one hub watches, for the thread that applies writes. The filter may contain keys that
/// nobody watches, and never lacks a watched key.
///
/// Each range is represented by a prefix that all its keys share. The filter counts the ranges for each length of
/// prefix, and for each hash of a prefix. The hub's event loop writes; any thread reads.
package final class WatchInterest: @unchecked Sendable {
    private static let prefixBytesMax = 63
    private static let hashBits = 13

    // `lengths` and `hashCounts` are atomic. Only the writer uses `lengthCounts`.
    /// Bit n is set while a range has a prefix of n bytes.
    private let lengths = Atomic<UInt64>(0)
    private let hashCounts = UnsafeMutablePointer<Atomic<Int32>>.allocate(capacity: 1 << hashBits)
    private var lengthCounts = [Int32](repeating: 0, count: prefixBytesMax + 1)

    package init() {
        for index in 0..<1 << Self.hashBits { (hashCounts + index).initialize(to: Atomic(0)) }
    }

    deinit { hashCounts.deallocate() }

    /// True if the hub has no watchers.
    var isEmpty: Bool { lengths.load(ordering: .relaxed) == 0 }

    /// Adds a range with a `change` of 1, and removes it with -1. After an addition the hub must read the store's
    /// revision again, because `RevisionNews` may have judged the last revisions without the new range.
    func count(_ range: WatchRange, by change: Int32) {
        let length = min(range.sharedPrefixCount, Self.prefixBytesMax)
        let hash = range.key.array[..<length].reduce(0, Self.extend)
        hashCounts[Self.slot(hash)].add(change, ordering: .relaxed)
        lengthCounts[length] += change
        let others = lengths.load(ordering: .relaxed) & ~(1 << length)
        lengths.store(lengthCounts[length] > 0 ? others | 1 << length : others, ordering: .relaxed)
        // Pairs with the fence in `RevisionNews.update`: the reader sees the range, or the hub sees the revision.
        atomicMemoryFence(ordering: .sequentiallyConsistent)
    }

    func mayContain(_ key: UnsafeRawBufferPointer) -> Bool {
        var lengths = lengths.load(ordering: .relaxed)
        var hash: UInt64 = 0
        var bytes = key.makeIterator()
        while lengths != 0 {
            if lengths & 1 != 0, hashCounts[Self.slot(hash)].load(ordering: .relaxed) > 0 { return true }
            guard let byte = bytes.next() else { break }
            hash = Self.extend(hash, byte)
            lengths >>= 1
        }
        return false
    }

    /// Fibonacci hashing (Knuth, TAOCP 3, section 6.4).
    private static func extend(_ hash: UInt64, _ byte: UInt8) -> UInt64 {
        (hash &+ UInt64(byte) &+ 1) &* 0x9e37_79b9_7f4a_7c15
    }

    private static func slot(_ hash: UInt64) -> Int { Int(hash >> (64 - hashBits)) }
}

extension WatchRange {
    /// The number of leading bytes of `key` that every key of the range has.
    fileprivate var sharedPrefixCount: Int {
        guard let end else { return key.count }
        let common = zip(key.array, end.array).prefix { $0 == $1 }.count
        // The range of a prefix ends at the prefix with its last byte raised by one.
        let isPrefixEnd = end.count == common + 1 && key.count > common && Int(key[common]) + 1 == Int(end[common])
        return isPrefixEnd ? common + 1 : common
    }
}
