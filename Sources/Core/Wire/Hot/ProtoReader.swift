/// Reads protobuf fields from borrowed bytes without copying them. The result of `bytes()` points into the caller's
/// memory, and is valid only as long as that memory.
///
/// The reader never reads outside of the buffer. Every malformed byte sequence is an error (see `WireError`). After an
/// error the reader must not be used again.
package struct ProtoReader {
    let start: UnsafeRawPointer
    let end: UnsafeRawPointer
    var cursor: UnsafeRawPointer

    @inline(__always)
    package init(_ bytes: UnsafeRawBufferPointer) {
        // An empty buffer may have no address. Any address will do, because it is never read.
        start = bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 1).unsafelyUnwrapped
        end = start + bytes.count
        cursor = start
    }

    /// The number of bytes that were read.
    @inline(__always)
    package var offset: Int { cursor - start }

    /// The number of bytes that are left.
    @inline(__always)
    package var remaining: Int { end - cursor }

    /// Reads the tag of the next field. Returns nil at the end of the message. Throws for the end of a group.
    @inline(__always)
    package mutating func nextField() throws(WireError) -> FieldTag? {
        if cursor == end { return nil }
        let tag = try anyTag()
        if tag.wireType == .endGroup { throw .unbalancedGroup(offset: offset) }
        return tag
    }

    /// Reads an unsigned varint of up to 64 bits.
    @inline(__always)
    package mutating func varint() throws(WireError) -> UInt64 {
        if _fastPath(cursor < end) {
            let byte = cursor.load(as: UInt8.self)
            if _fastPath(byte < 0x80) {
                cursor += 1
                return UInt64(byte)
            }
        }
        return try longVarint()
    }

    @inline(__always)
    package mutating func uint64() throws(WireError) -> UInt64 { try varint() }

    @inline(__always)
    package mutating func int64() throws(WireError) -> Int64 { Int64(bitPattern: try varint()) }

    /// Reads a `uint32`: the low 32 bits of the varint, as protobuf prescribes.
    @inline(__always)
    package mutating func uint32() throws(WireError) -> UInt32 { UInt32(truncatingIfNeeded: try varint()) }

    /// Reads an `int32` or the number of an enum: the low 32 bits of the varint, as protobuf prescribes.
    @inline(__always)
    package mutating func int32() throws(WireError) -> Int32 { Int32(truncatingIfNeeded: try varint()) }

    /// Reads a boolean. Any number but 0 is true.
    @inline(__always)
    package mutating func bool() throws(WireError) -> Bool { try varint() != 0 }

    /// Reads a length and that many bytes, which are borrowed from the buffer.
    @inline(__always)
    package mutating func bytes() throws(WireError) -> UnsafeRawBufferPointer {
        let count = try varint()
        if _slowPath(count > UInt64(remaining)) { throw .truncated(offset: offset) }

        let slice = UnsafeRawBufferPointer(start: cursor, count: Int(truncatingIfNeeded: count))
        cursor += slice.count
        return slice
    }

    /// Reads a length and that many bytes of UTF-8, which are copied.
    package mutating func string() throws(WireError) -> String {
        let before = offset
        let slice = try bytes()
        guard let text = String(validating: slice, as: UTF8.self) else { throw .invalidUTF8(offset: before) }
        return text
    }

    /// Skips the value of an unknown field, whose tag has just been read.
    @inline(__always)
    package mutating func skip(_ tag: FieldTag) throws(WireError) {
        try skipValue(tag)
    }

    // MARK: Slow paths

    @inline(never)
    mutating func longVarint() throws(WireError) -> UInt64 {
        var value: UInt64 = 0
        var shift: UInt64 = 0
        var position = cursor
        while position < end {
            let byte = position.load(as: UInt8.self)
            position += 1

            // The tenth byte has only bit 63.
            if shift == 63, byte > 1 { throw .varintOverflow(offset: offset) }
            value |= UInt64(byte & 0x7f) << shift
            if byte < 0x80 {
                cursor = position
                return value
            }
            shift += 7
        }

        throw .truncated(offset: offset)
    }

    /// Reads and validates a tag of any wire type.
    @inline(__always)
    mutating func anyTag() throws(WireError) -> FieldTag {
        let before = offset
        let raw = try varint()
        if _slowPath(raw > UInt64(UInt32.max)) { throw .varintOverflow(offset: before) }
        if _slowPath(raw & 7 > 5) { throw .invalidWireType(offset: before) }
        if _slowPath(raw < 8) { throw .invalidFieldNumber(offset: before) }

        return FieldTag(checked: UInt32(truncatingIfNeeded: raw))
    }

    @inline(never)
    mutating func skipValue(_ tag: FieldTag) throws(WireError) {
        switch tag.wireType {
        case .varint: _ = try varint()
        case .fixed64: try advance(8)
        case .lengthDelimited: _ = try bytes()
        case .fixed32: try advance(4)
        case .startGroup: try skipGroup(tag)
        case .endGroup: throw .unbalancedGroup(offset: offset)
        }
    }

    /// Skips the fields of a group, including its end tag. Uses a stack of field numbers instead of recursion.
    private mutating func skipGroup(_ opening: FieldTag) throws(WireError) {
        var open = [opening.number]
        while let innermost = open.last {
            let before = offset
            let tag = try anyTag()
            switch tag.wireType {
            case .startGroup:
                if open.count == ProtoLimits.groupDepthMax { throw .nestingTooDeep(offset: before) }
                open.append(tag.number)
            case .endGroup:
                if tag.number != innermost { throw .unbalancedGroup(offset: before) }
                open.removeLast()
            default:
                try skipValue(tag)
            }
        }
    }

    private mutating func advance(_ count: Int) throws(WireError) {
        if remaining < count { throw .truncated(offset: offset) }
        cursor += count
    }
}

extension UnsafeRawBufferPointer {
    /// No bytes. A view has this value for an absent `bytes` field.
    @inline(__always)
    package static var empty: UnsafeRawBufferPointer { UnsafeRawBufferPointer(start: nil, count: 0) }
}
