package import MartletIOInterfaces
package import MartletPrimitives

/// Reads every intact record of a damaged log, and changes no file. A record is intact if it has the checksums of its
/// segment, whatever has happened to the records before it.
package struct LogSalvage {
    /// The cluster and the member of the log; nil if the header of every segment is damaged.
    package private(set) var metadata: WALMetadata?
    private var commit = LogIndex.zero
    /// The last entry that the log is known to have had, intact or not.
    package private(set) var lastIndex = LogIndex.zero
    /// True if the log has a sync mark, which records the last synced entry.
    package private(set) var knowsEnd = false

    /// - Parameters:
    ///   - open: opens a segment for reading.
    ///   - visit: receives the entries in the order in which they were written. An entry replaces those from its index
    ///     on. A damaged entry has the expected index, but any of its other bytes may be wrong.
    /// - Throws: `.wrongVersion`, `.failed`, and `.notFound` if there is no segment.
    package init(
        in directory: String, _ fileSystem: any FileSystem, open: (String) throws(IOError) -> any File,
        visit: (Entry, _ isIntact: Bool) -> Void
    ) throws(WALError) {
        guard try WriteAheadLog.exists(in: directory, fileSystem) else {
            throw WALError(.notFound, "the directory contains no log", file: directory)
        }

        // A log in an unknown format must not be mistaken for a damaged one.
        do throws(WALError) { _ = try WriteAheadLog.origin(in: directory, fileSystem) } catch {
            if error.code == .wrongVersion { throw error }
        }

        do throws(IOError) { try read(directory, fileSystem, open, visit) } catch {
            throw WALError(.failed, "the log cannot be read", file: directory, cause: error)
        }
    }

    private mutating func read(
        _ directory: String, _ fileSystem: any FileSystem, _ open: (String) throws(IOError) -> any File,
        _ visit: (Entry, Bool) -> Void
    ) throws(IOError) {
        var segments: [(sequence: UInt64, firstIndex: UInt64, file: any File)] = []
        let mark = try SyncMark.read(in: directory, fileSystem)
        var logSalt = mark?.logSalt

        for name in try fileSystem.list(directory) where name.hasSuffix(".wal") {
            guard let parts = SegmentHeader.parse(fileName: name) else { continue }
            let file = try open("\(directory)/\(name)")
            segments.append((parts.sequence, parts.firstIndex, file))

            guard let header = try SegmentHeader.read(file)?.header else { continue }
            metadata = header.metadata
            logSalt = header.logSalt
            commit = max(commit, header.hardState.commit)
        }

        guard let logSalt else { return }
        for (sequence, firstIndex, file) in segments {
            lastIndex = LogIndex(max(firstIndex, 1) - 1)
            let salt = SegmentHeader.salt(sequence: sequence, logSalt: logSalt)
            try read(SegmentReader(file, size: try file.size(), salt: salt, windowBytes: 1 << 20), visit)
        }

        lastIndex = max(lastIndex, commit)
        guard let mark, mark.logSalt == logSalt else { return }
        lastIndex = max(lastIndex, mark.last)
        knowsEnd = true
    }

    private mutating func read(_ reader: SegmentReader, _ visit: (Entry, Bool) -> Void) throws(IOError) {
        let search = TailExamination(reader, at: SegmentHeader.bytes, isRecycled: true)
        var offset = SegmentHeader.bytes
        while true {
            let record = try reader.record(at: offset)
            if case .brokenBody(let header) = record, let entry = try damagedEntry(header, at: offset, reader) {
                lastIndex = entry.index
                visit(entry, false)
            }

            guard case .valid(let header, let body) = record else {
                offset += 8
                if try search.record(from: &offset) == nil { return }
                continue
            }

            offset += header.extent
            switch RecordType(rawValue: header.type) {
            case .entry:
                guard let entry = Entry(header, body) else { continue }
                lastIndex = entry.index
                visit(entry, true)
            case .hardState: commit = max(commit, HardState(body, at: 0)?.commit ?? .zero)
            case .restart: commit = max(commit, HardState(body, at: 16)?.commit ?? .zero)
            case .mark, nil: break
            }
        }
    }

    /// Decodes a record with a wrong checksum, if it looks like the next entry.
    private func damagedEntry(_ header: RecordHeader, at offset: Int, _ reader: SegmentReader) throws(IOError) -> Entry?
    {
        guard header.type == RecordType.entry.rawValue,
            let body = try reader.bytes(at: offset + RecordHeader.bytes, count: Int(header.length)),
            let entry = Entry(header, body), entry.index == lastIndex.advanced(by: 1)
        else { return nil }
        return entry
    }
}
