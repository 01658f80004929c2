/// The reason why bytes are not a valid protobuf message.
///
/// `offset` counts bytes from the start of the innermost message that was being decoded.
package enum WireError: Error, Equatable, Sendable {
    /// The bytes end inside a field, or a length points past the end.
    case truncated(offset: Int)
    /// A varint has more than 64 bits, or a tag more than 32.
    case varintOverflow(offset: Int)
    /// A field number of 0, which protobuf reserves.
    case invalidFieldNumber(offset: Int)
    /// A wire type of 6 or 7, which do not exist.
    case invalidWireType(offset: Int)
    /// The end of a group that was not opened, or whose field number differs from that of the open group.
    case unbalancedGroup(offset: Int)
    /// Messages or groups are nested deeper than `ProtoLimits` allows.
    case nestingTooDeep(offset: Int)
    /// A `string` field holds bytes that are not UTF-8.
    case invalidUTF8(offset: Int)
}

/// The encoding of the bytes after a tag. Source: protobuf encoding, "message structure".
package enum WireType: UInt8, Sendable {
    case varint = 0
    case fixed64 = 1
    case lengthDelimited = 2
    case startGroup = 3
    case endGroup = 4
    case fixed32 = 5
}

/// The tag before each field: its number (1 to 2^29 - 1) and its wire type. A tag is always valid.
///
/// A `switch` over `.varint(3)`, `.bytes(1)` and so on compiles to integer comparisons. A known number with an
/// unexpected wire type goes to the default case and is skipped like an unknown field, as protobuf requires.
package struct FieldTag: Hashable, Sendable {
    /// The tag as on the wire: `number << 3 | wireType`.
    package let rawValue: UInt32

    @inline(__always)
    package init(_ number: UInt32, _ wireType: WireType) { rawValue = number << 3 | UInt32(wireType.rawValue) }

    /// Makes a tag from a raw value that has been checked: the number is not 0, and the wire type exists.
    @inline(__always)
    init(checked rawValue: UInt32) { self.rawValue = rawValue }

    @inline(__always)
    package var number: Int { Int(rawValue >> 3) }

    @inline(__always)
    package var wireType: WireType { WireType(rawValue: UInt8(truncatingIfNeeded: rawValue & 7)).unsafelyUnwrapped }

    /// The tag of an integer, boolean or enum field.
    @inline(__always)
    package static func varint(_ number: UInt32) -> FieldTag { FieldTag(number, .varint) }

    /// The tag of a bytes, string, embedded message or packed field.
    @inline(__always)
    package static func bytes(_ number: UInt32) -> FieldTag { FieldTag(number, .lengthDelimited) }
}
