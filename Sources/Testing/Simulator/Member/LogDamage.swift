import MartletFakes
import MartletIOInterfaces
import MartletPrimitives

/// A bit that flipped in a member's log while its process was down.
struct LogDamage {
    let path: String
    /// The offset of the damaged record.
    let record: Int
    /// True if a later record proves that the damaged record was synced. The member must then refuse to start.
    /// Otherwise it may start without the damaged record, but it must keep all synced ones.
    let isProven: Bool
}

/// The parts of a log in which a flipped bit must be detected. Synced records without a later durable record are left
/// out: there the format cannot tell a flipped bit from a torn append (see WriteAheadLog.swift).
struct LogZones {
    private struct Segment {
        var path: String
        var bytes: [UInt8]
        /// The offset of each record; `end` is the end of the last one.
        var records: [Int]
        var end: Int
        /// Everything before this offset was certainly synced.
        var proven: Int
    }

    private static let markType: UInt8 = 4
    private var segments: [Segment] = []

    /// Reads the log in `directory` by following its records' checksums.
    init(_ fileSystem: MemoryFileSystem, directory: String) {
        let names = ((try? fileSystem.list(directory)) ?? []).filter { $0.hasSuffix(".wal") }.sorted()
        for name in names {
            let path = directory + "/" + name
            guard let bytes = fileSystem.contents(of: path), bytes.count >= 512 else { continue }
            segments.append(Self.walk(path, bytes))
        }

        // A segment that has a successor is complete and synced.
        for index in segments.indices.dropLast() { segments[index].proven = segments[index].end }
    }

    /// Reads the little-endian 32-bit number at `offset`.
    private static func number(_ bytes: [UInt8], _ offset: Int) -> Int {
        (0..<4).reduce(0) { $0 | Int(bytes[offset + $1]) << (8 * $1) }
    }

    /// Finds the records of a segment. They follow a header of 512 bytes. Each record has a header of 24 bytes, with
    /// its checksum at offset 0, the previous checksum at 4, its length at 8, its type at 12 and the synced offset at
    /// 16.
    private static func walk(_ path: String, _ bytes: [UInt8]) -> Segment {
        var segment = Segment(path: path, bytes: bytes, records: [0], end: 512, proven: 0)
        var marks: [(offset: Int, synced: Int)] = []
        var chain = number(bytes, 508)

        while segment.end + 24 <= bytes.count {
            let at = segment.end
            let length = number(bytes, at + 8)
            let isRecord = number(bytes, at + 4) == chain && bytes[at + 12] != 0 && at + 24 + length <= bytes.count
            guard isRecord else { break }

            chain = number(bytes, at)
            marks.append((at, number(bytes, at + 16)))
            segment.records.append(at)
            segment.end = at + 24 + (length + 7) / 8 * 8
        }

        let synced = marks.map(\.synced).max() ?? 0
        segment.proven = marks.filter { $0.offset < synced }.map(\.synced).max() ?? 0
        return segment
    }

    /// Flips a bit in a synced record, or with `inTail` in the bytes after the last record. Returns nil if the log has
    /// no such bytes.
    func flip(_ fileSystem: MemoryFileSystem, inTail: Bool, _ random: inout PRNG) -> LogDamage? {
        let candidates = inTail ? segments.suffix(1) : segments.filter { $0.proven > 0 }[...]
        guard !candidates.isEmpty else { return nil }

        let segment = candidates[candidates.startIndex + random.next(in: 0..<candidates.count)]
        let range = inTail ? segment.end..<min(segment.bytes.count, segment.end + 1024) : 0..<segment.proven
        guard !range.isEmpty else { return nil }

        let offset = random.next(in: range)
        fileSystem.flipBit(in: segment.path, atByte: offset, bit: random.next(in: 0..<8))
        let record = segment.records.last { $0 <= offset } ?? 0
        // All marks have one checksum, so a finished segment may end at any of its last marks, and loses nothing.
        let lastMarks = segment.records.dropFirst().reversed().prefix { segment.bytes[$0 + 12] == Self.markType }
        let isHarmless = segment.path != segments.last?.path && lastMarks.dropLast().contains(record)
        return LogDamage(path: segment.path, record: record, isProven: !inTail && !isHarmless)
    }

    /// Removes synced records from the end of the last segment, by shortening the file or writing zeros. Returns nil if
    /// no record is known to be synced.
    func cut(_ fileSystem: MemoryFileSystem, shortens: Bool, _ random: inout PRNG) -> LogDamage? {
        guard let segment = segments.last,
            let mark = fileSystem.contents(of: parentDirectory(of: segment.path) + "/synced.mark"), mark.count >= 64
        else { return nil }

        // A mark that a failed write has torn proves nothing.
        let checksum = mark[..<60].withUnsafeBytes { CRC32C.checksum($0) }
        guard Int(checksum) == Self.number(mark, 60) else { return nil }

        // The mark and the file's name both have the segment's sequence number.
        let name = segment.path.split(separator: "/").last ?? ""
        guard Int(name.prefix(16), radix: 16) == Self.number(mark, 16) else { return nil }

        let synced = segment.records.filter { $0 >= 512 && $0 < Self.number(mark, 24) }
        guard !synced.isEmpty else { return nil }

        let offset = synced[random.next(in: 0..<synced.count)]
        let rest = shortens ? 0 : segment.bytes.count - offset
        fileSystem.replaceContents(
            of: segment.path, with: Array(segment.bytes[..<offset]) + [UInt8](repeating: 0, count: rest))
        return LogDamage(path: segment.path, record: offset, isProven: true)
    }
}
