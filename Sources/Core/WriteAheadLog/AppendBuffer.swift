import MartletIOInterfaces
import MartletPrimitives

/// The end of the newest segment in memory: the records of its last page, followed by the batch that is being built.
///
/// Before the kernel changes a part of a block that is not cached, it reads that block. With this buffer, every append
/// writes whole blocks instead. The owner frees the memory with `deallocate()`.
struct AppendBuffer {
    /// The largest buffer, in bytes, that is kept for the next batch.
    private static let keptBytesMax = 4 << 20
    private static let capacityBytesMin = 64 << 10

    private let geometry: DiskGeometry
    private var storage = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    /// The segment's offset of the first byte in `storage`. It is the start of a page.
    private var start = 0
    /// The number of bytes before the batch. The file has the same bytes.
    private var writtenCount = 0
    /// The size of the batch in bytes.
    private(set) var count = 0

    init(_ geometry: DiskGeometry) { self.geometry = geometry }

    /// A copy of the segment's bytes from the start of its last page to the end of its last record. Readers take these
    /// bytes from the copy instead of the file, because an append waits while any part of its page is being read. That
    /// is why the buffer keeps the last page, and not only the last block.
    var lastPage: Bytes { Bytes(copying: UnsafeRawBufferPointer(rebasing: storage[..<writtenCount])) }

    /// Continues a segment at `offset`.
    ///
    /// - Parameter bytes: The segment's bytes that end at `offset`. They reach back at least to the start of its page.
    mutating func resume(at offset: Int, after bytes: Bytes) {
        start = geometry.pageStart(offset)
        let keptCount = offset - start
        invariant(bytes.count >= keptCount, "a part of the log's last page is unknown")

        writtenCount = 0
        begin(keptCount)
        bytes.withUnsafeBytes { storage.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0.suffix(keptCount))) }
        writtenCount = keptCount
    }

    /// Starts a batch of at most `capacity` bytes.
    mutating func begin(_ capacity: Int) {
        count = 0
        let needed = geometry.blockEnd(writtenCount + capacity)
        if storage.count < needed { resize(to: max(needed, min(storage.count * 2, Self.keptBytesMax))) }
    }

    /// Extends the batch by `bytes` bytes and returns them. The caller fills them before the next call.
    mutating func add(_ bytes: Int) -> UnsafeMutableRawBufferPointer {
        let end = writtenCount + count
        count += bytes
        return UnsafeMutableRawBufferPointer(rebasing: storage[end..<end + bytes])
    }

    /// Writes the blocks that the batch touches, and ends the batch. Zeros fill the last block.
    ///
    /// - Parameter offset: The position of the batch in the segment.
    mutating func write(to segment: Segment, at offset: Int) throws(IOError) {
        invariant(offset == start + writtenCount, "the log's buffer does not end where its segment does")
        invariant(offset + count <= segment.size, "a batch exceeds its segment")

        let end = writtenCount + count
        let blocks = geometry.blockStart(writtenCount)..<min(geometry.blockEnd(end), segment.size - start)
        let rest = UnsafeMutableRawBufferPointer(rebasing: storage[end..<blocks.upperBound])
        rest.initializeMemory(as: UInt8.self, repeating: 0)
        try segment.file.write(UnsafeRawBufferPointer(rebasing: storage[blocks]), at: start + blocks.lowerBound)

        writtenCount = end
        count = 0
        dropFullPages()
    }

    mutating func deallocate() {
        storage.deallocate()
        storage = UnsafeMutableRawBufferPointer(start: nil, count: 0)
    }

    private mutating func dropFullPages() {
        let droppedCount = geometry.pageStart(writtenCount)
        guard droppedCount > 0 else { return }

        storage.copyMemory(from: UnsafeRawBufferPointer(rebasing: storage[droppedCount..<writtenCount]))
        start += droppedCount
        writtenCount -= droppedCount

        if storage.count > Self.keptBytesMax { resize(to: writtenCount) }
    }

    private mutating func resize(to capacity: Int) {
        let old = storage
        storage = .allocate(byteCount: max(capacity, Self.capacityBytesMin), alignment: 4096)
        storage.copyMemory(from: UnsafeRawBufferPointer(rebasing: old[..<writtenCount]))
        old.deallocate()
    }
}
