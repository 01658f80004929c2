package import MartletPrimitives

/// The encoding of a revision on disk: 12 bytes, big-endian, so that the bytes sort like revisions.
package enum RevisionKey {
    package static let byteCount = 12

    package static func write(_ revision: Revision, to buffer: UnsafeMutableRawPointer) {
        buffer.storeBytes(of: UInt64(bitPattern: revision.main).bigEndian, as: UInt64.self)
        buffer.storeBytes(of: revision.sub.bigEndian, toByteOffset: 8, as: UInt32.self)
    }

    /// Decodes a revision. Returns nil if the length is wrong.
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
        // The tuple provides 16 bytes on the stack, for the revision and the flags.
        var head = (UInt64(0), UInt64(0))
        return withUnsafeMutableBytes(of: &head) { buffer in
            RevisionKey.write(revision, to: buffer.baseAddress.unsafelyUnwrapped)
            buffer[RevisionKey.byteCount] = isTombstone ? tombstoneFlag : 0
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[...RevisionKey.byteCount])
            return CRC32C.checksum(head: bytes, record, continuing: 0)
        }
    }

    /// Continues `hash` over the checksums of the tombstones of `keys`, which have consecutive revisions. Does not
    /// encode their records.
    static func chain(_ hash: UInt32, tombstonesOf keys: [KeyReference], from first: Revision) -> UInt32 {
        let groupMax = 64
        let lookAhead = 32
        let sums = UnsafeMutablePointer<UInt32>.allocate(capacity: groupMax)
        defer { sums.deallocate() }

        // All tombstones begin with the same main revision, so that part of their checksums is computed once.
        let afterMain = withUnsafeBytes(of: first.main.bigEndian) { CRC32C.checksum($0) }
        var hash = hash
        for start in stride(from: 0, to: keys.count, by: groupMax) {
            let group = start..<min(start + groupMax, keys.count)
            for index in group {
                keys[min(index + lookAhead, keys.count - 1)].prefetch()
                let sum = ofTombstone(keys[index].bytes, sub: first.sub + UInt32(index), afterMain: afterMain)
                sums[index - start] = sum.littleEndian
            }

            hash = CRC32C.checksum(UnsafeRawBufferPointer(start: sums, count: 4 * group.count), continuing: hash)
        }
        return hash
    }

    /// The result of `of` for a tombstone, continued from the checksum of its main revision.
    @inline(__always)
    private static func ofTombstone(_ key: UnsafeRawBufferPointer, sub: UInt32, afterMain: UInt32) -> UInt32 {
        // The tuple provides 16 bytes on the stack, for the sub revision, the flags, and the tag and length of
        // `KeyValue.key`.
        var head = (UInt64(0), UInt64(0))
        return withUnsafeMutableBytes(of: &head) { buffer in
            let start = buffer.baseAddress.unsafelyUnwrapped
            start.storeBytes(of: sub.bigEndian, as: UInt32.self)
            var writer = FieldWriter(position: start + 4)
            writer.number(Int64(tombstoneFlag))
            writer.number(0x0a)
            writer.number(Int64(key.count))

            let bytes = UnsafeRawBufferPointer(start: start, count: writer.position - start)
            return CRC32C.checksum(head: bytes, key, continuing: afterMain)
        }
    }
}
