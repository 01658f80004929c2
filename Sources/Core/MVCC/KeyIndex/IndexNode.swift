import Glibc
import MartletPrimitives

/// Totals over the keys of a subtree.
struct IndexTotals: Equatable {
    /// Keys that exist: their newest version is not a tombstone.
    var liveKeys = 0
    /// The sum of `rowBytes` over the live keys.
    var liveRowBytes = 0
    /// Versions that a later compaction may remove.
    var superseded = 0
    /// The newest revision in the subtree. May be too high after versions were removed.
    var newest: Int64 = 0

    static func += (a: inout IndexTotals, b: IndexTotals) {
        a.liveKeys += b.liveKeys
        a.liveRowBytes += b.liveRowBytes
        a.superseded += b.superseded
        a.newest = max(a.newest, b.newest)
    }

    /// Adds one key (`sign` 1) or subtracts it (`sign` -1).
    @inline(__always)
    mutating func add(_ entry: KeyEntry, sign: Int) {
        if !entry.isDeleted {
            liveKeys += sign
            liveRowBytes += sign * entry.rowBytes
        }
        superseded += sign * entry.supersededCount
        newest = max(newest, entry.main)
    }
}

/// A separator key. The inner node that contains it owns the bytes.
struct IndexSeparator {
    var base: UnsafeMutableRawPointer?
    var count: Int

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: base, count: count) }

    init() {
        base = nil
        count = 0
    }

    init(copying key: UnsafeRawBufferPointer) {
        let copy = UnsafeMutableRawPointer.allocate(byteCount: max(key.count, 1), alignment: 1)
        if let base = key.baseAddress { copy.copyMemory(from: base, byteCount: key.count) }
        base = copy
        count = key.count
    }

    /// The shortest key that separates two neighbouring leaves.
    init(between left: IndexNodePointer, _ right: IndexNodePointer) {
        let first = right.key(0)
        let length = commonPrefix(left.key(left.count - 1), first, atMost: first.count) + 1
        self.init(copying: UnsafeRawBufferPointer(rebasing: first[..<length]))
    }

    func free() { base?.deallocate() }
}

/// A node of the key index. Its contents follow it in the same block of memory: the prefix, `capacity` heads, and then
/// `capacity` entries in a leaf, or as many separators, children and totals in an inner node.
///
/// All keys of a node share their first `prefixCount` bytes, which are stored once. A key's *head* is the next eight
/// bytes as a big-endian number, padded with zeros. Heads sort like their keys. Equal heads mean equal keys only if
/// both keys end within their heads and have the same length. A search compares the prefix once, and then the heads,
/// which are adjacent in memory. It reads the bytes of a key, which is a cache miss, only if the heads do not decide.
struct IndexNode {
    var count: Int32
    /// The height above the leaves; 0 for a leaf.
    var level: Int32
    var prefixCount: Int32
    /// The neighbours of a leaf in key order.
    var next: IndexNodePointer?
    var previous: IndexNodePointer?

    static let capacity = 64
    /// The maximum length of the prefix in bytes, even if the keys share more.
    static let prefixMax = 96
}

typealias IndexNodePointer = UnsafeMutablePointer<IndexNode>

extension UnsafeMutablePointer<IndexNode> {
    private static var prefixOffset: Int { MemoryLayout<IndexNode>.stride }
    private static var headsOffset: Int { prefixOffset + IndexNode.prefixMax }
    private static var bodyOffset: Int { headsOffset + IndexNode.capacity * 8 }
    private static var childrenOffset: Int { bodyOffset + IndexNode.capacity * MemoryLayout<IndexSeparator>.stride }
    private static var totalsOffset: Int { childrenOffset + IndexNode.capacity * 8 }

    /// The size of a node in bytes.
    static func byteCount(level: Int32) -> Int {
        level == 0
            ? bodyOffset + IndexNode.capacity * MemoryLayout<KeyEntry>.stride
            : totalsOffset + IndexNode.capacity * MemoryLayout<IndexTotals>.stride
    }

    var isLeaf: Bool { pointee.level == 0 }
    var count: Int {
        get { Int(pointee.count) }
        nonmutating set { pointee.count = Int32(newValue) }
    }

    private func array<T>(_ offset: Int, _: T.Type) -> UnsafeMutablePointer<T> {
        (UnsafeMutableRawPointer(self) + offset).assumingMemoryBound(to: T.self)
    }
    var prefix: UnsafeMutableRawPointer { UnsafeMutableRawPointer(self) + Self.prefixOffset }
    var heads: UnsafeMutablePointer<UInt64> { array(Self.headsOffset, UInt64.self) }
    /// The keys of a leaf.
    var entries: UnsafeMutablePointer<KeyEntry> { array(Self.bodyOffset, KeyEntry.self) }
    /// The separators of an inner node. Keys of child `i` are >= separator `i` and < separator `i + 1`. The first
    /// separator is not used.
    var separators: UnsafeMutablePointer<IndexSeparator> { array(Self.bodyOffset, IndexSeparator.self) }
    /// The children of an inner node.
    var children: UnsafeMutablePointer<IndexNodePointer> { array(Self.childrenOffset, IndexNodePointer.self) }
    /// The totals of each child of an inner node.
    var totals: UnsafeMutablePointer<IndexTotals> { array(Self.totalsOffset, IndexTotals.self) }

    /// The first position that has a key. The first child of an inner node has none.
    var firstKey: Int { isLeaf ? 0 : 1 }

    @inline(__always)
    func key(_ index: Int) -> UnsafeRawBufferPointer {
        isLeaf ? entries[index].keyBytes : separators[index].bytes
    }

    @inline(__always)
    private func keyCount(_ index: Int) -> Int {
        isLeaf ? entries[index].keyCount : separators[index].count
    }

    /// Moves the entries of a leaf from `start` on, with their heads, to open or close a gap. Adjusts the count.
    func shiftEntries(from start: Int, by distance: Int) {
        (entries + start + distance).update(from: entries + start, count: count - start)
        (heads + start + distance).update(from: heads + start, count: count - start)
        count += distance
    }

    // MARK: Searching

    /// The first position whose key is at least `key`, and whether that key equals `key`.
    @inline(__always)
    func lowerBound(_ key: UnsafeRawBufferPointer) -> (index: Int, isEqual: Bool) {
        let first = firstKey
        let end = count
        if first >= end { return (end, false) }

        // A key that does not begin with the node's prefix sorts before or after all keys of the node.
        let prefix = Int(pointee.prefixCount)
        if prefix > 0 {
            let common = Swift.min(prefix, key.count)
            if common > 0 {
                let order = memcmp(key.baseAddress.unsafelyUnwrapped, self.prefix, common)
                if order != 0 { return (order < 0 ? first : end, false) }
            }
            if key.count < prefix { return (first, false) }
        }

        // Find the first head that is not below the key's head.
        let wanted = keyHead(key, from: prefix)
        let heads = self.heads
        var low = first
        var length = end - first
        while length > 0 {
            let half = length / 2
            // Written so that the compiler uses a conditional move, because a branch would be unpredictable.
            let isBelow = heads[low + half] < wanted
            low = isBelow ? low + half + 1 : low
            length = isBelow ? length - half - 1 : half
        }
        if low == end || heads[low] != wanted { return (low, false) }

        let endsWithinHead = key.count <= prefix + 8
        if endsWithinHead, keyCount(low) == key.count { return (low, true) }
        return lowerBoundAmongEqualHeads(key, from: low, prefix: prefix, head: wanted)
    }

    private func lowerBoundAmongEqualHeads(
        _ key: UnsafeRawBufferPointer, from start: Int, prefix: Int, head: UInt64
    ) -> (index: Int, isEqual: Bool) {
        // Find the end of the run of equal heads.
        var low = start
        var high = count
        if start + 1 == high || heads[start + 1] != head {
            high = start + 1
        } else {
            var upperLow = start + 1
            while upperLow < high {
                let middle = (upperLow + high) / 2
                if heads[middle] <= head {
                    upperLow = middle + 1
                } else {
                    high = middle
                }
            }
        }

        // Within that run, only the bytes after the prefix can decide.
        let rest = UnsafeRawBufferPointer(rebasing: key[prefix...])
        while low < high {
            let middle = (low + high) / 2
            let order = compareBytes(UnsafeRawBufferPointer(rebasing: self.key(middle)[prefix...]), rest)
            if order == 0 { return (middle, true) }
            if order < 0 {
                low = middle + 1
            } else {
                high = middle
            }
        }
        return (low, false)
    }

    /// The position of the child whose range includes `key`.
    @inline(__always)
    func childIndex(_ key: UnsafeRawBufferPointer) -> Int {
        let (index, isEqual) = lowerBound(key)
        return isEqual ? index : index - 1
    }

    // MARK: Prefix and heads

    /// Prepares the node for a new key: shortens the prefix if the key does not share all of it.
    func admit(_ key: UnsafeRawBufferPointer) {
        if firstKey >= count {
            setPrefix(key, count: Swift.min(key.count, IndexNode.prefixMax))
            return
        }

        let known = UnsafeRawBufferPointer(start: prefix, count: Int(pointee.prefixCount))
        let shared = commonPrefix(key, known, atMost: known.count)
        if shared < known.count {
            pointee.prefixCount = Int32(shared)
            refreshHeads()
        }
    }

    /// Computes the longest common prefix from the first and the last key, and then all heads.
    ///
    /// - Parameter hasHeads: The heads are right for the current prefix. They are kept if the prefix does not change.
    func refreshPrefix(hasHeads: Bool = false) {
        let first = firstKey
        if first >= count {
            pointee.prefixCount = 0
            return
        }

        let key = self.key(first)
        let shared = commonPrefix(key, self.key(count - 1), atMost: IndexNode.prefixMax)
        if hasHeads, shared == pointee.prefixCount { return }

        setPrefix(key, count: shared)
        refreshHeads()
    }

    private func setPrefix(_ key: UnsafeRawBufferPointer, count: Int) {
        pointee.prefixCount = Int32(count)
        if count > 0 { prefix.copyMemory(from: key.baseAddress.unsafelyUnwrapped, byteCount: count) }
    }

    private func refreshHeads() {
        let prefix = Int(pointee.prefixCount)
        let first = firstKey
        if first < count {
            for index in first..<count {
                heads[index] = keyHead(key(index), from: prefix)
            }
        }
    }

    // MARK: Sums

    /// The totals over the node's keys or children.
    func sum() -> IndexTotals {
        var result = IndexTotals()
        if isLeaf {
            for index in 0..<count {
                let entry = entries + index
                result.add(entry.pointee, sign: 1)
            }
        } else {
            for index in 0..<count { result += totals[index] }
        }
        return result
    }
}

/// The eight bytes of `key` after `offset`, as a number that sorts like them. Padded with zeros.
@inline(__always)
func keyHead(_ key: UnsafeRawBufferPointer, from offset: Int) -> UInt64 {
    let rest = key.count - offset
    if rest <= 0 { return 0 }

    let base = key.baseAddress.unsafelyUnwrapped + offset
    if rest >= 8 { return UInt64(bigEndian: base.loadUnaligned(as: UInt64.self)) }

    // Fewer than eight bytes remain. If the key is long enough, one load gets its last eight bytes, and the final shift
    // drops those before `offset`.
    var value: UInt64 = 0
    if key.count >= 8 {
        value = UInt64(bigEndian: (base + rest - 8).loadUnaligned(as: UInt64.self))
    } else {
        for index in 0..<rest {
            value = value << 8 | UInt64(base.load(fromByteOffset: index, as: UInt8.self))
        }
    }
    return value &<< (8 * UInt64(8 - rest))
}

/// The number of leading bytes that `a` and `b` share, at most `limit`.
func commonPrefix(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer, atMost limit: Int) -> Int {
    let end = min(a.count, b.count, limit)
    var index = 0
    while index + 8 <= end {
        let x = a.loadUnaligned(fromByteOffset: index, as: UInt64.self)
        let y = b.loadUnaligned(fromByteOffset: index, as: UInt64.self)
        if x != y {
            return index + (UInt64(littleEndian: x) ^ UInt64(littleEndian: y)).trailingZeroBitCount / 8
        }
        index += 8
    }

    while index < end, a[index] == b[index] { index += 1 }
    return index
}
