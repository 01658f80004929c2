internal import CMartletPlatform

/// CRC-32C (Castagnoli), the checksum of every record on disk and of every snapshot frame.
package enum CRC32C {
    /// The checksum of `bytes`. To continue an earlier checksum, pass it as `previous`. The result is then the checksum
    /// of all bytes together.
    package static func checksum(_ bytes: UnsafeRawBufferPointer, continuing previous: UInt32 = 0) -> UInt32 {
        martlet_crc32c(previous, nil, 0, bytes.baseAddress, bytes.count)
    }

    /// The checksum of a short `head` followed by `bytes`. For small records one call is much faster than two.
    package static func checksum(
        head: UnsafeRawBufferPointer, _ bytes: UnsafeRawBufferPointer, continuing previous: UInt32
    ) -> UInt32 {
        martlet_crc32c(previous, head.baseAddress, head.count, bytes.baseAddress, bytes.count)
    }
}
