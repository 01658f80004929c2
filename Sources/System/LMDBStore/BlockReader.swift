import CMartletPlatform
import MartletPrimitives

/// Reads a store's file with system calls. Where the disk fails, a system call returns an error, whereas an access to
/// the memory map would raise a signal.
final class BlockReader {
    /// Unreadable parts of a file are reported in blocks of this size.
    static let blockBytes = 4096
    private static let chunkBytes = 1 << 20

    private let descriptor: Int32
    private let readsDevice: Bool

    /// Reads through the page cache. The descriptor must stay open.
    init(borrowing descriptor: Int32) {
        self.descriptor = descriptor
        readsDevice = false
    }

    /// Reads from the device, bypassing the page cache. Returns nil if the file system does not support that.
    init?(deviceOf path: String) {
        descriptor = martlet_open(path, Int32(MARTLET_OPEN_DEVICE))
        readsDevice = true

        guard descriptor >= 0 else { return nil }

        var byte: UInt8 = 0
        let result = martlet_read_device(descriptor, &byte, 1, 0)
        let supportsDirectReads = result >= 0 || martlet_is_damage(Int32(-result)) != 0
        guard supportsDirectReads else { return nil }
    }

    deinit { if readsDevice, descriptor >= 0 { _ = martlet_close(descriptor) } }

    static func blocks(of range: Range<Int>, bytes: Int = blockBytes) -> [Range<Int>] {
        stride(from: range.lowerBound, to: range.upperBound, by: bytes).map { $0..<min($0 + bytes, range.upperBound) }
    }

    /// Returns nil if the range cannot be read whole.
    func read(_ range: Range<Int>) -> Bytes? {
        var result: Int64 = 0
        let bytes = Bytes(count: range.count) { result = read(range, into: $0.baseAddress) }
        return result == range.count ? bytes : nil
    }

    /// The offsets of the blocks that the disk cannot read, ascending.
    func unreadableBlocks(fileBytes: Int) -> [Int] {
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: min(Self.chunkBytes, fileBytes), alignment: 16)
        defer { buffer.deallocate() }

        func fails(_ range: Range<Int>) -> Bool {
            let result = read(range, into: buffer)
            return result < 0 && martlet_is_damage(Int32(-result)) != 0
        }

        // Chunks that are holes are skipped. Only a chunk that fails is read again block by block.
        return Self.blocks(of: 0..<fileBytes, bytes: Self.chunkBytes)
            .filter { martlet_next_data(descriptor, Int64($0.lowerBound)) < $0.upperBound && fails($0) }
            .flatMap { Self.blocks(of: $0).filter(fails).map(\.lowerBound) }
    }

    private func read(_ range: Range<Int>, into buffer: UnsafeMutableRawPointer?) -> Int64 {
        (readsDevice ? martlet_read_device : martlet_read)(descriptor, buffer, range.count, Int64(range.lowerBound))
    }
}
