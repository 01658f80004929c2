package import MartletPrimitives

/// The keys of the store's own entries in the meta table. Other entries must not have keys that begin with `store/`.
package enum MetaKey {
    static let prefix: Bytes = "store/"
    /// The format version of the tables: one byte.
    package static let format: Bytes = "store/format"
    /// The index and the term of the last entry whose effects are in the file: two times 8 bytes, big-endian.
    static let applied: Bytes = "store/applied"
    /// The current revision: 8 bytes, big-endian. The newest stored record may be older, because compaction removes
    /// records.
    static let revision: Bytes = "store/revision"
    /// The compact revision, below which reads are refused: 8 bytes, big-endian.
    static let compact: Bytes = "store/compact"
    /// The last compact revision whose records have all been removed: 8 bytes, big-endian.
    static let swept: Bytes = "store/swept"
    /// The rolling hash (`Store.stateHash`): 8 bytes, big-endian, of which the last 4 are used.
    static let stateHash: Bytes = "store/state-hash"

    static let formatVersion: UInt8 = 1

    static func encode(_ numbers: UInt64...) -> Bytes {
        Bytes(count: numbers.count * 8) { buffer in
            for (index, number) in numbers.enumerated() {
                buffer.storeBytes(of: number.bigEndian, toByteOffset: index * 8, as: UInt64.self)
            }
        }
    }

    /// Decodes `count` numbers. Throws `.corrupted` with the key if the length is wrong.
    static func decode(_ value: Bytes, _ count: Int, of key: Bytes) throws(StoreError) -> [UInt64] {
        guard value.count == count * 8 else {
            throw .corrupted(revision: nil, detail: "meta entry \(key) has \(value.count) bytes")
        }

        return value.withUnsafeBytes { bytes in
            (0..<count).map { UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self)) }
        }
    }
}
