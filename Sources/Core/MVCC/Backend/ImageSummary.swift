package import MartletPrimitives

/// The position and the revisions of an image, read from its meta table.
package struct ImageSummary: Equatable, Sendable {
    /// The last entry whose effects are in the image; zero if no store has persisted to the backend.
    package var appliedIndex = LogIndex.zero
    package var appliedTerm = Term.zero
    package var currentRevision: Int64 = 1
    /// The revision of the last compaction; -1 before the first one.
    package var compactRevision: Int64 = -1
    package var recordCount = 0
}

extension BackendReader {
    /// Reads the summary of the open image. Throws `.corrupted` if a meta entry has the wrong length.
    package func summary() throws(StoreError) -> ImageSummary {
        var summary = ImageSummary()
        summary.recordCount = try recordCount()

        if let applied = try numbers(MetaKey.applied, 2) {
            summary.appliedIndex = LogIndex(applied[0])
            summary.appliedTerm = Term(applied[1])
        }

        if let revision = try numbers(MetaKey.revision, 1) {
            summary.currentRevision = Int64(bitPattern: revision[0])
        }
        if let compact = try numbers(MetaKey.compact, 1) {
            summary.compactRevision = Int64(bitPattern: compact[0])
        }
        return summary
    }

    private func numbers(_ key: Bytes, _ count: Int) throws(StoreError) -> [UInt64]? {
        guard let value = try meta(key) else { return nil }
        return try MetaKey.decode(value, count, of: key)
    }
}

extension Store {
    /// Makes a reader of persisted images, for snapshots. It does not see revisions that are only in the tail.
    package func makeImageReader() throws(StoreError) -> any BackendReader { try backend.makeReader() }
}

/// A record of an image, to be stored unchanged. Other records of its revision may be missing, because compaction
/// removes records one by one.
package struct ImageRecord: Sendable {
    package let revision: Revision
    package let isTombstone: Bool
    /// The received frame that contains the record. Records share it, which saves an allocation and a copy for each.
    private let frame: Bytes
    private let start: Int
    package let count: Int

    /// Makes a record of `count` bytes of `frame`, from `start` on.
    package init(revision: Revision, isTombstone: Bool, frame: Bytes, start: Int, count: Int) {
        invariant(start >= 0 && count >= 0 && start <= frame.count - count, "a record lies outside of its frame")
        self.revision = revision
        self.isTombstone = isTombstone
        self.frame = frame
        self.start = start
        self.count = count
    }

    /// Calls `body` with the record's bytes and their checksum (`RecordChecksum`).
    @inline(__always)
    package func withStored<R>(_ body: (UnsafeRawBufferPointer, UInt32) -> R) -> R {
        frame.withUnsafeBytes { frame in
            let bytes = UnsafeRawBufferPointer(rebasing: frame[start..<(start + count)])
            return body(bytes, RecordChecksum.of(revision, isTombstone: isTombstone, bytes))
        }
    }
}
