import CMartletLMDB
import CMartletPlatform
import Glibc
package import MartletMVCC
import MartletPrimitives

/// Compares the file on its device with the page cache. The other checks see only the cache, which can hide a failing
/// disk until the next boot.
///
/// If the two differ, either may be wrong. So the cached store is verified completely. If it is sound, the blocks are
/// written again from the cache, which also makes flash replace a bad sector. LMDB's writer lock is held meanwhile.
extension LMDBBackend {
    /// The result of one step of the comparison.
    package struct DeviceStep {
        /// The offset for the next step; nil at the end of the file.
        package var next: Int?
        /// The offsets of the blocks that were damaged on the device, and are right again.
        package var rewritten: [Int] = []
    }

    /// Compares `count` bytes from `offset` on. Both are multiples of 4096. Any thread except the backend's may call
    /// this.
    ///
    /// - Throws: `.corrupted` if the store has no sound copy of a block, or the device does not keep it.
    package func compareWithDevice(at offset: Int, count: Int) throws(StoreError) -> DeviceStep {
        guard isOpen else { throw .closed }

        // LMDB's own descriptor is not used: a commit relies on its position, and must see every failed sync itself.
        let descriptor = martlet_open(path, Int32(MARTLET_OPEN_READ_WRITE))
        guard descriptor >= 0 else { throw .system(code: -descriptor, operation: "open \(path)") }
        defer { _ = martlet_close(descriptor) }

        let start = Int(martlet_next_data(descriptor, Int64(offset))) & ~(BlockReader.blockBytes - 1)
        let size = Int(martlet_descriptor_size(descriptor))
        // A file system without direct reads has nothing to compare.
        guard start < size, let device = BlockReader(deviceOf: path) else { return DeviceStep() }

        let cache = BlockReader(borrowing: descriptor)
        let range = start..<min(start + count, size)
        var step = DeviceStep(next: range.upperBound)
        func isEqual() -> Bool { device.read(range).map { $0 == cache.read(range) } ?? false }
        if isEqual() { return step }

        // A commit may have come between the two reads, so compare again under the writer lock.
        var writing: OpaquePointer?
        try LMDBError.check(mdb_txn_begin(environment, nil, 0, &writing), "mdb_txn_begin")
        defer { mdb_txn_abort(writing) }
        if isEqual() { return step }

        let differing = BlockReader.blocks(of: range).compactMap { block in
            cache.read(block).flatMap { device.read(block) == $0 ? nil : (block: block, bytes: $0) }
        }
        guard !differing.isEmpty || cache.read(range) == nil else { return step }

        // The verification also fails if an unreadable block is in use.
        try verifyCached()

        for (block, bytes) in differing {
            let result = bytes.withUnsafeBytes {
                martlet_write(descriptor, $0.baseAddress, $0.count, Int64(block.lowerBound))
            }
            // A copy-on-write file system needs free space to overwrite a block. The next pass tries again.
            if result == -ENOSPC || result == -EDQUOT { throw .noSpace }
            guard result == 0, martlet_sync_data(descriptor) == 0, device.read(block) == bytes else {
                let detail = "the disk does not keep the block at offset \(block.lowerBound)"
                throw .corrupted(revision: nil, detail: detail, file: path)
            }

            step.rewritten.append(block.lowerBound)
        }
        return step
    }

    /// Checks all pages, meta entries and records of the newest commit. Nothing may be written meanwhile.
    func verifyCached() throws(StoreError) {
        _ = try PageGuard(path: path, defers: false)
        let reader = try makeReader()
        try reader.begin()
        defer { reader.end() }

        _ = try reader.allMeta()
        var record = try reader.seek(Revision(main: 0))
        while record != nil { record = try reader.next() }
    }
}
