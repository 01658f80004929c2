package import MartletIOInterfaces
package import MartletPrimitives

/// Reads the entries that a log had at one moment. Any thread may use it while the log's owner goes on appending.
///
/// The reader shares no state with the log, and opens the files by itself. Records never change while their segment
/// exists. The file of a removed segment may be reused, but under another name and with another salt, so its new
/// records never pass as the old ones.
package struct EntryReader: Sendable {
    package typealias Open = (String) throws(IOError) -> any File

    fileprivate struct Source {
        var sequence: UInt64
        var path: String
        var salt: UInt32
        /// No record reaches beyond this offset.
        var end: Int
        /// In the newest segment, the bytes of the page that is being filled. If they were read from the file, the
        /// next append would wait for that read.
        var lastPage = Bytes()
    }

    /// The entries that a call has read so far.
    private struct Progress {
        var next: LogIndex
        let end: LogIndex
        var bytesLeft: Int
        var entries: [Entry] = []
        var isFull = false

        var wantsMore: Bool { next < end && !isFull }

        mutating func add(_ entry: Entry) {
            isFull = !entries.isEmpty && entry.payload.count > bytesLeft
            if isFull { return }

            bytesLeft -= entry.payload.count
            entries.append(entry)
            next = next.advanced(by: 1)
        }
    }

    fileprivate let fileSystem: any FileSystem
    fileprivate let map: LogMap
    fileprivate let sources: [Source]

    /// Reads the entries from `first` up to, but not including, `end`. Stops when the payloads exceed `bytesMax` bytes,
    /// but returns at least one entry. An `end` after the last entry means all entries.
    ///
    /// Errors: `.compacted` if `first` is before the log's first entry; `.unavailable`; `.corrupt`, with file and
    /// offset, if a record has changed; `.failed` if the disk fails.
    ///
    /// - Parameter open: Opens a segment in another way than the log's file system does.
    package func entries(
        from first: LogIndex, to end: LogIndex, bytesMax: Int, open: Open? = nil
    ) throws(WALError) -> [Entry] {
        guard first > map.base else {
            throw WALError(
                .compacted, "entry \(first.rawValue) was removed; the log begins at entry \(map.base.rawValue + 1)")
        }

        var progress = Progress(next: first, end: min(end, map.last.advanced(by: 1)), bytesLeft: bytesMax)
        while progress.wantsMore {
            let sequence = map.position(of: progress.next).sample.sequence
            guard let source = sources.last(where: { $0.sequence == sequence }) else {
                invariantFailed("the index names segment \(sequence), which is gone")
            }

            let reader = try makeReader(of: source, open: open)
            do throws(WALError) { try read(source, with: reader, into: &progress) } catch {
                let wasRemoved = (try? fileSystem.exists(source.path)) == false
                guard wasRemoved else { throw error }
                throw WALError(.unavailable, "the segment was removed during the read", file: source.path)
            }
        }
        return progress.entries
    }

    private func makeReader(of source: Source, open: Open?) throws(WALError) -> SegmentReader {
        do throws(IOError) {
            let file = if let open { try open(source.path) } else { try fileSystem.open(source.path, .readOnly) }
            return SegmentReader(file, size: source.end, salt: source.salt, lastBytes: source.lastPage)
        } catch {
            if error.isDamage { throw WALError(.failed, "the segment cannot be read", file: source.path, cause: error) }

            // The segment was removed, or the process lacks descriptors. Neither is a reason to distrust the log.
            throw WALError(.unavailable, "the segment cannot be opened", file: source.path, cause: error)
        }
    }

    /// Reads the wanted entries of one segment.
    private func read(_ source: Source, with reader: SegmentReader, into progress: inout Progress) throws(WALError) {
        while progress.wantsMore {
            let (sample, sampleEnd) = map.position(of: progress.next)
            guard sample.sequence == source.sequence else { return }

            // Replaced entries may lie before the next sample, so the records are contiguous only up to it.
            var offset = sample.offset
            while progress.wantsMore, progress.next < sampleEnd {
                progress.add(try entry(progress.next, from: &offset, reader))
            }
        }
    }

    /// Skips to the entry at `index`, and moves `offset` past it.
    private func entry(_ index: LogIndex, from offset: inout Int, _ reader: SegmentReader) throws(WALError) -> Entry {
        let path = reader.file.path
        while true {
            let record: SegmentReader.Record
            do throws(IOError) { record = try reader.record(at: offset) } catch {
                throw WALError(.failed, "entry \(index.rawValue) cannot be read back", cause: error)
            }
            guard case .valid(let header, let body) = record, header.type != RecordType.restart.rawValue else {
                throw WALError(
                    .corrupt, "the record of entry \(index.rawValue) cannot be read back", file: path, offset: offset)
            }

            offset += header.extent
            guard header.type == RecordType.entry.rawValue else { continue }

            let entry = Entry(header, body)
            if let entry, entry.index < index { continue }
            if let entry, entry.index == index { return entry }

            let found = entry.map { "entry \($0.index.rawValue)" } ?? "a record of kind \(header.kind)"
            throw WALError(
                .corrupt, "\(found) was found in place of entry \(index.rawValue)", file: path, offset: offset)
        }
    }
}

extension WriteAheadLog {
    /// Returns a reader of the entries that were appended so far. Does no I/O.
    ///
    /// Errors: `.failed`, `.closed`.
    package func makeReader() throws(WALError) -> EntryReader {
        try enter()

        var sources = segments.map {
            EntryReader.Source(sequence: $0.header.sequence, path: $0.path, salt: $0.salt, end: $0.size)
        }
        sources[sources.count - 1].end = offset
        sources[sources.count - 1].lastPage = batch.lastPage
        return EntryReader(fileSystem: fileSystem, map: map, sources: sources)
    }

    /// Reads entries on the owner's thread; see `EntryReader.entries`. A failure of the disk stops the log.
    package func entries(from first: LogIndex, to end: LogIndex, bytesMax: Int) throws(WALError) -> [Entry] {
        do throws(WALError) { return try makeReader().entries(from: first, to: end, bytesMax: bytesMax) } catch {
            if error.code == .failed { failure = error }
            throw error
        }
    }
}

extension Entry {
    /// Decodes an entry record. Returns nil if the body is too short or the kind is unknown.
    init?(_ header: RecordHeader, _ body: UnsafeRawBufferPointer) {
        guard body.count >= 16, let kind = EntryKind(rawValue: header.kind) else { return nil }
        self.init(
            term: Term(body.number(at: 8)), index: LogIndex(body.number(at: 0)), kind: kind,
            payload: Bytes(copying: UnsafeRawBufferPointer(rebasing: body[16...])))
    }
}

extension HardState {
    /// Decodes the 24 bytes at `offset`. Returns nil if the body is too short.
    init?(_ body: UnsafeRawBufferPointer, at offset: Int) {
        guard body.count >= offset + 24 else { return nil }
        self.init(
            term: Term(body.number(at: offset)), vote: MemberID(body.number(at: offset + 8)),
            commit: LogIndex(body.number(at: offset + 16)))
    }
}
