package import MartletPrimitives

/// A list of numbers with 8 bytes each. Released files have this format, so it never changes.
package enum LittleEndianNumbers {
    package static func encode(_ values: some Collection<Int64>) -> Bytes {
        Bytes(count: values.count * 8) { buffer in
            for (position, value) in values.enumerated() {
                buffer.storeBytes(of: value.littleEndian, toByteOffset: position * 8, as: Int64.self)
            }
        }
    }

    /// Decodes a list of 64-bit numbers. Returns nil if the number of bytes is not a multiple of eight.
    package static func decode(_ bytes: Bytes) -> [Int64]? {
        guard bytes.count % 8 == 0 else { return nil }
        return bytes.withUnsafeBytes { buffer in
            stride(from: 0, to: buffer.count, by: 8).map {
                Int64(littleEndian: buffer.loadUnaligned(fromByteOffset: $0, as: Int64.self))
            }
        }
    }
}
