package import Primitives
import Wire

/// The encoding of a revision on disk: 12 bytes, big-endian, so that the bytes sort like revisions.
package enum RevisionKey {
    package static let byteCount = 12

    @inlinable
    package static func write(_ revision: Revision, to buffer: UnsafeMutableRawPointer) {
        buffer.storeBytes(of: UInt64(bitPattern: revision.main).bigEndian, as: UInt64.self)
        buffer.storeBytes(of: revision.sub.bigEndian, toByteOffset: 8, as: UInt32.self)
    }

    /// Decodes a revision. Returns nil if the length is wrong.
    @inlinable
    package static func read(_ bytes: UnsafeRawBufferPointer) -> Revision? {
        guard bytes.count == byteCount else { return nil }
        return Revision(
            main: Int64(bitPattern: UInt64(bigEndian: bytes.loadUnaligned(as: UInt64.self))),
            sub: UInt32(bigEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt32.self)))
    }
}

/// The checksum of a stored record: CRC-32C over its revision (12 bytes, big-endian), its flags (one byte) and its
/// bytes. It also detects a record that is stored under another revision or with other flags.
package enum RecordChecksum {
    package static let tombstoneFlag: UInt8 = 1

    package static func of(
        _ revision: Revision, isTombstone: Bool, _ record: UnsafeRawBufferPointer
    ) -> UInt32 {
        // The revision and the flags, in 16 bytes on the stack.
        var head = (UInt64(0), UInt64(0))
        let start = withUnsafeMutableBytes(of: &head) { buffer in
            RevisionKey.write(revision, to: buffer.baseAddress.unsafelyUnwrapped)
            buffer[RevisionKey.byteCount] = isTombstone ? tombstoneFlag : 0
            return CRC32C.checksum(UnsafeRawBufferPointer(rebasing: buffer[..<(RevisionKey.byteCount + 1)]))
        }
        return CRC32C.checksum(record, continuing: start)
    }

    /// Continues `hash` over the checksums of the tombstones of `keys`, which have consecutive revisions. Works in
    /// groups, so that the cache misses and the checksums of different keys overlap.
    static func chain(_ hash: UInt32, tombstonesOf keys: [KeyReference], from first: Revision) -> UInt32 {
        let groupMax = 16
        let slotBytes = RevisionKey.byteCount + 2 + FieldWriter.numberBytesMax + keys.reduce(0) { max($0, $1.count) }
        let slots = UnsafeMutableRawPointer.allocate(byteCount: groupMax * slotBytes, alignment: 8)
        defer { slots.deallocate() }
        let sums = UnsafeMutablePointer<UInt32>.allocate(capacity: groupMax)
        defer { sums.deallocate() }
        var hash = hash
        for start in stride(from: 0, to: keys.count, by: groupMax) {
            let count = min(groupMax, keys.count - start)
            for index in 0..<count {
                let slot = slots + index * slotBytes
                RevisionKey.write(Revision(main: first.main, sub: first.sub + UInt32(start + index)), to: slot)
                var writer = FieldWriter(position: slot + RevisionKey.byteCount)
                writer.number(Int64(tombstoneFlag))
                // The tag of `KeyValue.key`.
                writer.number(0x0a)
                writer.bytes(keys[start + index].bytes)
            }
            for index in 0..<count {
                keys[min(start + index + 2 * groupMax, keys.count - 1)].prefetch()
                let size = RevisionKey.byteCount + 1 + ProtoSize.bytes(1, count: keys[start + index].count)
                let bytes = UnsafeRawBufferPointer(start: slots + index * slotBytes, count: size)
                sums[index] = CRC32C.checksum(bytes).littleEndian
            }
            hash = CRC32C.checksum(UnsafeRawBufferPointer(start: sums, count: 4 * count), continuing: hash)
        }
        return hash
    }
}
