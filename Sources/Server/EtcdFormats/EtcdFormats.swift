// EtcdFormats: readers and writers for the files of etcd 3.4 to 3.7.
//
//   member/snap/db       the store, a bbolt file (`BoltFormat`) with etcd's buckets (`EtcdSchema`). A saved snapshot is
//                        the same file and its SHA-256.
//   member/snap/*.snap   the members at one position of the log (`EtcdMemberSnapshot`)
//   member/wal/*.wal     the identity, the hard state and the log (`EtcdLog`, `EtcdEntries`)
//
// Owner thread: none. Each reader and writer is used by one thread at a time.
//
// Invariants: a reader never changes a file. Damaged input gives an error, and never a read outside of a buffer. The
// memory of a reader or writer does not grow with the number of keys.

import MartletPrimitives
import MartletWire

/// The reason why a file of etcd cannot be read or written.
package struct EtcdFormatError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }

    static func damaged(_ path: String, _ detail: String) -> Self { Self("\(path) is damaged: \(detail)") }
}

/// Runs a decoder, and names the file in its errors.
func decoding<T>(_ path: String, _ body: () throws -> T) throws -> T {
    do { return try body() } catch  where error is WireError || error is JSONError {
        throw EtcdFormatError.damaged(path, "a record cannot be decoded: \(error)")
    }
}

/// The numbers and byte strings of a small protobuf message, by field number.
struct ProtoFields: WireEncodable {
    var numbers: [UInt32: UInt64] = [:]
    var strings: [UInt32: Bytes] = [:]

    var encodedSize: Int {
        numbers.reduce(0) { $0 + ProtoSize.uint64Always($1.key, $1.value) }
            + strings.reduce(0) { $0 + ProtoSize.message($1.key, count: $1.value.count) }
    }

    func write(to writer: inout ProtoWriter) {
        for (field, number) in numbers.sorted(by: <) { writer.uint64Always(field, number) }
        for (field, string) in strings.sorted(by: <) { writer.message(field, string) }
    }
}

extension ProtoFields {
    init(decoding bytes: UnsafeRawBufferPointer) throws {
        var reader = ProtoReader(bytes)
        while let tag = try reader.nextField() {
            switch tag.wireType {
            case .varint: numbers[UInt32(tag.number)] = try reader.uint64()
            case .lengthDelimited: strings[UInt32(tag.number)] = Bytes(copying: try reader.bytes())
            default: try reader.skip(tag)
            }
        }
    }
}

extension Bytes {
    var text: String { String(decoding: array, as: UTF8.self) }

    /// The little-endian number at `offset`.
    func number<T: FixedWidthInteger & BitwiseCopyable>(_: T.Type, at offset: Int) -> T {
        withUnsafeBytes { T(littleEndian: $0.loadUnaligned(fromByteOffset: offset, as: T.self)) }
    }
}

extension [UInt8] {
    mutating func append(littleEndian number: some FixedWidthInteger) {
        Swift.withUnsafeBytes(of: number.littleEndian) { append(contentsOf: $0) }
    }

    /// Appends zeros up to a multiple of `unit`.
    mutating func pad(to unit: Int) { self += [UInt8](repeating: 0, count: (unit - count % unit) % unit) }
}

extension UnsafeRawBufferPointer {
    func part(_ range: Range<Int>) -> Self { Self(rebasing: self[range]) }
}
