import CMartletPlatform
import MartletPrimitives

/// Sorts many keys that are spread over memory. Equal keys keep their order.
///
/// A comparison of two keys is a cache miss. So this radix sort copies seven bytes of each key into an array and sorts
/// that. It reads further bytes only of keys that are equal so far. Memory: 16 bytes for each key, and twice that
/// during the sort.
struct KeyOrder: ~Copyable {
    private struct Item {
        /// Seven bytes of the key, padded with zeros. The lowest byte holds the count of key bytes, or 8 if more bytes
        /// follow.
        var head: UInt64
        /// The key, as `FieldWriter.bytes` writes it.
        var field: UnsafeRawPointer

        var key: UnsafeRawBufferPointer {
            var reader = FieldReader(position: field)
            return reader.bytes()
        }
    }

    /// Unsorted items whose keys share their first `offset` bytes.
    private struct Group {
        var range: Range<Int>
        var offset: Int
        var hasHeads: Bool
    }

    private let items: UnsafeMutablePointer<Item>
    private let capacity: Int
    private(set) var count = 0
    /// The pages of `items` that have not been freed.
    private var pages: Range<Int>

    private static var itemsPerPage: Int { HugePages.pageBytes / MemoryLayout<Item>.stride }
    /// Groups up to this size are sorted by insertion.
    private static var smallGroupMax: Int { 24 }
    /// The number of items by which prefetches run ahead.
    private static var lookAhead: Int { 16 }
    private static var digitWidthMax: Int { 12 }

    init(capacity: Int) {
        self.capacity = capacity
        pages = 0..<capacity / Self.itemsPerPage + 1
        items = Self.allocate(pages: pages.count)
    }

    deinit { HugePages.free(items + pages.lowerBound * Self.itemsPerPage, pages.count) }

    /// Sorts offsets by the keys that `FieldWriter.bytes` has written at them.
    static func sort(_ offsets: inout [Int], in fields: [UInt8]) {
        fields.withUnsafeBytes { fields in
            guard let base = fields.baseAddress else { return }
            var order = KeyOrder(capacity: offsets.count)
            for offset in offsets { order.append(base + offset) }
            order.sort()
            for index in offsets.indices { offsets[index] = order.items[index].field - base }
        }
    }

    /// Adds a key that `FieldWriter.bytes` has written. Its memory must outlive the order.
    mutating func append(_ field: UnsafeRawPointer) {
        invariant(count < capacity, "too many keys to sort")
        items[count] = Item(head: 0, field: field)
        count += 1
    }

    /// Sorts the keys, and passes a reader positioned at each key to `body`. Frees the array on the way, so call it
    /// only once.
    @inline(__always)
    mutating func drain(_ body: (inout FieldReader) -> Void) {
        sort()

        for index in 0..<count {
            if index + Self.lookAhead < count {
                martlet_prefetch(items[index + Self.lookAhead].field)
                martlet_prefetch(items[index + Self.lookAhead].field + 63)
            }

            var reader = FieldReader(position: items[index].field)
            body(&reader)

            if (index + 1) % Self.itemsPerPage == 0 {
                HugePages.free(items + pages.removeFirst() * Self.itemsPerPage, 1)
            }
        }
    }

    /// A small array uses ordinary pages, because clearing a huge page would take longer than the sort.
    private static func allocate(pages: Int) -> UnsafeMutablePointer<Item> {
        HugePages.allocate(pages, isHuge: pages > 1).bindMemory(to: Item.self, capacity: pages * itemsPerPage)
    }

    private func sort() {
        guard count > 1 else { return }

        let scratch = Self.allocate(pages: pages.count)
        defer { HugePages.free(scratch, pages.count) }
        let counts = UnsafeMutablePointer<Int>.allocate(capacity: 1 << Self.digitWidthMax)
        defer { counts.deallocate() }

        var groups = [Group(range: 0..<count, offset: 0, hasHeads: false)]
        while var group = groups.popLast() {
            if !group.hasHeads { loadHeads(&group) }
            if group.range.count <= Self.smallGroupMax {
                sortSmall(group, &groups)
            } else {
                distribute(group, scratch, counts, &groups)
            }
        }
    }

    /// Reads the heads of a group. Skips the bytes that all its keys share, if they fill a head.
    private func loadHeads(_ group: inout Group) {
        let first = UnsafeRawBufferPointer(rebasing: items[group.range.lowerBound].key[group.offset...])
        var shared = first.count

        for index in group.range.prefix(Self.lookAhead) { martlet_prefetch(items[index].field) }
        for index in group.range {
            if index + Self.lookAhead < group.range.upperBound {
                martlet_prefetch(items[index + Self.lookAhead].field)
                martlet_prefetch(items[index + Self.lookAhead].field + group.offset + 8)
            }
            let rest = UnsafeRawBufferPointer(rebasing: items[index].key[group.offset...])
            items[index].head = keyHead(rest, from: 0) & ~0xff | UInt64(min(rest.count, 8))
            if shared >= 7 { shared = commonPrefix(first, rest, atMost: shared) }
        }

        // If the keys share a whole head, the heads decide nothing. They are read again after the shared bytes.
        guard shared >= 7 else { return }
        group.offset += shared
        loadHeads(&group)
    }

    /// Divides a group by the highest bits in which its heads differ.
    private func distribute(
        _ group: Group, _ scratch: UnsafeMutablePointer<Item>, _ counts: UnsafeMutablePointer<Int>,
        _ groups: inout [Group]
    ) {
        let start = group.range.lowerBound
        var differing: UInt64 = 0
        for index in group.range { differing |= items[index].head ^ items[start].head }
        if differing == 0 { return addEqualHeads(group.range, group.offset, &groups) }

        // The digit is narrow enough that there are no more buckets than items.
        let width = min(Self.digitWidthMax, Int.bitWidth - 1 - group.range.count.leadingZeroBitCount)
        let shift = UInt64(max(0, 64 - differing.leadingZeroBitCount - width))
        let mask = Int(truncatingIfNeeded: differing &>> shift)
        func digit(_ index: Int) -> Int { Int(truncatingIfNeeded: items[index].head &>> shift) & mask }

        // Count the items of each bucket, and then replace each count by the position at which the bucket begins.
        counts.initialize(repeating: 0, count: mask + 1)
        for index in group.range { counts[digit(index)] &+= 1 }
        var position = 0
        for value in 0...mask where counts[value] > 0 {
            let end = position + counts[value]
            if end - position > 1 {
                groups.append(Group(range: start + position..<start + end, offset: group.offset, hasHeads: true))
            }
            counts[value] = position
            position = end
        }

        for index in group.range {
            let next = counts + digit(index)
            scratch[next.pointee] = items[index]
            next.pointee &+= 1
        }
        (items + start).update(from: scratch, count: group.range.count)
    }

    /// Sorts a group by insertion, and queues each run of equal heads.
    private func sortSmall(_ group: Group, _ groups: inout [Group]) {
        var start = group.range.lowerBound
        for index in group.range {
            let item = items[index]
            var position = index
            while position > start, items[position - 1].head > item.head {
                items[position] = items[position - 1]
                position -= 1
            }
            items[position] = item
        }

        while start < group.range.upperBound {
            var end = start + 1
            while end < group.range.upperBound, items[end].head == items[start].head { end += 1 }
            if end - start > 1 { addEqualHeads(start..<end, group.offset, &groups) }
            start = end
        }
    }

    /// Queues items with equal heads for sorting by their next bytes, unless their keys have ended.
    private func addEqualHeads(_ range: Range<Int>, _ offset: Int, _ groups: inout [Group]) {
        let hasMoreBytes = items[range.lowerBound].head & 0xff == 8
        guard hasMoreBytes else { return }
        groups.append(Group(range: range, offset: offset + 7, hasHeads: false))
    }
}

/// The first position in `0..<count` for which `isBefore` is false, or `count`. It must be false for all later ones.
@inline(__always)
@inlinable
package func partitionPoint(_ count: Int, isBefore: (Int) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
        let middle = (low + high) / 2
        if isBefore(middle) {
            low = middle + 1
        } else {
            high = middle
        }
    }
    return low
}
