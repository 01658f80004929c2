import MartletIOInterfaces
package import MartletPrimitives

/// A segment of the log and its open file.
struct Segment {
    var header: SegmentHeader
    var path: String
    var file: any File
    /// The file's length in bytes.
    var size: Int
    /// The seed for the checksums of the segment's records.
    var salt: UInt32
    /// The offset up to which the file is known to have been written, with records or with zeros.
    var writtenBytes = 0

    init(header: SegmentHeader, path: String, file: any File, size: Int) {
        self.header = header
        self.path = path
        self.file = file
        self.size = size
        salt = header.salt
    }
}

/// The preallocated file that becomes the next segment. Recovery does not take it for a segment, because of its name.
struct Spare {
    static let fileName = "next.spare"

    var file: any File
    var size: Int
    /// The offset up to which the file is known to have been written. See `Segment.writtenBytes`.
    var writtenBytes = 0
    /// True if the file holds bytes of an old segment.
    var isRecycled: Bool
}

extension WriteAheadLog {
    /// The largest segment in bytes, and so the limit of a batch.
    static let segmentBytesMax = 1 << 30

    // MARK: Reserving the next segment

    /// True if space for the next segment is reserved.
    package var isNextSegmentReserved: Bool { spare != nil }

    /// The number of bytes that can be appended without new space from the file system, by batches that fit into a
    /// segment.
    package var reservedBytes: Int {
        segments[segments.count - 1].size - offset + (spare.map { $0.size - SegmentHeader.bytes } ?? 0)
    }

    /// The usual minimum size of a segment in bytes. A segment is smaller only if the disk has no room for this size.
    /// On a full disk, the member refuses writes when less than this is reserved, so that room remains for the entries
    /// that cannot be refused.
    package var segmentBytesMin: Int { sizing.least }

    /// The free space of the file system in bytes. If it is unknown, `Int.max`, so that the log tries to write.
    var freeBytes: Int {
        let free = try? fileSystem.freeBytes(directory)
        return free.map { Int(clamping: $0) } ?? .max
    }

    /// Reserves the file of the next segment in advance, if the file system has space to spare.
    ///
    /// Errors: `.noSpace` if there is no space to spare, the log stays usable; `.failed`; `.closed`.
    package func reserveNextSegment() throws(WALError) {
        try enter()
        do throws(IOError) { try adoptSpare() } catch { throw refuseSpare(error) }
        if spare != nil { return }

        let free = freeBytes
        let bytes = sizing.segment(free: free)
        guard free - bytes >= sizing.reserve else {
            throw WALError(.noSpace, "no space to spare for the next segment", file: directory)
        }
        try reserveSpare(bytes: bytes)
    }

    /// Reuses the spare file that an earlier process left. Deletes it if it is incomplete or too large for the free
    /// space. Looks for the file again only after `removeSpare`, which may have failed to delete it.
    private func adoptSpare() throws(IOError) {
        guard mayFindSpare, spare == nil else { return }

        let path = path(Spare.fileName)
        if try fileSystem.exists(path) {
            let size = try fileSystem.size(path)
            let hasUsableSize = size % 4096 == 0 && size >= sizing.least && size <= sizing.segment(free: freeBytes)
            if hasUsableSize {
                let file = try fileSystem.open(path, .readWrite)

                // A file can have its length without its blocks, or with blocks that a failed sync lost. Reserve it
                // again and write its last block, so that the next sync makes it durable.
                try file.preallocate(size)
                let lastBlock = options.geometry.blockStart(size - 1)
                try file.writeZeros(size - lastBlock, at: lastBlock)

                // The file may have been an old segment, so its content is not known to be zeros.
                spare = Spare(file: file, size: size, isRecycled: true)
            } else {
                try fileSystem.remove(path)
            }
        }

        mayFindSpare = false
    }

    /// Ensures that the spare file has at least `bytes` bytes, all of them reserved.
    private func reserveSpare(bytes: Int) throws(WALError) {
        if let spare, spare.size >= bytes { return }

        do throws(IOError) {
            try adoptSpare()
            if let spare, spare.size >= bytes { return }

            var next: Spare
            if let spare {
                next = spare
            } else {
                let file = try fileSystem.open(path(Spare.fileName), .createExclusive)
                next = Spare(file: file, size: 0, isRecycled: false)
                spare = next
            }

            try next.file.preallocate(bytes)
            next.size = bytes
            spare = next
        } catch {
            throw refuseSpare(error)
        }
    }

    /// Handles an error while a spare file is reserved. Without space, the file is deleted and the log stays usable.
    private func refuseSpare(_ error: IOError) -> WALError {
        let failure = failUnlessNoSpace(error)
        if failure.code == .noSpace { removeSpare() }
        return failure
    }

    private func removeSpare() {
        // Ignore errors: a file that remains is found when the next one is reserved.
        try? spare?.file.close()
        spare = nil
        mayFindSpare = true
        try? fileSystem.remove(path(Spare.fileName))
    }

    /// Writes zeros after the last batch, if the batch was small and has reached unwritten blocks. See
    /// `WALOptions.zeroedAheadBytes`.
    func zeroAhead(batchBytes: Int) throws(WALError) {
        let last = segments.count - 1
        let count = options.zeroedAheadBytes
        let reachesUnwrittenBlocks = offset > segments[last].writtenBytes
        let isSmallBatch = batchBytes <= count / 8
        guard reachesUnwrittenBlocks, isSmallBatch, offset + count <= segments[last].size else { return }

        // The batch has already filled its last block with zeros.
        let start = options.geometry.blockEnd(offset)
        let end = min(options.geometry.blockEnd(offset + count), segments[last].size)
        do throws(IOError) { try segments[last].file.writeZeros(max(0, end - start), at: start) } catch {
            // A full disk is ignored, because the zeros are only an optimization.
            guard error.isNoSpace else { throw fail(error) }
        }
        segments[last].writtenBytes = offset + count
    }

    // MARK: Starting a segment

    /// Ends the current segment and starts the next one, which has space for a batch of `bytes` bytes. A full disk
    /// changes nothing in the log, because the spare file becomes a segment only by the rename at the end.
    func roll(for bytes: Int) throws(WALError) {
        let needed = SegmentHeader.bytes + bytes
        guard needed <= Self.segmentBytesMax else {
            throw WALError(.batchTooLarge, "a batch of \(bytes) bytes does not fit in a segment", file: directory)
        }

        try reserveSpare(forBatch: SegmentSizing.rounded(needed))
        guard let next = spare else { invariantFailed("no spare segment after it was reserved") }
        try sync()

        let header = SegmentHeader(
            sequence: segments[segments.count - 1].header.sequence + 1, metadata: metadata, logSalt: logSalt,
            previous: chain, isRecycled: next.isRecycled,
            base: EntryID(term: map.term(at: map.last) ?? .zero, index: map.last),
            knowsBaseTerm: map.term(at: map.last) != nil, hardState: hardState, size: next.size)
        let path = path(header.fileName)

        let written: (sector: Bytes, checksum: UInt32)
        // The spare file is not used again after an error. A failed sync may have lost the file's length, and another
        // sync would not restore it.
        do throws(IOError) { written = try Self.write(header, to: next.file, options.geometry) } catch {
            throw refuseSpare(error)
        }
        do throws(IOError) { try fileSystem.rename(self.path(Spare.fileName), to: path) } catch {
            throw failUnlessNoSpace(error)
        }
        do throws(IOError) { try fileSystem.syncDirectory(directory) } catch { throw fail(error) }

        spare = nil
        next.file.path = path
        segments.append(Segment(header: header, path: path, file: next.file, size: next.size))
        segments[segments.count - 1].writtenBytes = next.writtenBytes

        offset = SegmentHeader.bytes
        syncedOffset = offset
        chain = written.checksum
        batch.resume(at: offset, after: written.sector)

        statistics.segmentsStarted += 1
        markSynced(durably: true)
    }

    /// Reserves a segment of at least `needed` bytes. Tries the size that suits the free space, then the smallest size,
    /// then `needed`.
    private func reserveSpare(forBatch needed: Int) throws(WALError) {
        if let spare, spare.size >= needed { return }

        var refused = Int.max
        for bytes in [sizing.segment(free: freeBytes), sizing.least, 0] {
            let bytes = max(bytes, needed)
            if bytes >= refused { continue }
            do throws(WALError) { return try reserveSpare(bytes: bytes) } catch {
                guard error.code == .noSpace, bytes > needed else { throw error }
                refused = bytes
            }
        }
    }

    /// Writes and syncs the header, with zeros in the rest of its block.
    static func write(
        _ header: SegmentHeader, to file: any File, _ geometry: DiskGeometry
    ) throws(IOError) -> (sector: Bytes, checksum: UInt32) {
        var checksum: UInt32 = 0
        let sector = Bytes(count: SegmentHeader.bytes) { checksum = header.encode(into: $0) }
        let rest = [UInt8](repeating: 0, count: min(geometry.blockBytes, header.size) - sector.count)

        try Bytes(sector.array + rest).withUnsafeBytes { bytes throws(IOError) in try file.write(bytes, at: 0) }
        try file.syncData()
        return (sector, checksum)
    }

    // MARK: Removing old segments

    /// Removes the oldest segments whose entries are all at or before `index`. The caller has these entries in a
    /// durable store. Keeps up to `retainedBytes` of them for lagging followers, but at most half of the free space.
    /// The newest hard state is kept always.
    ///
    /// Errors: `.failed`, `.closed`.
    package func truncatePrefix(through index: LogIndex) throws(WALError) {
        try truncatePrefix(through: index) { sizing.retained(free: freeBytes) }
    }

    /// Releases disk space when it runs out. Removes all segments whose entries are at or before `index`, without
    /// retaining any for followers. If the disk is nearly full, also deletes a spare file that is larger than
    /// necessary. Returns whether anything was released.
    ///
    /// Errors: `.failed`, `.closed`.
    package func releaseSpace(through index: LogIndex) throws(WALError) -> Bool {
        try enter()
        let before = (segments.count, spare?.size)
        if let spare, spare.size > sizing.least, sizing.isScarce(free: freeBytes) { removeSpare() }
        try truncatePrefix(through: index) { 0 }
        return (segments.count, spare?.size) != before
    }

    /// Removes a damaged segment and all older ones, so that the next recovery does not read the damage. Appends go to
    /// a new segment, and the old ones are deleted when all their entries are at or before `index`. Call this function
    /// again until it returns true.
    ///
    /// Errors: `.noSpace`, the log stays usable; `.failed`; `.closed`.
    package func retire(segment sequence: UInt64, through index: LogIndex) throws(WALError) -> Bool {
        try enter()
        if segments[segments.count - 1].header.sequence == sequence { try roll(for: 0) }

        let retired = segments.dropLast().prefix { $0.header.sequence <= sequence }
        guard let last = retired.last else { return true }
        guard map.lastIndex(through: last.header.sequence) <= index else { return false }

        // `truncatePrefix` explains both syncs. No file is reused, because a bad sector would stay in it.
        try sync()
        for segment in retired {
            do throws(IOError) {
                try segment.file.close()
                try fileSystem.remove(segment.path)
                try fileSystem.syncDirectory(directory)
            } catch {
                throw fail(error)
            }

            segments.removeFirst()
            map.drop(through: segment.header.sequence)
        }
        return true
    }

    /// True if so little disk space is free that `releaseSpace(through:)` should be called.
    package var isSpaceScarce: Bool { sizing.isScarce(free: freeBytes) }

    private func truncatePrefix(through index: LogIndex, retaining: () -> Int) throws(WALError) {
        try enter()
        var obsolete = segments.dropLast().prefix { map.lastIndex(through: $0.header.sequence) <= index }
        if obsolete.isEmpty { return }

        let retained = retaining()
        var bytes = obsolete.reduce(0) { $0 + $1.size }
        guard bytes > retained else { return }

        // Sync first. An entry of the segment may be obsolete only because a newer record replaced it, and a crash
        // could still lose that record.
        try sync()
        while let segment = obsolete.first, bytes > retained {
            obsolete.removeFirst()
            bytes -= segment.size

            do throws(IOError) {
                try discard(segment)
                // Sync after each segment, so that a crash never leaves a gap between segments.
                try fileSystem.syncDirectory(directory)
            } catch {
                throw fail(error)
            }

            segments.removeFirst()
            map.drop(through: segment.header.sequence)
        }
    }

    /// Reuses the segment's file as the spare file if it has the right size and there is no spare file yet. Else
    /// deletes the file.
    private func discard(_ segment: Segment) throws(IOError) {
        guard options.recyclesSegments, spare == nil, segment.size == sizing.segment(free: freeBytes) else {
            try segment.file.close()
            return try fileSystem.remove(segment.path)
        }

        try fileSystem.rename(segment.path, to: path(Spare.fileName))
        mayFindSpare = false
        segment.file.path = path(Spare.fileName)
        spare = Spare(file: segment.file, size: segment.size, writtenBytes: segment.size, isRecycled: true)
    }

    // MARK: Helpers

    func path(_ name: String) -> String { "\(directory)/\(name)" }

    /// Returns `.noSpace` for a full disk, which leaves the log usable. Every other error stops the log.
    private func failUnlessNoSpace(_ error: IOError) -> WALError {
        guard error.isNoSpace else { return fail(error) }
        return WALError(.noSpace, "no space for the next segment", file: directory, cause: error)
    }
}

/// The source of `writeZeros`. A new buffer for each call would cost more in page faults than the write itself.
private let zeros = Bytes([UInt8](repeating: 0, count: 256 << 10))

extension File {
    func writeZeros(_ count: Int, at offset: Int) throws(IOError) {
        for start in stride(from: 0, to: count, by: zeros.count) {
            try zeros.withUnsafeBytes { bytes throws(IOError) in
                try write(UnsafeRawBufferPointer(rebasing: bytes.prefix(count - start)), at: offset + start)
            }
        }
    }
}
