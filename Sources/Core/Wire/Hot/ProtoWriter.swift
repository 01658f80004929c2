package import MartletPrimitives

/// Writes protobuf fields into a buffer whose size was computed with `ProtoSize`. Writing past the end, or leaving
/// bytes unwritten at `finish()`, is a programming error and stops the process.
///
/// The methods that are named after a type follow proto3: they do not write zero, false or empty values. Where presence
/// matters (an embedded message, a oneof, a proto2 scalar), use the methods that have `always` or `message` in their
/// names.
package struct ProtoWriter {
    let end: UnsafeMutableRawPointer
    var cursor: UnsafeMutableRawPointer

    @inline(__always)
    package init(_ buffer: UnsafeMutableRawBufferPointer) {
        // An empty buffer may have no address. Any address will do, because it is never written.
        cursor = buffer.baseAddress ?? UnsafeMutableRawPointer(bitPattern: 1).unsafelyUnwrapped
        end = cursor + buffer.count
    }

    /// The number of bytes that can still be written.
    @inline(__always)
    package var remaining: Int { end - cursor }

    /// Checks that the message has exactly the computed size.
    @inline(__always)
    package func finish() {
        invariant(cursor == end, "a protobuf message is \(remaining) bytes shorter than computed")
    }

    // MARK: Parts

    @inline(__always)
    package mutating func varint(_ value: UInt64) {
        if _fastPath(value < 0x80 && cursor < end) {
            cursor.storeBytes(of: UInt8(truncatingIfNeeded: value), as: UInt8.self)
            cursor += 1
        } else {
            longVarint(value)
        }
    }

    @inline(__always)
    package mutating func tag(_ tag: FieldTag) { varint(UInt64(tag.rawValue)) }

    /// Writes bytes unchanged, for example an encoded message after `messageHeader`.
    @inline(__always)
    package mutating func raw(_ bytes: UnsafeRawBufferPointer) {
        invariant(bytes.count <= remaining, "a protobuf message is longer than computed")
        if let source = bytes.baseAddress, bytes.count > 0 {
            cursor.copyMemory(from: source, byteCount: bytes.count)
            cursor += bytes.count
        }
    }

    /// Writes the tag and the length of an embedded message, or of bytes that must be present. `count` bytes must
    /// follow.
    @inline(__always)
    package mutating func messageHeader(_ number: UInt32, count: Int) {
        tag(.bytes(number))
        varint(UInt64(truncatingIfNeeded: count))
    }

    /// Writes an embedded message that is already encoded, even if it is empty.
    @inline(__always)
    package mutating func message(_ number: UInt32, _ encoded: UnsafeRawBufferPointer) {
        messageHeader(number, count: encoded.count)
        raw(encoded)
    }

    // MARK: Fields that are left out when zero

    @inline(__always)
    package mutating func uint64(_ number: UInt32, _ value: UInt64) {
        if value != 0 { uint64Always(number, value) }
    }

    @inline(__always)
    package mutating func int64(_ number: UInt32, _ value: Int64) { uint64(number, UInt64(bitPattern: value)) }

    /// Writes an `int32` or the number of an enum. Negative numbers take ten bytes, as protobuf prescribes.
    @inline(__always)
    package mutating func int32(_ number: UInt32, _ value: Int32) { int64(number, Int64(value)) }

    @inline(__always)
    package mutating func bool(_ number: UInt32, _ value: Bool) {
        if value { uint64Always(number, 1) }
    }

    @inline(__always)
    package mutating func bytes(_ number: UInt32, _ value: UnsafeRawBufferPointer) {
        if value.count > 0 { message(number, value) }
    }

    @inline(__always)
    package mutating func bytes(_ number: UInt32, _ value: Bytes) {
        if !value.isEmpty { value.withUnsafeBytes { message(number, $0) } }
    }

    package mutating func string(_ number: UInt32, _ value: String) {
        if !value.isEmpty { stringAlways(number, value) }
    }

    // MARK: Fields that are always written

    @inline(__always)
    package mutating func uint64Always(_ number: UInt32, _ value: UInt64) {
        tag(.varint(number))
        varint(value)
    }

    /// Writes an `int32` or the number of an enum, even if it is 0.
    @inline(__always)
    package mutating func int32Always(_ number: UInt32, _ value: Int32) {
        uint64Always(number, UInt64(bitPattern: Int64(value)))
    }

    package mutating func stringAlways(_ number: UInt32, _ value: String) {
        var copy = value
        copy.withUTF8 { message(number, UnsafeRawBufferPointer($0)) }
    }

    // MARK: Slow path

    @inline(never)
    mutating func longVarint(_ value: UInt64) {
        invariant(ProtoSize.varint(value) <= remaining, "a protobuf message is longer than computed")

        var rest = value
        while rest >= 0x80 {
            cursor.storeBytes(of: UInt8(truncatingIfNeeded: rest) | 0x80, as: UInt8.self)
            cursor += 1
            rest >>= 7
        }
        cursor.storeBytes(of: UInt8(truncatingIfNeeded: rest), as: UInt8.self)
        cursor += 1
    }
}

/// Computes the size of a field in bytes, including tag and length. Each method corresponds to one of `ProtoWriter`.
@usableFromInline
package enum ProtoSize {
    /// The size of a varint, 1 to 10 bytes.
    @inlinable @inline(__always)
    package static func varint(_ value: UInt64) -> Int {
        // Most lengths have one or two bytes, and counting bits is slow on some processors.
        if value < 0x80 { return 1 }
        if value < 0x4000 { return 2 }
        // Each byte has seven bits of the value. (bits * 9 + 64) / 64 equals ceil(bits / 7) for 1 to 64 bits.
        return ((64 - value.leadingZeroBitCount) &* 9 &+ 64) / 64
    }

    @inlinable @inline(__always)
    package static func tag(_ number: UInt32) -> Int { varint(UInt64(number) << 3) }

    @inlinable @inline(__always)
    package static func uint64(_ number: UInt32, _ value: UInt64) -> Int {
        value == 0 ? 0 : uint64Always(number, value)
    }

    @inlinable @inline(__always)
    package static func uint64Always(_ number: UInt32, _ value: UInt64) -> Int { tag(number) + varint(value) }

    @inlinable @inline(__always)
    package static func int32Always(_ number: UInt32, _ value: Int32) -> Int {
        uint64Always(number, UInt64(bitPattern: Int64(value)))
    }

    @inlinable @inline(__always)
    package static func int64(_ number: UInt32, _ value: Int64) -> Int { uint64(number, UInt64(bitPattern: value)) }

    @inlinable @inline(__always)
    package static func int32(_ number: UInt32, _ value: Int32) -> Int { int64(number, Int64(value)) }

    @inlinable @inline(__always)
    package static func bool(_ number: UInt32, _ value: Bool) -> Int { value ? tag(number) + 1 : 0 }

    /// The size of a `bytes` or `string` field of `count` bytes; 0 if it is empty, because it is then left out.
    @inlinable @inline(__always)
    package static func bytes(_ number: UInt32, count: Int) -> Int { count == 0 ? 0 : message(number, count: count) }

    /// The size of an embedded message of `count` bytes, even if it is empty.
    @inlinable @inline(__always)
    package static func message(_ number: UInt32, count: Int) -> Int {
        tag(number) + varint(UInt64(truncatingIfNeeded: count)) + count
    }

    package static func string(_ number: UInt32, _ value: String) -> Int { bytes(number, count: value.utf8.count) }
}

/// A message that can compute its exact size and write itself.
package protocol WireEncodable {
    /// The number of bytes that `write(to:)` writes.
    var encodedSize: Int { get }
    /// Writes the fields in the order of their numbers.
    func write(to writer: inout ProtoWriter)
}

extension WireEncodable {
    /// Encodes the message into new memory.
    package func encoded() -> Bytes {
        Bytes(count: encodedSize) { buffer in
            var writer = ProtoWriter(buffer)
            write(to: &writer)
            writer.finish()
        }
    }
}

extension ProtoWriter {
    /// Writes an embedded message, even if it is empty.
    package mutating func message(_ number: UInt32, _ message: some WireEncodable) {
        messageHeader(number, count: message.encodedSize)
        message.write(to: &self)
    }

    /// Writes an embedded message that is already encoded, even if it is empty.
    package mutating func message(_ number: UInt32, _ encoded: Bytes) {
        encoded.withUnsafeBytes { message(number, $0) }
    }
}

extension ProtoSize {
    /// The size of an embedded message, even if it is empty.
    package static func message(_ number: UInt32, _ encodable: some WireEncodable) -> Int {
        message(number, count: encodable.encodedSize)
    }
}
