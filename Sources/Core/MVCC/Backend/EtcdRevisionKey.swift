package import MartletPrimitives

/// The key of a record in etcd's store and in its hashes: the main revision, `_`, the sub revision, and `t` for a
/// tombstone. Both numbers have 8 bytes, big-endian.
package enum EtcdRevisionKey {
    /// Calls `body` with the key.
    package static func with<R>(
        _ revision: Revision, isTombstone: Bool = false, _ body: (UnsafeRawBufferPointer) -> R
    ) -> R {
        // The tuple provides the key's bytes on the stack.
        var space = (UInt64(0), UInt64(0), UInt32(0))
        return withUnsafeMutableBytes(of: &space) { buffer in
            buffer.storeBytes(of: revision.main.bigEndian, as: Int64.self)
            buffer[8] = UInt8(ascii: "_")
            buffer.storeBytes(of: Int64(revision.sub).bigEndian, toByteOffset: 9, as: Int64.self)
            buffer[17] = UInt8(ascii: "t")
            return body(UnsafeRawBufferPointer(rebasing: buffer[..<(isTombstone ? 18 : 17)]))
        }
    }

    /// Returns nil if the bytes are not such a key.
    package static func read(_ key: UnsafeRawBufferPointer) -> (revision: Revision, isTombstone: Bool)? {
        let isPut = key.count == 17
        let isTombstone = key.count == 18 && key[17] == UInt8(ascii: "t")
        guard isPut || isTombstone, key[8] == UInt8(ascii: "_") else { return nil }

        let storedSub = Int64(bigEndian: key.loadUnaligned(fromByteOffset: 9, as: Int64.self))
        guard let sub = UInt32(exactly: storedSub) else { return nil }

        let main = Int64(bigEndian: key.loadUnaligned(as: Int64.self))
        return main > 0 ? (Revision(main: main, sub: sub), isTombstone) : nil
    }
}
