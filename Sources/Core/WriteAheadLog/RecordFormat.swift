import MartletPrimitives

/// The type of a record in the log. The raw values are part of the file format.
enum RecordType: UInt8 {
    /// Body: u64 index, u64 term, payload. The record's header has the entry's kind.
    case entry = 1
    /// Body: u64 term, u64 vote, u64 commit.
    case hardState = 2
    /// Body: u64 index, u64 term, hard state. Removes all earlier entries; the next entry follows that index.
    case restart = 3
    /// Holds nothing. Without a body it marks a clean shutdown, and with a body of zeros it fills a block.
    case mark = 4
}

/// The 24 bytes before each record's body. WriteAheadLog.swift describes the layout.
struct RecordHeader {
    static let bytes = 24

    var checksum: UInt32
    var previous: UInt32
    /// The length of the body in bytes, without padding.
    var length: UInt32
    var type: UInt8
    var kind: UInt8
    /// The offset up to which the segment had been synced when this record was written.
    var synced: UInt32

    /// The size in the file, in bytes, of a record with a body of `body` bytes: header, body and padding.
    static func extent(body: Int) -> Int { (bytes + body + 7) & ~7 }

    var extent: Int { Self.extent(body: Int(length)) }

    /// Reads a header from the first 24 bytes of `bytes`. Returns nil if it does not have the checksum of a header of
    /// this segment.
    init?(_ bytes: UnsafeRawBufferPointer, salt: UInt32) {
        // Cheap checks first, because recovery tries every offset that is a multiple of 8.
        guard RecordType(rawValue: bytes[12]) != nil, bytes.number(at: 14, UInt16.self) == 0 else { return nil }
        let check = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: bytes[4..<20]), continuing: salt)
        guard bytes.number(at: 20, UInt32.self) == check else { return nil }

        checksum = bytes.number(at: 0)
        previous = bytes.number(at: 4)
        length = bytes.number(at: 8)
        type = bytes[12]
        kind = bytes[13]
        synced = bytes.number(at: 16)
    }

    /// The checksum of a whole record. Covers everything after the checksum field, including the padding.
    static func checksum(record: UnsafeRawBufferPointer, salt: UInt32) -> UInt32 {
        CRC32C.checksum(UnsafeRawBufferPointer(rebasing: record[4...]), continuing: ~salt)
    }

    /// Writes the header of a record whose body and padding are in place. Returns the record's checksum.
    static func seal(
        _ record: UnsafeMutableRawBufferPointer, type: RecordType, kind: UInt8, length: Int, previous: UInt32,
        synced: Int, salt: UInt32
    ) -> UInt32 {
        record.store(previous, at: 4)
        record.store(UInt32(length), at: 8)
        record[12] = type.rawValue
        record[13] = kind
        record.store(UInt16(0), at: 14)
        record.store(UInt32(synced), at: 16)

        let check = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: record[4..<20]), continuing: salt)
        record.store(check, at: 20)

        let checksum = checksum(record: UnsafeRawBufferPointer(record), salt: salt)
        record.store(checksum, at: 0)
        return checksum
    }
}

/// The first sector of a segment. WriteAheadLog.swift describes the layout.
struct SegmentHeader: Equatable {
    static let bytes = 512
    static let version: UInt32 = 1
    /// The first eight bytes of a segment: "MRTLWAL\0", as a little-endian number.
    static let magic: UInt64 = 0x004c_4157_4c54_524d

    var sequence: UInt64
    var metadata: WALMetadata
    /// The random number that was drawn when the log was created. The same in all segments of the log.
    var logSalt: UInt64
    /// The checksum of the last record of the previous segment; 0 in the first segment.
    var previous: UInt32
    /// True if the file was used for another segment before. If so, old bytes instead of zeros follow the last record.
    var isRecycled: Bool
    /// The position of the last entry before this segment.
    var base: EntryID
    /// True if `base.term` is the real term. False when that entry was removed before its term could be read.
    var knowsBaseTerm: Bool
    /// The newest hard state before this segment.
    var hardState: HardState
    /// The file's length in bytes; 0 in a segment written by an early version.
    var size: Int

    /// Writes the header. Returns its checksum, which starts the checksum chain of the segment's records.
    func encode(into sector: UnsafeMutableRawBufferPointer) -> UInt32 {
        sector.initializeMemory(as: UInt8.self, repeating: 0)
        sector.store(Self.magic, at: 0)
        sector.store(Self.version, at: 8)
        sector.store(UInt32((isRecycled ? 1 : 0) | (knowsBaseTerm ? 2 : 0)), at: 12)

        let numbers: [UInt64] = [
            sequence, metadata.clusterID, metadata.memberID.rawValue, logSalt, base.index.rawValue, base.term.rawValue,
            hardState.term.rawValue, hardState.vote.rawValue, hardState.commit.rawValue, UInt64(previous),
            UInt64(size),
        ]
        for (i, number) in numbers.enumerated() { sector.store(number, at: 16 + 8 * i) }

        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: sector[..<508]))
        sector.store(checksum, at: 508)
        return checksum
    }

    /// Reads the header of a segment. Errors: `.wrongMagic`, `.wrongVersion`, `.corrupt`. The caller adds the file
    /// name.
    static func decode(_ sector: UnsafeRawBufferPointer) throws(WALError) -> (header: SegmentHeader, checksum: UInt32) {
        guard sector.count == bytes, sector.number(at: 0, UInt64.self) == magic else {
            throw WALError(.wrongMagic, "not a segment of a write-ahead log", offset: 0)
        }

        let version = sector.number(at: 8, UInt32.self)
        let checksum = CRC32C.checksum(UnsafeRawBufferPointer(rebasing: sector[..<508]))
        guard version == Self.version || hasFlippedVersion(sector) else {
            throw WALError(
                .wrongVersion, "segment has format version \(version), this build reads \(Self.version)", offset: 8)
        }
        guard sector.number(at: 508, UInt32.self) == checksum else {
            throw WALError(.corrupt, "segment header has a wrong checksum", offset: 0)
        }

        func number(_ i: Int) -> UInt64 { sector.number(at: 16 + 8 * i) }
        let flags = sector.number(at: 12, UInt32.self)
        let header = SegmentHeader(
            sequence: number(0), metadata: WALMetadata(clusterID: number(1), memberID: MemberID(number(2))),
            logSalt: number(3), previous: UInt32(truncatingIfNeeded: number(9)), isRecycled: flags & 1 != 0,
            base: EntryID(term: Term(number(5)), index: LogIndex(number(4))), knowsBaseTerm: flags & 2 != 0,
            hardState: HardState(term: Term(number(6)), vote: MemberID(number(7)), commit: LogIndex(number(8))),
            size: Int(clamping: number(10)))
        return (header, checksum)
    }

    /// Returns whether the header's checksum would be correct with this format's version number. If so, a different
    /// number in the header is damage, and not a newer format.
    private static func hasFlippedVersion(_ sector: UnsafeRawBufferPointer) -> Bool {
        var copy = Array(sector[..<508])
        copy.withUnsafeMutableBytes { $0.store(version, at: 8) }
        return copy.withUnsafeBytes { CRC32C.checksum($0) } == sector.number(at: 508, UInt32.self)
    }

    /// The seed for the checksums of the segment's records.
    ///
    /// Segments whose sequences differ by less than 2^32 have different salts. So old records in a recycled file never
    /// pass as records of the new segment. Clients do not know the salt, so no payload can imitate a record.
    var salt: UInt32 { Self.salt(sequence: sequence, logSalt: logSalt) }

    static func salt(sequence: UInt64, logSalt: UInt64) -> UInt32 {
        var x = UInt32(truncatingIfNeeded: sequence) ^ UInt32(truncatingIfNeeded: logSalt)
        x = (x ^ (x >> 16)) &* 0x85eb_ca6b
        x = (x ^ (x >> 13)) &* 0xc2b2_ae35
        return x ^ (x >> 16) ^ UInt32(truncatingIfNeeded: logSalt >> 32)
    }

    /// The segment's file name, `SEQUENCE-FIRSTINDEX.wal`. Both numbers have 16 hexadecimal digits.
    var fileName: String { "\(sequence.hex(width: 16))-\((base.index.rawValue &+ 1).hex(width: 16)).wal" }

    /// Reads the sequence and the first index from a segment's file name. Returns nil for any other name.
    static func parse(fileName: String) -> (sequence: UInt64, firstIndex: UInt64)? {
        let parts = fileName.dropLast(4).split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let sequence = UInt64(parts[0], radix: 16), let index = UInt64(parts[1], radix: 16),
            "\(sequence.hex(width: 16))-\(index.hex(width: 16)).wal" == fileName
        else { return nil }
        return (sequence, index)
    }
}

extension UnsafeRawBufferPointer {
    /// Reads a little-endian number at `offset`.
    func number<Number: FixedWidthInteger & BitwiseCopyable>(
        at offset: Int, _: Number.Type = Number.self
    ) -> Number {
        Number(littleEndian: loadUnaligned(fromByteOffset: offset, as: Number.self))
    }
}

extension UnsafeMutableRawBufferPointer {
    /// Writes a number at `offset`, little-endian.
    func store(_ number: some FixedWidthInteger & BitwiseCopyable, at offset: Int) {
        storeBytes(of: number.littleEndian, toByteOffset: offset, as: type(of: number.littleEndian))
    }
}
