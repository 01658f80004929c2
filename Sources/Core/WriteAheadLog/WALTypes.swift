package import MartletIOInterfaces
package import MartletPrimitives

/// The cluster and the member that a log belongs to. Every segment stores them, so that no other member can open the
/// log.
package struct WALMetadata: Hashable, Sendable {
    package var clusterID: UInt64
    package var memberID: MemberID

    package init(clusterID: UInt64, memberID: MemberID) {
        self.clusterID = clusterID
        self.memberID = memberID
    }
}

/// Sizes of the log's files, in bytes.
package struct WALOptions: Hashable, Sendable {
    /// The size of a new segment, rounded up to a multiple of 4096. Segments get smaller, down to a sixteenth of this
    /// size, when less than eight of them fit into the free space. A batch that does not fit gets a larger segment.
    package var segmentBytes: Int
    /// The number of bytes of the log that `truncatePrefix(through:)` retains for lagging followers although it may
    /// remove them. At most half of the free space of the file system.
    package var retainedBytes: Int
    /// The distance between two entries whose position is kept in memory. A read starts at the nearest such entry.
    package var indexStrideBytes: Int
    /// True if the file of a segment that is no longer needed is reused for the next one instead of deleted.
    package var recyclesSegments: Bool
    /// The number of zero bytes written after a small batch that reaches an unwritten part of the segment. The syncs of
    /// the next batches then write no metadata. A batch is small up to an eighth of this size.
    package var zeroedAheadBytes = 256 << 10
    /// A sync of a few records fills the rest of their block of 4096 bytes, if that rest is smaller than this. The next
    /// records then dirty one block, and not two.
    package var paddedBytesMax: Int = 0
    package var geometry = DiskGeometry()

    package init(
        segmentBytes: Int = 64 << 20, retainedBytes: Int = 256 << 20, indexStrideBytes: Int = 64 << 10,
        recyclesSegments: Bool = true
    ) {
        self.segmentBytes = segmentBytes
        self.retainedBytes = retainedBytes
        self.indexStrideBytes = indexStrideBytes
        self.recyclesSegments = recyclesSegments
    }
}

/// The result of `WriteAheadLog.examine`: the state of a log that can be opened.
package struct WALExamination {
    package let metadata: WALMetadata
    package let lastIndex: LogIndex
    /// The term of the entry at the given index, if the log knows it.
    package let term: Term?
    package let hardState: HardState
    /// The entries after the given index.
    package let entries: [Entry]
    /// The size of the torn tail that opening the log would remove.
    package let tornBytes: Int

    package var entryCount: Int { entries.count }
}

/// The result of `WriteAheadLog.open`.
package struct WALRecovered: Sendable {
    package var metadata: WALMetadata
    package var hardState: HardState
    /// The entries after the requested index, contiguous.
    package var entries: [Entry]
    /// The first entry that can be read; one past `lastIndex` if the log holds none.
    package var firstIndex: LogIndex
    /// The last entry of the log. When it is before the requested index, a crash interrupted the installation of a
    /// snapshot: call `restart(after:hardState:)` before the first append.
    package var lastIndex: LogIndex
    /// The length in bytes of the torn tail that was removed: an append that was never synced. 0 after a clean
    /// shutdown.
    package var tornBytes: Int
    /// The file and the offset of the torn tail, if there was one.
    package var tornAt: String?
}

/// Totals since a log was created or opened.
package struct WALStatistics: Hashable, Sendable {
    package var bytesWritten: UInt64 = 0
    /// The number of batches, each written with one call.
    package var writes: UInt64 = 0
    package var syncs: UInt64 = 0
    package var segmentsStarted: UInt64 = 0
}

/// An error of the write-ahead log. `description` is one line, with the file and the offset if they are known.
package struct WALError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Code: Hashable, Sendable {
        /// The directory holds no log.
        case notFound
        /// `create` found a log.
        case alreadyExists
        /// A file in the directory is not a segment of a write-ahead log.
        case wrongMagic
        /// A segment has a format version that this build does not read.
        case wrongVersion
        /// The log belongs to another cluster or member.
        case wrongMember
        /// A record that had been synced is damaged, missing or unreadable. The log must not be used any more.
        case corrupt
        /// A segment is missing between two others.
        case missingSegment
        /// The log begins after the requested entries.
        case gap
        /// `truncatePrefix(through:)` or `restart(after:hardState:)` removed the requested entries.
        case compacted
        /// An `EntryReader` cannot open a segment, or the segment was removed during the read. The log stays usable.
        case unavailable
        /// The file system has no space for the next segment. Nothing was written, and the call may be repeated later.
        case noSpace
        /// The batch is larger than a segment can be (1 GiB). Nothing was written.
        case batchTooLarge
        /// A read, write or sync failed. Every later call throws this error, and the process must stop.
        case failed
        /// `close()` was called.
        case closed
    }

    package var code: Code
    package var message: String
    package var file: String?
    /// The offset in `file` to which the error refers, in bytes.
    package var offset: Int?
    package var cause: IOError?

    package init(_ code: Code, _ message: String, file: String? = nil, offset: Int? = nil, cause: IOError? = nil) {
        self.code = code
        self.message = message
        self.file = file
        self.offset = offset
        self.cause = cause
    }

    /// Reports a failed read as damage to the log. See `IOError.isDamage`.
    init(unreadable error: IOError) {
        self.init(.corrupt, "the disk cannot read a segment", file: error.path, cause: error)
    }

    /// True if entries are lost that had been synced.
    package var isLoss: Bool { [.corrupt, .missingSegment, .gap].contains(code) }

    package var description: String {
        var text = "write-ahead log: \(message)"
        if let file { text += ", file \(file)" }
        if let offset { text += ", offset \(offset)" }
        if let cause { text += ": \(cause)" }
        return text
    }
}
