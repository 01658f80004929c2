// Primitives: the values and small utilities that all layers share, such as bytes, identifiers, log entries, checksums,
// seeded random numbers and text formats.
//
// Owner: none. All types are values, and any thread may use its own copy. The only shared state is `reportViolation`.
//
// Invariant: nothing here reads a clock, a file or the system's randomness, so the simulator can use all of it.

public import Glibc

/// An immutable, contiguous sequence of bytes: a key, a record or a log payload. Copies share storage.
///
/// Bytes are ordered like keys in etcd: as unsigned numbers, and a prefix comes before a longer sequence.
@frozen @usableFromInline
package struct Bytes: Sendable, Hashable, Comparable {
    @usableFromInline var storage: [UInt8]

    @inlinable package init() { storage = [] }
    @inlinable package init(_ storage: [UInt8]) { self.storage = storage }
    @inlinable package init(copying bytes: UnsafeRawBufferPointer) { storage = [UInt8](bytes) }
    @inlinable package init(utf8 string: String) { storage = Array(string.utf8) }

    /// Makes `count` bytes. `fill` must write all of them.
    @inlinable @inline(__always)
    package init<E: Error>(
        count: Int, fill: (UnsafeMutableRawBufferPointer) throws(E) -> Void
    ) throws(E) {
        storage = Self.uninitialized(count)
        try storage.withUnsafeMutableBufferPointer { (buffer) throws(E) in
            try fill(UnsafeMutableRawBufferPointer(buffer))
        }
    }

    /// This is never inlined: inside a generic caller, each allocation would look up the array's type at run time.
    @usableFromInline @inline(never)
    static func uninitialized(_ count: Int) -> [UInt8] {
        [UInt8](unsafeUninitializedCapacity: count) { _, initialized in initialized = count }
    }

    @inlinable package var count: Int { storage.count }
    @inlinable package var isEmpty: Bool { storage.isEmpty }
    /// The bytes as an array; shares storage.
    @inlinable package var array: [UInt8] { storage }
    @inlinable package subscript(index: Int) -> UInt8 { storage[index] }

    // This is always inlined, like the initialiser with `fill`. Without specialisation, the call takes longer than most
    // bodies.
    @inlinable @inline(__always)
    package func withUnsafeBytes<R, E: Error>(
        _ body: (UnsafeRawBufferPointer) throws(E) -> R
    ) throws(E) -> R {
        try storage.withUnsafeBufferPointer { (buffer) throws(E) -> R in try body(UnsafeRawBufferPointer(buffer)) }
    }

    @inlinable package static func < (a: Bytes, b: Bytes) -> Bool {
        a.withUnsafeBytes { x in b.withUnsafeBytes { y in compareBytes(x, y) < 0 } }
    }

    @inlinable package static func == (a: Bytes, b: Bytes) -> Bool {
        a.count == b.count && a.withUnsafeBytes { x in b.withUnsafeBytes { y in compareBytes(x, y) == 0 } }
    }

    @inlinable package func hash(into hasher: inout Hasher) {
        withUnsafeBytes { hasher.combine(bytes: $0) }
    }
}

extension Bytes: CustomStringConvertible {
    /// Printable ASCII as text, and other bytes as `\xNN`.
    @usableFromInline package var description: String {
        var text = ""
        for byte in storage {
            let isPrintable = byte >= 0x20 && byte < 0x7f
            if isPrintable, byte != UInt8(ascii: "\\") {
                text.unicodeScalars.append(Unicode.Scalar(byte))
            } else {
                text += "\\x" + byte.hex(width: 2)
            }
        }
        return text
    }
}

extension Bytes: ExpressibleByStringLiteral {
    @usableFromInline package init(stringLiteral value: String) { self.init(utf8: value) }
}

/// Compares unsigned bytes, and then the lengths. Returns a negative number if `a` comes first, and 0 if both are
/// equal.
@inlinable
package func compareBytes(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    let common = min(a.count, b.count)
    if common > 0 {
        let order = memcmp(a.baseAddress!, b.baseAddress!, common)
        if order != 0 { return Int(order) }
    }
    return a.count - b.count
}
