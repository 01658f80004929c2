package import MartletIOInterfaces
import MartletPrimitives

/// One pass of the background check over the files of a log that is in use. It follows the chain of checksums through
/// all synced records, in small steps.
///
/// The check shares no state with the log's owner. Synced records never change, and the sync mark says how far they
/// reach in the newest segment. The file of a removed segment may be reused, but never under its old name. So a fault
/// counts only if the name still exists afterwards.
///
/// Owner: the thread that runs the check.
package struct LogCheck {
    package typealias Open = (String) throws(IOError) -> any File

    package enum Step: Equatable {
        case more
        case finished
        /// The segment is damaged. The next step continues with the segment after it.
        case damaged(segment: UInt64, WALError)
    }

    private let directory: String
    private let fileSystem: any FileSystem
    private let open: Open
    private let openNewest: Open
    /// The sequence of the segment that is being checked, or a lower one.
    private var sequence: UInt64 = 0
    /// The offset of the next record; 0 before the segment's header.
    private var offset = 0
    private var chain: UInt32 = 0

    /// - Parameters:
    ///   - open: opens a segment for reading.
    ///   - openNewest: replaces `open` for the segment that takes the appends, which must not wait for the check.
    package init(in directory: String, _ fileSystem: any FileSystem, open: @escaping Open, openNewest: Open? = nil) {
        self.directory = directory
        self.fileSystem = fileSystem
        self.open = open
        self.openNewest = openNewest ?? open
    }

    /// Verifies about `bytesMax` bytes.
    ///
    /// - Throws: an error that says nothing about the log, such as a lack of descriptors.
    package mutating func step(bytesMax: Int) throws(IOError) -> Step {
        // The mark is read first, so that the list contains the segment that the mark names.
        let mark = try SyncMark.read(in: directory, fileSystem)
        let segments = try fileSystem.list(directory).filter { $0.hasSuffix(".wal") }.compactMap { name in
            SegmentHeader.parse(fileName: name).map { (sequence: $0.sequence, path: "\(directory)/\(name)") }
        }.filter { $0.sequence >= sequence }
        guard let segment = segments.first else { return .finished }
        if segment.sequence != sequence {
            sequence = segment.sequence
            offset = 0
        }

        var fault: WALError?
        do throws(IOError) {
            let isNewest = segments.count == 1
            let file = try (isNewest ? openNewest : open)(segment.path)
            let end = mark.flatMap { $0.sequence == sequence && isNewest ? $0.offset : nil }
            let successor = segments.dropFirst().first.map {
                Successor(path: $0.path, open: segments.count == 2 ? openNewest : open)
            }
            guard let outcome = try verify(file, syncedEnd: end, successor: successor, bytesMax: bytesMax) else {
                return .more
            }
            fault = outcome.fault.map { WALError(.corrupt, $0, file: segment.path, offset: offset) }
        } catch {
            guard try fileSystem.exists(segment.path) else { return .more }
            guard error.isDamage else { throw error }
            fault = WALError(unreadable: error)
        }

        sequence += 1
        offset = 0
        if let fault, try fileSystem.exists(segment.path) { return .damaged(segment: segment.sequence, fault) }
        return segments.count > 1 ? .more : .finished
    }

    private struct Successor {
        var path: String
        var open: Open
    }

    private struct SegmentEnd { var fault: String? }

    /// Verifies the next records of a segment. Returns nil if the segment has more records to verify.
    private mutating func verify(
        _ file: any File, syncedEnd: Int?, successor: Successor?, bytesMax: Int
    ) throws(IOError) -> SegmentEnd? {
        guard let (header, checksum) = try SegmentHeader.read(file), header.sequence == sequence else {
            return SegmentEnd(fault: "the segment's header has changed")
        }
        if offset == 0 {
            offset = SegmentHeader.bytes
            chain = checksum
        }

        // Without the mark, the end of the newest segment cannot be told from an append that is under way.
        guard syncedEnd != nil || successor != nil else { return SegmentEnd() }

        let size = min(try file.size(), syncedEnd ?? .max)
        let reader = SegmentReader(file, size: size, salt: header.salt)
        let start = offset
        while case .valid(let record, _) = try reader.record(at: offset), record.previous == chain {
            chain = record.checksum
            offset += record.extent
            if offset - start >= bytesMax { return nil }
        }

        let changed = SegmentEnd(fault: "a record has changed since it was synced")
        guard let successor else {
            let lacksSyncedRecords = offset < (syncedEnd ?? 0)
            return lacksSyncedRecords ? changed : SegmentEnd()
        }

        // If the successor's header is damaged, the check of that segment reports it.
        guard let next = try? SegmentHeader.read(try successor.open(successor.path)) else { return SegmentEnd() }
        return next.header.previous == chain ? SegmentEnd() : changed
    }
}

extension SegmentHeader {
    /// Reads the header of a file; nil if it is damaged.
    static func read(_ file: any File) throws(IOError) -> (header: SegmentHeader, checksum: UInt32)? {
        try file.read(count: bytes, at: 0).withUnsafeBytes { try? decode($0) }
    }
}
