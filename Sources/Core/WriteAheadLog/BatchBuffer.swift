/// A reusable, contiguous buffer for the bytes of one batch. The owner frees its memory with `deallocate()`.
struct BatchBuffer {
    /// The largest buffer, in bytes, that is kept for the next batch.
    static let keptBytesMax = 4 << 20

    private var storage = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    private(set) var count = 0

    var bytes: UnsafeRawBufferPointer { UnsafeRawBufferPointer(rebasing: storage[..<count]) }

    /// Starts a batch of at most `capacity` bytes.
    mutating func begin(_ capacity: Int) {
        count = 0
        if storage.count >= capacity { return }

        storage.deallocate()
        let size = max(capacity, min(storage.count * 2, Self.keptBytesMax), 64 << 10)
        storage = UnsafeMutableRawBufferPointer.allocate(byteCount: size, alignment: 4096)
    }

    /// Extends the batch by `bytes` bytes and returns them. The caller fills them before the next call.
    mutating func add(_ bytes: Int) -> UnsafeMutableRawBufferPointer {
        let part = UnsafeMutableRawBufferPointer(rebasing: storage[count..<count + bytes])
        count += bytes
        return part
    }

    mutating func end() {
        count = 0
        if storage.count > Self.keptBytesMax { deallocate() }
    }

    mutating func deallocate() {
        storage.deallocate()
        storage = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    }
}
