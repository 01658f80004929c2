import MartletIOInterfaces
package import MartletPrimitives

extension WriteAheadLog {
    /// Reads the entries from `first` up to, but not including, `end`. Stops when the payloads exceed `bytesMax` bytes,
    /// but returns at least one entry. An `end` after the last entry means all entries.
    ///
    /// Errors: `.compacted` if `first` is before `firstIndex`; `.corrupt`, with file and offset, if a record can not be
    /// read; `.failed`; `.closed`.
    package func entries(
        from first: LogIndex, to end: LogIndex, bytesMax: Int
    ) throws(WALError) -> [Entry] {
        try enter()
        let end = min(end, map.last.advanced(by: 1))
        guard first >= firstIndex else {
            throw WALError(
                .compacted, "entry \(first.rawValue) was removed; the log begins at entry \(firstIndex.rawValue)")
        }

        var result: [Entry] = []
        var bytes = 0
        var next = first
        while next < end {
            let (sample, sampleEnd) = map.position(of: next)
            guard let segment = segments.last(where: { $0.header.sequence == sample.sequence }) else {
                invariantFailed("the index names segment \(sample.sequence), which is gone")
            }

            let isFull = try read(
                segment, from: sample.offset, upTo: min(end, sampleEnd), next: &next, into: &result, bytes: &bytes,
                bytesMax: bytesMax)
            if isFull { break }
        }
        return result
    }

    /// Reads the entries from `next` up to `end`, which are contiguous in one segment. Returns true when `bytesMax` is
    /// reached.
    private func read(
        _ segment: Segment, from start: Int, upTo end: LogIndex, next: inout LogIndex, into result: inout [Entry],
        bytes: inout Int, bytesMax: Int
    ) throws(WALError) -> Bool {
        let isNewest = segment.header.sequence == segments[segments.count - 1].header.sequence
        let limit = isNewest ? offset : segment.size
        let reader = SegmentReader(segment.file, size: limit, salt: segment.salt)

        var position = start
        while next < end {
            let record: SegmentReader.Record
            do throws(IOError) { record = try reader.record(at: position) } catch { throw fail(error) }
            guard case .valid(let header, let body) = record, header.type != RecordType.restart.rawValue else {
                throw WALError(
                    .corrupt, "the record of entry \(next.rawValue) cannot be read back", file: segment.path,
                    offset: position)
            }

            position += header.extent
            guard header.type == RecordType.entry.rawValue else { continue }

            let entry = Entry(header, body)
            if let entry, entry.index < next { continue }
            guard let entry, entry.index == next else {
                let found = entry.map { "entry \($0.index.rawValue)" } ?? "a record of kind \(header.kind)"
                throw WALError(
                    .corrupt, "\(found) was found in place of entry \(next.rawValue)", file: segment.path,
                    offset: position)
            }

            if !result.isEmpty, bytes + entry.payload.count > bytesMax { return true }
            bytes += entry.payload.count
            result.append(entry)
            next = next.advanced(by: 1)
        }
        return false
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
