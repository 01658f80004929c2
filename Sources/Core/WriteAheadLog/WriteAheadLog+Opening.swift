package import MartletIOInterfaces
package import MartletPrimitives

extension WriteAheadLog {
    /// Returns whether the directory holds a log. Files of an interrupted `create` do not count.
    ///
    /// Errors: `.failed`.
    package static func exists(in directory: String, _ fileSystem: any FileSystem) throws(WALError) -> Bool {
        do throws(IOError) {
            guard try fileSystem.exists(directory) else { return false }
            return try fileSystem.list(directory).contains { $0.hasSuffix(".wal") }
        } catch {
            throw WALError(.failed, "the log's directory cannot be read", file: directory, cause: error)
        }
    }

    /// Creates a log in `directory`. Creates the directory, too, if only its parent exists. The log is durable when the
    /// call returns; after a crash before that there is no log.
    ///
    /// - `salt`: A new random number for each log. It prevents payloads that look like records.
    /// - `start`: The position before the log's first entry. Not zero when the member starts from a snapshot.
    /// - `hardState`: The first hard state. Its commit index is at most `start.index`.
    ///
    /// Errors: `.alreadyExists`, `.noSpace`, `.failed`.
    package static func create(
        in directory: String, _ fileSystem: any FileSystem, metadata: WALMetadata, salt: UInt64,
        start: EntryID = .zero, hardState: HardState = HardState(), options: WALOptions = WALOptions()
    ) throws(WALError) -> WriteAheadLog {
        invariant(hardState.commit <= start.index, "a new log with a commit index past its start")
        if try exists(in: directory, fileSystem) {
            throw WALError(.alreadyExists, "the directory already contains a log", file: directory)
        }

        var header = SegmentHeader(
            sequence: 1, metadata: metadata, logSalt: salt, previous: 0, isRecycled: false, base: start,
            knowsBaseTerm: true, hardState: hardState, size: 0)
        let spare = "\(directory)/\(Spare.fileName)"
        let path = "\(directory)/\(header.fileName)"
        let sizing = SegmentSizing(options)

        do throws(IOError) {
            try fileSystem.createDirectory(directory)
            try fileSystem.syncDirectory(parentDirectory(of: directory))

            // An interrupted `create` may have left a file.
            if try fileSystem.exists(spare) { try fileSystem.remove(spare) }

            // If the free space is unknown, try the usual size.
            let free = (try? fileSystem.freeBytes(directory)).map { Int(clamping: $0) } ?? .max
            let size = sizing.segment(free: free)
            header.size = size

            let file = try fileSystem.open(spare, .createExclusive)
            try file.preallocate(size)
            let written = try write(header, to: file, options.geometry)

            try fileSystem.rename(spare, to: path)
            try fileSystem.syncDirectory(directory)
            file.path = path

            let log = WriteAheadLog(
                fileSystem, directory, options, header,
                segments: [Segment(header: header, path: path, file: file, size: size)],
                map: LogMap(base: start, knowsTerm: true), hardState: hardState, offset: SegmentHeader.bytes,
                chain: written.checksum, lastPage: written.sector)
            log.markSynced(durably: true)
            return log
        } catch {
            throw WALError(
                error.isNoSpace ? .noSpace : .failed, "the log cannot be created", file: directory, cause: error)
        }
    }

    /// Opens the log in `directory`, removes a torn tail, and returns the entries after `index`. All returned entries
    /// are durable.
    ///
    /// Reads all segments, so the time is linear in their size. Memory use: the returned entries and one window of 1
    /// MiB.
    ///
    /// - `expecting`: The cluster and member that the log must belong to; nil accepts any.
    /// - `index`: The last index that the store has applied durably; 0 if there is none.
    ///
    /// Errors: `.notFound`, `.wrongMagic`, `.wrongVersion`, `.wrongMember`, `.corrupt`, `.missingSegment`, `.gap`,
    /// `.failed`. An error leaves the files unchanged, except that `.failed` may leave a torn tail partly removed.
    package static func open(
        in directory: String, _ fileSystem: any FileSystem, expecting: WALMetadata? = nil, after index: LogIndex,
        options: WALOptions = WALOptions()
    ) throws(WALError) -> (log: WriteAheadLog, recovered: WALRecovered) {
        var recovery = Recovery(directory, fileSystem, after: index, options: options)
        return try recovery.run(expecting: expecting)
    }

    /// Runs the checks of `open` and throws its errors, but changes no file.
    package static func examine(
        in directory: String, _ fileSystem: any FileSystem, after index: LogIndex
    ) throws(WALError) -> WALExamination {
        var recovery = Recovery(directory, fileSystem, after: index, options: WALOptions())
        recovery.mode = .readOnly
        return try recovery.examine(expecting: nil)
    }
}
