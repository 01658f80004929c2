/// Writes varints and byte strings without tags. The caller provides enough memory.
struct FieldWriter {
    var position: UnsafeMutableRawPointer

    static var numberBytesMax: Int { 10 }

    @inline(__always)
    mutating func number(_ value: Int64) {
        var rest = UInt64(bitPattern: value)
        while rest >= 0x80 {
            position.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            position += 1
            rest >>= 7
        }

        position.storeBytes(of: UInt8(truncatingIfNeeded: rest), as: UInt8.self)
        position += 1
    }

    /// Writes the length, and then the bytes.
    @inline(__always)
    mutating func bytes(_ bytes: UnsafeRawBufferPointer) {
        number(Int64(bytes.count))
        if let base = bytes.baseAddress { position.copyMemory(from: base, byteCount: bytes.count) }
        position += bytes.count
    }
}

/// Reads what a `FieldWriter` has written. Unlike `ProtoReader` it checks no bounds, so an address is enough to name a
/// field. Bytes from a disk must have passed their checksum.
struct FieldReader {
    var position: UnsafeRawPointer

    @inline(__always)
    mutating func number() -> Int64 {
        var value: Int64 = 0
        var shift: Int64 = 0
        while true {
            let byte = position.load(as: UInt8.self)
            position += 1
            value |= Int64(byte & 0x7f) &<< shift
            if byte < 0x80 { return value }
            shift &+= 7
        }
    }

    @inline(__always)
    mutating func bytes() -> UnsafeRawBufferPointer {
        let count = Int(number())
        defer { position += count }
        return UnsafeRawBufferPointer(start: position, count: count)
    }
}
