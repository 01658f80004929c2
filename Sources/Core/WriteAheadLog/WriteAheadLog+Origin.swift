package import MartletIOInterfaces
package import MartletPrimitives

/// The owner and the start of a log, read from its oldest segment.
package struct WALOrigin: Hashable, Sendable {
    package var metadata: WALMetadata
    /// The position before the first record of the oldest segment. A restart record or a replaced entry in the segment
    /// may move the start of the log.
    package var start: EntryID
}

extension WriteAheadLog {
    /// Reads the owner and the start of the log in a directory from one sector. Returns nil if there is no log.
    ///
    /// Errors: `.wrongMagic`, `.wrongVersion`, `.corrupt`, `.failed`.
    package static func origin(
        in directory: String, _ fileSystem: any FileSystem
    ) throws(WALError) -> WALOrigin? {
        guard try exists(in: directory, fileSystem) else { return nil }

        var path = directory
        let sector: Bytes
        let isWhole: Bool
        do throws(IOError) {
            guard let name = try fileSystem.list(directory).first(where: { $0.hasSuffix(".wal") }) else { return nil }
            path = "\(directory)/\(name)"
            let file = try fileSystem.open(path, .readOnly)
            isWhole = try file.size() >= SegmentHeader.bytes
            sector = try Bytes(count: SegmentHeader.bytes) { buffer throws(IOError) in
                _ = try file.read(into: buffer, at: 0)
            }
            try file.close()
        } catch {
            if error.isDamage { throw WALError(unreadable: error) }
            throw WALError(.failed, "the log cannot be read", file: path, cause: error)
        }
        guard isWhole else { throw WALError(.corrupt, "segment is too short", file: path, offset: 0) }

        do throws(WALError) {
            let header = try sector.withUnsafeBytes { bytes throws(WALError) in try SegmentHeader.decode(bytes).0 }
            return WALOrigin(metadata: header.metadata, start: header.base)
        } catch {
            throw WALError(error.code, error.message, file: path, offset: error.offset)
        }
    }

    /// The first position of each run of entries with the same term, ascending. Usually starts with the position before
    /// the first entry. Does not read files.
    package var termRuns: [EntryID] { map.termRuns }

    /// The size and the last entry of consecutive stretches of the log, without the last stretch of each segment. Does
    /// not read files.
    package var stretches: [(bytes: Int, end: LogIndex)] { map.stretches }
}
