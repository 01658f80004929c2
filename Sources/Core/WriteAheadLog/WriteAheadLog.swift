import MartletIOInterfaces
package import MartletPrimitives

// Purpose: the Raft log on disk. It stores entries and the hard state, syncs them on demand, reads entries back, and
// removes old ones.
//
// Owner thread: the log thread. The thread that creates or opens the log owns it until the log thread calls
// `adoptByCurrentThread()`. Every entry point asserts the owner. The log has no locks, no clock and no randomness, and
// does I/O only through `FileSystem`.
//
// Invariants: records appended before a successful `sync()` survive a crash, in order. Nothing appears in the log that
// was not appended. A failed write or sync stops the log permanently (`failure`). A batch lies in one segment.
// A segment is complete and synced before the next one gets its name.
//
// An append writes whole blocks, so that the kernel need not read them first (AppendBuffer.swift). It repeats the
// synced records of its first block byte for byte. The kernel sends whole blocks to the disk in any case, so this
// exposes no further record to a torn write.
//
// FILE FORMAT, version 1. All numbers are little-endian, checksums are CRC-32C. The log is a directory of segments
// named `SEQUENCE-FIRSTINDEX.wal`, whose sequences have no gap. `next.spare` is prepared as the next segment and holds
// no records.
//
// A segment's file is preallocated; SegmentSizing.swift chooses the size. The first sector of 512 bytes is the header
// (`SegmentHeader` in RecordFormat.swift):
//
//      0  u64  magic "MRTLWAL\0"            48  u64  base: the last index before this segment
//      8  u32  format version               56  u64  its term
//     12  u32  flags: 1 recycled file,      64  u64  hard state before this segment: term
//              2 the base's term is known   72  u64    vote
//     16  u64  sequence, from 1             80  u64    commit
//     24  u64  cluster id                   88  u64  checksum of the last record of the segment before, 0 in the first
//     32  u64  member id                    96  u64  the file's length, 0 in segments of earlier versions; then zeros
//     40  u64  the log's random salt       508  u32  checksum of bytes 0..<508
//
// From byte 512 records follow, each at a multiple of 8:
//
//      0  u32  checksum of bytes 4 to the end, padding included, seeded with the complement of the segment's salt
//      4  u32  checksum of the previous record; in the first record, of the segment header
//      8  u32  length of the body
//     12  u8   type (`RecordType`)
//     13  u8   the entry's kind (`EntryKind`); 0 in other records
//     14  u16  0
//     16  u32  synced: the offset up to which this segment was synced when the record was written
//     20  u32  checksum of bytes 4..<20, seeded with the segment's salt
//     24       the body, then zeros to a multiple of 8
//
// An entry replaces an earlier entry with the same index, and removes all entries after that one.
//
// RECOVERY reads all segments, the oldest first, and follows the chain of checksums. If the chain ends in a segment
// that has a successor, the successor's header must name the last checksum, the last entry and the hard state.
// Otherwise a synced record is lost, and the log is corrupt. Only padding and shutdown records can be lost there
// unnoticed. If the chain ends in the last segment, at offset X, recovery searches the rest of the file in steps of 8
// bytes for records of this segment:
//
// - A record whose `synced` is past X proves that the bytes at X had been synced. The log is corrupt.
// - In a file that was not recycled, unwritten sectors are zero. If the record at X has no sector of zeros and does not
//   end in a zero, it was written completely and changed afterwards. The log is corrupt.
// - Otherwise the bytes at X are a torn tail: an append that was not synced before a crash. They are zeroed.
//
// Three more checks tell a lost tail from a torn one, and refuse the log if synced records are lost:
//
// - A segment must be as long as its header says, because a crash does not shorten a file.
// - The log must reach as far as `synced.mark` says (SyncMark.swift).
// - The last entry must not be before the commit index.
//
// Damage to a synced record goes unnoticed only if all of this is true: a power failure also took the newest sync mark,
// nothing was appended after the record's sync, and either the file was recycled or the record contains a sector of
// zeros or ends in a zero. After a clean shutdown no damage goes unnoticed, because `close()` appends a record. A
// sector of 512 bytes is assumed to be written completely or not at all.
//
// A failed sync can leave bytes in the page cache that never reach the disk. So recovery writes all records after the
// last known sync again, and syncs them, before it returns the log.

/// The Raft log on disk. The head of this file describes the owner thread, the file format and recovery.
package final class WriteAheadLog {
    package enum SyncPhase { case began, ended }

    let fileSystem: any FileSystem
    let directory: String
    let options: WALOptions
    /// The cluster and the member that the log belongs to.
    package let metadata: WALMetadata
    let logSalt: UInt64
    private var owner = OwnerThread()

    /// The segments of the log, oldest first. Records are appended to the last one.
    var segments: [Segment]
    var map: LogMap
    /// The newest hard state appended.
    package internal(set) var hardState: HardState
    /// The end of the last record, as an offset in the last segment.
    var offset: Int
    /// The checksum of the last record, which the next record repeats.
    var chain: UInt32
    /// The offset up to which the last segment is synced.
    var syncedOffset: Int
    var spare: Spare?
    /// True if an earlier process may have left a spare file that `spare` does not know.
    var mayFindSpare = true
    /// The open file of the sync mark; nil before the first mark and after a failed write.
    var markFile: (any File)?
    let sizing: SegmentSizing
    var batch: AppendBuffer
    /// Called before and after the `fdatasync` of appended records, so that an owner with a clock can measure it.
    package var onSync: ((SyncPhase) -> Void)?
    /// The error that stopped the log; nil while the log works.
    package internal(set) var failure: WALError?
    private var isClosed = false
    /// Totals since the log was created or opened.
    package internal(set) var statistics = WALStatistics()

    /// - Parameter lastPage: The last segment's bytes before `offset`, from the start of that page.
    init(
        _ fileSystem: any FileSystem, _ directory: String, _ options: WALOptions, _ header: SegmentHeader,
        segments: [Segment], map: LogMap, hardState: HardState, offset: Int, chain: UInt32, lastPage: Bytes
    ) {
        self.fileSystem = fileSystem
        self.directory = directory
        self.options = options
        sizing = SegmentSizing(options)
        metadata = header.metadata
        logSalt = header.logSalt
        self.segments = segments
        self.map = map
        self.hardState = hardState
        self.offset = offset
        self.chain = chain
        syncedOffset = offset
        batch = AppendBuffer(options.geometry)
        batch.resume(at: offset, after: lastPage)
    }

    deinit { batch.deallocate() }

    // MARK: State

    /// The first entry that can be read; one past `lastIndex` if the log holds none.
    package var firstIndex: LogIndex { map.base.advanced(by: 1) }
    /// The last entry appended, not necessarily synced.
    package var lastIndex: LogIndex { map.last }
    /// The size of all files in bytes, with the one that is prepared for the next segment.
    package var bytesOnDisk: Int { segments.reduce(spare?.size ?? 0) { $0 + $1.size } }
    package var segmentCount: Int { segments.count }
    /// True if records were appended since the last `sync()`.
    package var hasUnsynced: Bool { syncedOffset < offset }

    /// The term of the entry at `index`, or nil if the log does not hold it. The term of the position before the first
    /// entry is usually known as well. Does not read files.
    package func term(at index: LogIndex) -> Term? { map.term(at: index) }

    /// Makes the calling thread the owner. The log thread calls this once, before any other call, if another thread
    /// opened the log.
    package func adoptByCurrentThread() { owner.adopt() }

    // MARK: Appending

    /// Appends entries, followed by the hard state, with one write. They are not durable before `sync()`.
    ///
    /// The indexes of the entries are contiguous. The first index is at most `lastIndex + 1`, and after the commit
    /// index. If it exists already, the new entries replace that entry and all after it. The hard state's commit index
    /// is at most the last entry. A violation stops the process.
    ///
    /// Errors: `.noSpace` and `.batchTooLarge`, with nothing written and the log still usable; `.failed`; `.closed`.
    @_specialize(where Entries == [Entry])
    package func append<Entries: Collection<Entry>>(
        _ entries: Entries, hardState: HardState? = nil
    ) throws(WALError) {
        var bytes = hardState == nil ? 0 : Self.hardStateExtent
        for entry in entries { bytes += Self.extent(of: entry) }
        try beginBatch(bytes)
        if bytes == 0 { return }

        for entry in entries { encode(entry) }
        if let hardState { encode(hardState) }
        try writeBatch()
    }

    /// Removes all entries, so that the next one follows `position`. The caller has a durable snapshot of `position`.
    /// The hard state's commit index is at most `position.index`. The change is not durable before `sync()`. Throws the
    /// errors of `append`.
    package func restart(after position: EntryID, hardState: HardState) throws(WALError) {
        invariant(hardState.commit <= position.index, "a log restarted behind its commit index")

        try beginBatch(RecordHeader.extent(body: 40))
        seal(.restart, bodyBytes: 40) { body in
            body.store(position.index.rawValue, at: 0)
            body.store(position.term.rawValue, at: 8)
            Self.store(hardState, in: body, at: 16)
        }

        self.hardState = hardState
        map = LogMap(base: position, knowsTerm: true)
        try writeBatch()
    }

    /// Makes all appended records durable with one `fdatasync`. Does nothing if there are none. After an error the
    /// process must stop.
    package func sync() throws(WALError) {
        try enter()
        if !hasUnsynced { return }

        try padBlock()
        onSync?(.began)
        do throws(IOError) { try segments[segments.count - 1].file.syncData() } catch { throw fail(error) }
        onSync?(.ended)

        syncedOffset = offset
        statistics.syncs += 1
        markSynced()
    }

    /// Syncs the log, appends a record that marks a clean shutdown, and closes the files. If the log has failed, only
    /// closes the files and throws no error.
    package func close() throws(WALError) {
        if isClosed { return }
        defer { isClosed = true }

        if failure == nil {
            let extent = RecordHeader.extent(body: 0)
            if extent <= segments[segments.count - 1].size - offset {
                // Sync before the mark, so that its `synced` field covers all earlier records.
                try sync()
                try beginBatch(extent)
                seal(.mark, bodyBytes: 0) { _ in }
                try writeBatch()
            }
            try sync()
        }

        do throws(IOError) {
            for segment in segments { try segment.file.close() }
            try spare?.file.close()
            try markFile?.close()
        } catch {
            if failure == nil { throw fail(error) }
        }
    }

    // MARK: The batch

    private static var hardStateExtent: Int { RecordHeader.extent(body: 24) }

    private static func extent(of entry: Entry) -> Int {
        RecordHeader.extent(body: 16 + entry.payload.count)
    }

    /// Checks that the log is usable, and starts a new segment if the batch does not fit into the current one.
    private func beginBatch(_ bytes: Int) throws(WALError) {
        try enter()
        if bytes > segments[segments.count - 1].size - offset { try roll(for: bytes) }
        batch.begin(bytes)
    }

    private func encode(_ entry: Entry) {
        let index = entry.index
        invariant(index <= map.last.advanced(by: 1), "an append leaves a gap in the log")
        invariant(index > map.base && index > hardState.commit, "an append replaces a committed entry")

        let recordOffset = offset + batch.count
        map.append(
            index, entry.term, sequence: segments[segments.count - 1].header.sequence, offset: recordOffset,
            stride: options.indexStrideBytes)

        seal(.entry, kind: entry.kind.rawValue, bodyBytes: 16 + entry.payload.count) { body in
            body.store(index.rawValue, at: 0)
            body.store(entry.term.rawValue, at: 8)
            entry.payload.withUnsafeBytes { payload in
                UnsafeMutableRawBufferPointer(rebasing: body[16...]).copyMemory(from: payload)
            }
        }
    }

    private func encode(_ hardState: HardState) {
        invariant(hardState.commit <= map.last, "a commit index past the end of the log")
        seal(.hardState, bodyBytes: 24) { Self.store(hardState, in: $0, at: 0) }
        self.hardState = hardState
    }

    /// Fills the rest of the current block with a mark; see `WALOptions.paddedBytesMax`. The segment keeps room for the
    /// record that `close()` appends.
    private func padBlock() throws(WALError) {
        let blockBytes = 4096
        let rest = -offset & (blockBytes - 1)
        guard rest >= RecordHeader.bytes, rest < options.paddedBytesMax else { return }

        let isSmallSync = offset - syncedOffset < blockBytes
        guard isSmallSync, offset + rest < segments[segments.count - 1].size else { return }

        batch.begin(rest)
        seal(.mark, bodyBytes: rest - RecordHeader.bytes) { $0.initializeMemory(as: UInt8.self, repeating: 0) }
        try writeBatch()
    }

    private func writeBatch() throws(WALError) {
        let batchBytes = batch.count
        do throws(IOError) { try batch.write(to: segments[segments.count - 1], at: offset) } catch { throw fail(error) }

        offset += batchBytes
        statistics.bytesWritten += UInt64(batchBytes)
        statistics.writes += 1

        try zeroAhead(batchBytes: batchBytes)
    }

    /// Adds a record to the batch; `fill` writes all of the body.
    private func seal(
        _ type: RecordType, kind: UInt8 = 0, bodyBytes: Int, _ fill: (UnsafeMutableRawBufferPointer) -> Void
    ) {
        let record = batch.add(RecordHeader.extent(body: bodyBytes))
        // The padding is in the last eight bytes, and must be zero.
        record.store(UInt64(0), at: record.count - 8)

        let end = RecordHeader.bytes + bodyBytes
        fill(UnsafeMutableRawBufferPointer(rebasing: record[RecordHeader.bytes..<end]))

        chain = RecordHeader.seal(
            record, type: type, kind: kind, length: bodyBytes, previous: chain, synced: syncedOffset,
            salt: segments[segments.count - 1].salt)
    }

    private static func store(_ hardState: HardState, in body: UnsafeMutableRawBufferPointer, at offset: Int) {
        body.store(hardState.term.rawValue, at: offset)
        body.store(hardState.vote.rawValue, at: offset + 8)
        body.store(hardState.commit.rawValue, at: offset + 16)
    }

    // MARK: Failure

    /// Asserts that the caller is the owner thread. Throws if the log has failed or is closed.
    func enter() throws(WALError) {
        invariant(owner.isCurrent, "the write-ahead log was called off its owner thread")
        if let failure { throw failure }
        if isClosed { throw WALError(.closed, "the log is closed", file: directory) }
    }

    /// Stops the log after a failed write or sync: every later call throws the returned error.
    func fail(_ error: IOError) -> WALError {
        let failure = WALError(.failed, "the file system failed, the log is stopped", cause: error)
        self.failure = failure
        return failure
    }
}
