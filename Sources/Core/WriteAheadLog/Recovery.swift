import MartletIOInterfaces
import MartletPrimitives

/// Opens a log: reads every segment once, tells a torn tail from damage, and repairs the torn tail. WriteAheadLog.swift
/// describes which damage it detects.
struct Recovery {
    private let directory: String
    private let fileSystem: any FileSystem
    /// Recovery returns only the entries after this index.
    private let after: LogIndex
    private let options: WALOptions
    /// How the segments are opened. `examine` alone needs no right to write.
    var mode = OpenMode.readWrite

    private var segments: [Segment] = []
    private var map = LogMap(base: .zero, knowsTerm: true)
    /// True if the log may begin before the oldest segment's base. This is so when older segments were deleted and no
    /// restart record followed: an entry can then replace entries of the deleted segments.
    private var isBaseMovable = false
    private var hardState = HardState()
    private var entries: [Entry] = []
    /// The end of the valid records in the current segment, and the checksum of the last one.
    private var offset = 0
    private var chain: UInt32 = 0
    /// The offset up to which the current segment is known to have been synced.
    private var syncedOffset = 0
    private var mark: SyncMark?

    init(_ directory: String, _ fileSystem: any FileSystem, after: LogIndex, options: WALOptions) {
        self.directory = directory
        self.fileSystem = fileSystem
        self.after = after
        self.options = options
    }

    /// Reads and checks all segments without changing them.
    mutating func examine(expecting: WALMetadata?) throws(WALError) -> WALExamination {
        guard try WriteAheadLog.exists(in: directory, fileSystem) else {
            throw refuse(.notFound, "the directory contains no log", directory)
        }

        mark = try io { () throws(IOError) in try SyncMark.read(in: directory, fileSystem) }

        for name in try segmentNames() {
            let (segment, checksum) = try openSegment(name, expecting: expecting)
            if let last = segments.last {
                try checkLink(from: last, to: segment)
            } else {
                map = LogMap(base: segment.header.base, knowsTerm: segment.header.knowsBaseTerm)
                hardState = segment.header.hardState
                isBaseMovable = segment.header.sequence > 1
            }

            segments.append(segment)
            chain = checksum
            try readRecords(of: segment)
            try checkLength(of: segment)
        }

        let last = segments[segments.count - 1]
        try checkMark(last)

        let reader = SegmentReader(last.file, size: last.size, salt: last.salt)
        var tail = TailExamination(reader, at: offset, isRecycled: last.header.isRecycled)
        let damage = try io { () throws(IOError) in try tail.examine() }
        if let damage { throw refuse(.corrupt, damage, last.path, offset) }

        try checkResult(last)
        return WALExamination(
            metadata: last.header.metadata, lastIndex: map.last, term: map.term(at: after),
            hardState: hardState, entries: entries, tornBytes: tail.tornBytes)
    }

    /// Checks all segments, repairs a torn tail, and returns the open log.
    mutating func run(
        expecting: WALMetadata?
    ) throws(WALError) -> (log: WriteAheadLog, recovered: WALRecovered) {
        let tornBytes = try examine(expecting: expecting).tornBytes
        let last = segments[segments.count - 1]
        try repair(last, tornBytes: tornBytes, SegmentReader(last.file, size: last.size, salt: last.salt))

        let pageStart = options.geometry.pageStart(offset)
        let lastPage = try io { () throws(IOError) in try last.file.read(count: offset - pageStart, at: pageStart) }

        let log = WriteAheadLog(
            fileSystem, directory, options, last.header, segments: segments, map: map, hardState: hardState,
            offset: offset, chain: chain, lastPage: lastPage)
        log.markSynced()

        let recovered = WALRecovered(
            metadata: last.header.metadata, hardState: hardState, entries: entries, firstIndex: log.firstIndex,
            lastIndex: log.lastIndex, tornBytes: tornBytes,
            tornAt: tornBytes > 0 ? "\(last.path) at offset \(offset)" : nil)
        return (log, recovered)
    }

    // MARK: Files

    private func segmentNames() throws(WALError) -> [String] {
        let names = try io { () throws(IOError) in try fileSystem.list(directory) }.filter { $0.hasSuffix(".wal") }
        var expected: UInt64?
        for name in names {
            guard let sequence = SegmentHeader.parse(fileName: name)?.sequence else {
                throw refuse(.wrongMagic, "the file name is not that of a segment", path(name))
            }
            if let expected, sequence != expected {
                throw refuse(.missingSegment, "segment \(expected) is missing before segment \(sequence)", path(name))
            }
            expected = sequence + 1
        }
        return names
    }

    private func openSegment(
        _ name: String, expecting: WALMetadata?
    ) throws(WALError) -> (segment: Segment, checksum: UInt32) {
        let path = path(name)
        let file = try io { () throws(IOError) in try fileSystem.open(path, mode) }
        let size = try io { () throws(IOError) in try file.size() }
        guard size >= SegmentHeader.bytes else { throw refuse(.corrupt, "segment is too short", path, 0) }

        let sector = try io { () throws(IOError) in
            try Bytes(count: SegmentHeader.bytes) { buffer throws(IOError) in _ = try file.read(into: buffer, at: 0) }
        }

        let header: SegmentHeader
        let checksum: UInt32
        do throws(WALError) {
            (header, checksum) = try sector.withUnsafeBytes { bytes throws(WALError) in try SegmentHeader.decode(bytes)
            }
        } catch {
            throw refuse(error.code, error.message, path, error.offset)
        }

        if let expected = expecting ?? segments.last?.header.metadata, header.metadata != expected {
            let found = header.metadata
            throw refuse(
                .wrongMember,
                "segment of cluster \(found.clusterID.hex()), member \(found.memberID), "
                    + "expected cluster \(expected.clusterID.hex()), member \(expected.memberID)", path)
        }
        guard header.fileName == name else {
            throw refuse(.corrupt, "the file was renamed: its segment header belongs to \(header.fileName)", path, 0)
        }

        return (Segment(header: header, path: path, file: file, size: size), checksum)
    }

    /// Checks that `next` continues the checksum chain and the entries of `last`.
    private func checkLink(from last: Segment, to next: Segment) throws(WALError) {
        let header = next.header
        guard header.previous == chain, header.logSalt == last.header.logSalt else {
            throw refuse(
                .corrupt, "a record is damaged or missing: the next segment, \(header.fileName), follows other records",
                last.path, offset)
        }

        // Records with equal bodies, such as marks, have equal checksums. So the chain alone can miss the loss of the
        // records between two of them.
        let termMatches = !header.knowsBaseTerm || (map.term(at: map.last) ?? header.base.term) == header.base.term
        guard header.base.index == map.last, termMatches, header.hardState == hardState else {
            throw refuse(.corrupt, "the segment does not continue the previous one", next.path, 0)
        }
    }

    // MARK: Records

    /// Reads the records of a segment up to the first one that does not continue the checksum chain.
    private mutating func readRecords(of segment: Segment) throws(WALError) {
        let reader = SegmentReader(segment.file, size: segment.size, salt: segment.salt, windowBytes: 1 << 20)
        offset = SegmentHeader.bytes
        syncedOffset = offset

        while true {
            let record = try io { () throws(IOError) in try reader.record(at: offset) }
            guard case .valid(let header, let body) = record, header.previous == chain else { return }
            guard Int(header.synced) <= offset else {
                throw refuse(.corrupt, "a record names a synced offset after itself", segment.path, offset)
            }

            try checkMark(in: segment)
            try apply(header, body, in: segment)

            syncedOffset = max(syncedOffset, Int(header.synced))
            chain = header.checksum
            offset += header.extent
        }
    }

    private mutating func apply(
        _ header: RecordHeader, _ body: UnsafeRawBufferPointer, in segment: Segment
    ) throws(WALError) {
        let isWellFormed =
            switch RecordType(rawValue: header.type) {
            case .entry: try applyEntry(header, body, in: segment)
            case .hardState: apply(HardState(body, at: 0))
            case .restart: applyRestart(body)
            case .mark: true
            case nil: false
            }
        if !isWellFormed { throw refuse(.corrupt, "a record is malformed", segment.path, offset) }
    }

    private mutating func apply(_ state: HardState?) -> Bool {
        guard let state else { return false }
        hardState = state
        return true
    }

    private mutating func applyRestart(_ body: UnsafeRawBufferPointer) -> Bool {
        guard apply(HardState(body, at: 16)) else { return false }
        let position = EntryID(term: Term(body.number(at: 8)), index: LogIndex(body.number(at: 0)))
        map = LogMap(base: position, knowsTerm: true)
        isBaseMovable = false
        entries = []
        return true
    }

    /// Adds an entry record to the map and to the recovered entries. Returns false if the record is malformed.
    private mutating func applyEntry(
        _ header: RecordHeader, _ body: UnsafeRawBufferPointer, in segment: Segment
    ) throws(WALError) -> Bool {
        guard body.count >= 16 else { return false }
        let index = LogIndex(body.number(at: 0))
        if index <= map.base, index > .zero, isBaseMovable {
            // The entry replaces one of a deleted segment, and with it all entries read so far.
            map = LogMap(base: EntryID(term: .zero, index: LogIndex(index.rawValue - 1)), knowsTerm: false)
        }

        guard index > map.base, index <= map.last.advanced(by: 1) else {
            throw refuse(
                .corrupt, "entry \(index.rawValue) follows entry \(map.last.rawValue)", segment.path, offset)
        }
        guard EntryKind(rawValue: header.kind) != nil else {
            throw refuse(
                .wrongVersion, "entry \(index.rawValue) has kind \(header.kind), which this build does not know",
                segment.path, offset)
        }

        if index > after {
            guard let entry = Entry(header, body) else { return false }
            if let first = entries.first {
                let end = first.index.rawValue + UInt64(entries.count)
                let replacesEntries = index.rawValue < end
                if replacesEntries { entries.removeLast(Int(end - max(index, first.index).rawValue)) }
            }
            entries.append(entry)
        } else {
            // The entry replaces an earlier one, and so removes all entries after that one.
            entries = []
        }

        map.append(
            index, Term(body.number(at: 8)), sequence: segment.header.sequence, offset: offset,
            stride: options.indexStrideBytes)
        return true
    }

    // MARK: End of the log

    /// Checks that the segment has its original length. A segment is preallocated before it gets its final name, so a
    /// crash never leaves a shorter one.
    private func checkLength(of segment: Segment) throws(WALError) {
        let originalSize = segment.header.size
        // Early versions did not store the length. Their segments are all a multiple of 4096 bytes long.
        let isTruncated = segment.size < originalSize || segment.size % 4096 != 0
        guard isTruncated else { return }

        let length = originalSize > 0 ? "\(originalSize) bytes long" : "made longer"
        throw refuse(
            .corrupt, "the segment's end was cut off: it was \(length) and has \(segment.size) bytes; \(loss)",
            segment.path, segment.size)
    }

    /// Checks that the log reaches as far as the sync mark says.
    private func checkMark(_ last: Segment) throws(WALError) {
        guard let mark, mark.logSalt == last.header.logSalt else { return }
        if mark.sequence > last.header.sequence {
            throw refuse(
                .missingSegment, "segment \(mark.sequence) is missing after segment \(last.header.sequence); \(loss)",
                last.path)
        }
        if mark.sequence == last.header.sequence, mark.offset > offset {
            throw refuse(.corrupt, "the log was synced up to offset \(mark.offset); \(loss)", last.path, offset)
        }
    }

    /// Checks that the record before the mark's offset is the one that was there when the mark was written.
    private func checkMark(in segment: Segment) throws(WALError) {
        guard let mark, offset == mark.offset else { return }
        let isMarkedSegment = mark.sequence == segment.header.sequence && mark.logSalt == segment.header.logSalt
        guard isMarkedSegment, chain != mark.chain else { return }

        throw refuse(.corrupt, "the last synced record is not the one in the log", segment.path, offset)
    }

    /// Names the lost entries, for error messages.
    private var loss: String {
        let first = map.last.rawValue + 1
        guard let mark, mark.last.rawValue >= first else { return "what followed entry \(map.last.rawValue) is lost" }
        return first == mark.last.rawValue
            ? "entry \(first) is lost" : "entries \(first) to \(mark.last.rawValue) are lost"
    }

    /// Checks that the log contains the last committed entry, and that it begins no later than the store needs.
    private func checkResult(_ last: Segment) throws(WALError) {
        guard hardState.commit <= map.last else {
            throw refuse(
                .corrupt, "entry \(hardState.commit.rawValue) was committed, but the log ends at \(map.last.rawValue)",
                last.path, offset)
        }
        if map.base > after {
            throw refuse(
                .gap,
                "the log begins after entry \(map.base.rawValue), but the store has applied only \(after.rawValue)",
                segments[0].path)
        }
    }

    /// Zeroes the torn tail, and writes the records after the last known sync again. A failed sync may have left those
    /// records in the page cache, marked as clean although they never reached the disk.
    private func repair(_ last: Segment, tornBytes: Int, _ reader: SegmentReader) throws(WALError) {
        try io { () throws(IOError) in
            var start = syncedOffset
            while start < offset {
                let count = min(1 << 20, offset - start)
                guard let bytes = try reader.bytes(at: start, count: count) else {
                    invariantFailed("the log's end moved")
                }
                try last.file.write(bytes, at: start)
                start += count
            }

            if tornBytes >= RecordHeader.bytes {
                // Zero the last byte of the torn header first. If the repair is interrupted later, the next recovery
                // must not take the header for one that was written whole and damaged afterwards.
                try last.file.writeZeros(1, at: offset + RecordHeader.bytes - 1)
            }
            try last.file.writeZeros(tornBytes, at: offset)

            do throws(IOError) { try last.file.syncData() } catch {
                markTorn(last, bytes: tornBytes)
                throw error
            }

            // An earlier process may have died before it synced the directory.
            try fileSystem.syncDirectory(directory)
        }
    }

    /// Writes a nonzero byte after the torn tail, if the disk allows it. After a failed sync, the zeros may be only in
    /// the page cache. The byte makes the next recovery write them again.
    private func markTorn(_ last: Segment, bytes: Int) {
        // A header's last byte is never at a multiple of 8, so this byte cannot make a torn header look complete.
        let end = (offset + bytes + 7) & ~7
        guard bytes > 0, end < last.size else { return }
        Bytes([1]).withUnsafeBytes { try? last.file.write($0, at: end) }
    }

    // MARK: Helpers

    private func path(_ name: String) -> String { "\(directory)/\(name)" }

    private func io<Value>(_ body: () throws(IOError) -> Value) throws(WALError) -> Value {
        do throws(IOError) { return try body() } catch {
            if error.isDamage { throw WALError(unreadable: error) }
            throw WALError(.failed, "the log cannot be read or repaired", file: directory, cause: error)
        }
    }

    private func refuse(_ code: WALError.Code, _ message: String, _ file: String, _ offset: Int? = nil) -> WALError {
        WALError(code, message, file: file, offset: offset)
    }
}
