package import MartletPrimitives
package import MartletStateMachine

/// The form in which members exchange hashes of their states with every probe: for each mark the index (8 bytes) and
/// the hash (4 bytes), little-endian.
extension StateHashMark {
    private static let encodedBytes = 12

    /// Encodes the newest marks.
    package static func encode(_ all: [StateHashMark]) -> Bytes {
        let marks = all.suffix(StateHashes.marksMax)
        return Bytes(count: marks.count * encodedBytes) { buffer in
            for (position, mark) in marks.enumerated() {
                let offset = position * encodedBytes
                buffer.storeBytes(of: mark.index.rawValue.littleEndian, toByteOffset: offset, as: UInt64.self)
                buffer.storeBytes(of: mark.hash.littleEndian, toByteOffset: offset + 8, as: UInt32.self)
            }
        }
    }

    /// Returns nil for malformed bytes, and for too many marks.
    package static func decode(_ bytes: Bytes) -> [StateHashMark]? {
        guard bytes.count % encodedBytes == 0, bytes.count <= StateHashes.marksMax * encodedBytes else { return nil }
        return bytes.withUnsafeBytes { buffer in
            stride(from: 0, to: buffer.count, by: encodedBytes).map { offset in
                StateHashMark(
                    index: LogIndex(
                        UInt64(littleEndian: buffer.loadUnaligned(fromByteOffset: offset, as: UInt64.self))),
                    hash: UInt32(littleEndian: buffer.loadUnaligned(fromByteOffset: offset + 8, as: UInt32.self)))
            }
        }
    }
}
