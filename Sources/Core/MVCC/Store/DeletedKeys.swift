import CMartletPlatform
package import MartletPrimitives

/// The keys of a deletion in ascending order. They lie in one buffer, because an object for each key would cost a cache
/// miss at each use. The list shares the keys of a large deletion instead of copying them.
package struct DeletedKeys: RandomAccessCollection, Sendable {
    /// The keys, as `FieldWriter.bytes` writes them, and the offset of each.
    private var fields: [UInt8] = []
    private var offsets: [Int] = []
    private var deletion: LargeDeletion?
    package private(set) var endIndex = 0

    /// The minimum number of keys for the radix sort. Smaller sets use a comparison sort.
    private static var radixSortMin: Int { 1000 }
    /// The number of keys by which prefetches run ahead.
    private static var lookAhead: Int { 16 }

    package init() {}

    package init(sorting keys: Set<Bytes>) {
        // The keys are spread over the heap. Borrowing them avoids reference counting, which would cost a cache miss
        // per key.
        defer { extendLifetime(keys) }
        var borrowed = keys.map { $0.withUnsafeBytes { $0 } }

        if keys.count < Self.radixSortMin { borrowed.sort { compareBytes($0, $1) < 0 } }
        self.init(copying: borrowed)
        if keys.count >= Self.radixSortMin { KeyOrder.sort(&offsets, in: fields) }
    }

    /// Keeps the order of `keys`.
    init(copying keys: [UnsafeRawBufferPointer]) {
        if keys.isEmpty { return }

        var offsets: [Int] = []
        let bytesMax = keys.reduce(0) { $0 + $1.count + FieldWriter.numberBytesMax }
        fields = [UInt8](unsafeUninitializedCapacity: bytesMax) { buffer, count in
            let start = UnsafeMutableRawPointer(buffer.baseAddress.unsafelyUnwrapped)
            var writer = FieldWriter(position: start)
            offsets = keys.indices.map { index in
                martlet_prefetch(keys[Swift.min(index + Self.lookAhead, keys.count - 1)].baseAddress)
                let offset = writer.position - start
                writer.bytes(keys[index])
                return offset
            }
            count = writer.position - start
        }

        self.offsets = offsets
        endIndex = keys.count
    }

    init(_ deletion: LargeDeletion) {
        self.deletion = deletion
        endIndex = deletion.subs.count
    }

    package var startIndex: Int { 0 }

    package subscript(index: Int) -> Bytes { withKey(index) { Bytes(copying: $0) } }

    /// O(log n), and O(1) for a key outside of the list's range.
    package func contains(_ key: Bytes) -> Bool {
        func order(_ index: Int) -> Int { key.withUnsafeBytes { key in withKey(index) { compareBytes($0, key) } } }
        guard !isEmpty, order(0) <= 0, order(count - 1) >= 0 else { return false }
        return order(partitionPoint(count) { order($0) < 0 }) == 0
    }

    package mutating func removeLast() -> Bytes {
        endIndex -= 1
        return self[endIndex]
    }

    /// Prefetches a key that a loop at `index` needs soon.
    func prefetch(after index: Int) {
        guard index + Self.lookAhead < offsets.count else { return }
        fields.withUnsafeBytes { martlet_prefetch($0.baseAddress.unsafelyUnwrapped + offsets[index + Self.lookAhead]) }
    }

    /// Passes a borrowed key to `body`.
    @inline(__always)
    func withKey<R: Sendable>(_ index: Int, _ body: (UnsafeRawBufferPointer) -> R) -> R {
        if let deletion { return deletion.withKeys { body($0[index].bytes) } }
        return fields.withUnsafeBytes {
            var reader = FieldReader(position: $0.baseAddress.unsafelyUnwrapped + offsets[index])
            return body(reader.bytes())
        }
    }
}
