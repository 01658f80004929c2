import MartletPrimitives
import MartletSnapshots
import MartletWire

/// Recomputes the checksums of an edited file, so that the edits reach the code behind the checks.
enum Resealing {
    static func reseal(_ bytes: inout [UInt8], as target: FileFuzzTarget) {
        switch target {
        case .bolt: boltHeaders(&bytes)
        case .etcdLog: etcdLog(&bytes)
        case .etcdMembers: etcdMembers(&bytes)
        case .snapshot: snapshot(&bytes)
        case .json: break
        }
    }

    /// Recomputes the FNV-1a hash of each of bbolt's two meta pages.
    private static func boltHeaders(_ bytes: inout [UInt8]) {
        for start in [0, 4096] where start + 80 <= bytes.count {
            let hash: UInt64 = bytes[start + 16..<start + 72].reduce(0xcbf2_9ce4_8422_2325) {
                ($0 ^ UInt64($1)) &* 0x100_0000_01b3
            }
            store(hash, at: start + 72, in: &bytes)
        }
    }

    /// Encodes each frame again, because a checksum is a varint whose length may change.
    private static func etcdLog(_ bytes: inout [UInt8]) {
        var output: [UInt8] = []
        var offset: Int = 0
        var chain: UInt32 = 0

        while offset + 8 <= bytes.count, case let end = offset + 8 + number(at: offset, in: bytes), end <= bytes.count,
            let (kind, data) = fields(of: bytes[offset + 8..<end])
        {
            chain = checksum(data[...], continuing: chain)
            let record: [UInt8] = [0x08] + varint(kind) + [0x10] + varint(UInt64(chain)) + field(3, data)
            output += withUnsafeBytes(of: UInt64(record.count).littleEndian, Array.init) + record
            offset = (end + 7) & ~7
        }

        bytes = output + bytes.dropFirst(offset)
    }

    private static func etcdMembers(_ bytes: inout [UInt8]) {
        guard let (_, data) = fields(of: bytes[...]) else { return }
        bytes = [0x08] + varint(UInt64(checksum(data[...]))) + field(2, data)
    }

    /// `Snapshots.swift` describes the format.
    private static func snapshot(_ bytes: inout [UInt8]) {
        guard bytes.count >= SnapshotFormat.headerBytes else { return }

        var offset: Int = SnapshotFormat.headerBytes
        var chain: UInt32 = checksum(bytes[..<(offset - 4)])
        var contents: UInt32 = 0
        store(chain, at: offset - 4, in: &bytes)

        while case let start = offset + SnapshotFormat.frameHeaderBytes, start <= bytes.count,
            case let end = start + number(at: offset + 8, in: bytes), end <= bytes.count
        {
            let isLast: Bool = bytes[offset] == 3 && end - start == 32
            if isLast { store(contents, at: start + 24, in: &bytes) }
            contents = checksum(bytes[start..<end], continuing: contents)

            store(checksum(bytes[start..<end]), at: offset + 16, in: &bytes)
            chain = checksum(bytes[offset..<offset + 20], continuing: chain)
            store(chain, at: offset + 20, in: &bytes)

            if isLast { return }
            offset = end
        }
    }

    /// The number in field 1 and the last string of a protobuf message; nil if it cannot be decoded.
    private static func fields(of message: ArraySlice<UInt8>) -> (number: UInt64, data: [UInt8])? {
        try? message.withUnsafeBytes { bytes in
            var reader: ProtoReader = ProtoReader(bytes)
            var found: (number: UInt64, data: [UInt8]) = (0, [])
            while let tag = try reader.nextField() {
                if tag == .varint(1) {
                    found.number = try reader.uint64()
                } else if tag.wireType == .lengthDelimited {
                    found.data = Array(try reader.bytes())
                } else {
                    try reader.skip(tag)
                }
            }
            return found
        }
    }

    private static func field(_ number: UInt8, _ data: [UInt8]) -> [UInt8] {
        [number << 3 | 2] + varint(UInt64(data.count)) + data
    }

    private static func varint(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(truncatingIfNeeded: value) | 0x80] + varint(value >> 7)
    }

    private static func checksum(_ bytes: ArraySlice<UInt8>, continuing previous: UInt32 = 0) -> UInt32 {
        bytes.withUnsafeBytes { CRC32C.checksum($0, continuing: previous) }
    }

    /// The little-endian u32 at `offset`.
    private static func number(at offset: Int, in bytes: [UInt8]) -> Int {
        bytes[offset..<offset + 4].reversed().reduce(0) { $0 << 8 | Int($1) }
    }

    private static func store(_ value: some FixedWidthInteger, at offset: Int, in bytes: inout [UInt8]) {
        withUnsafeBytes(of: value.littleEndian) { bytes.replaceSubrange(offset..<offset + $0.count, with: $0) }
    }
}
