// Snapshots: a consistent image of a member's store as one stream of bytes, for backups and for members that lag too
// far behind. The stream consists of frames. Writing and reading need memory for one frame and for the meta table,
// which is small.
//
// Owner thread: none. A writer, reader or restore is used by one thread at a time.
//
// Invariants.
// - A stream contains one image of the backend: the effects of all entries up to `SnapshotHeader.appliedIndex`, and of
//   no later entry.
// - A reader returns only data with a correct checksum, and reports the end only when it has seen every byte of the
//   stream. So it detects a stream that was cut off, and frames that were dropped, repeated or exchanged.
// - The same image, with the same options and the same choice of compression for each frame, gives the same bytes.
//
// File format, version 1. Numbers are little-endian, except revisions, which are encoded as in the store
// (`RevisionKey`).
//
//   header   80 bytes: magic "MRTLSNAP"; format version u32; flags u32 (0); cluster identity u64; member identity u64;
//            applied index u64; applied term u64; current revision i64; compact revision i64 (-1: never compacted);
//            count of records u64; reserved u32 (0); CRC-32C u32 over the bytes before it.
//   frames   each has a header of 24 bytes and a body. The header:
//            kind u8 (1 records, 2 meta, 3 end); encoding u8 (0 plain, 1 zlib); reserved u16 (0); length of the content
//            u32; length of the body u32; number of items u32; CRC-32C u32 over the body; CRC-32C u32 over the 20 bytes
//            before it, continuing from the same field of the previous frame (of the snapshot's header for the first
//            frame), so that each frame also verifies the chain before it.
//            The body is the content, plain or compressed. The writer chooses for each frame, and compresses only if
//            that makes the frame smaller. A content consists of whole items:
//            records: revision (12 bytes), flags u8 (1: tombstone), length u32, the stored record; revisions ascend.
//            meta:    length of the key u32, of the value u32, key, value; keys ascend.
//            end:     count of records u64, count of meta entries u64, bytes of all contents u64, CRC-32C u32 over all
//            contents in order, reserved u32 (0). Exactly one, the last frame, never compressed.
//   padding  zeros up to a multiple of 512 bytes.
//
// A saved file may have 32 more bytes: the SHA-256 of everything before them. etcd's clients expect it at the end of a
// snapshot, and recognise it by the remainder of the file's size divided by 512. It is not part of this format.
// `SnapshotReader` returns it without checking it, because the other checksums cover every byte already.

package import MartletMVCC
package import MartletPrimitives

/// The description of a snapshot at its beginning.
package struct SnapshotHeader: Equatable, Sendable {
    package var clusterID: UInt64
    /// The member whose store the snapshot was taken from.
    package var memberID: MemberID
    /// The last entry whose effects are in the snapshot, and its term.
    package var appliedIndex: LogIndex
    package var appliedTerm: Term
    package var currentRevision: Int64
    /// The revision of the last compaction; -1 before the first one.
    package var compactRevision: Int64
    package var recordCount: UInt64

    package init(
        clusterID: UInt64, memberID: MemberID, appliedIndex: LogIndex, appliedTerm: Term, currentRevision: Int64,
        compactRevision: Int64, recordCount: UInt64
    ) {
        self.clusterID = clusterID
        self.memberID = memberID
        self.appliedIndex = appliedIndex
        self.appliedTerm = appliedTerm
        self.currentRevision = currentRevision
        self.compactRevision = compactRevision
        self.recordCount = recordCount
    }
}

/// The totals of a snapshot, at its end.
package struct SnapshotTotals: Equatable, Sendable {
    package var recordCount: UInt64 = 0
    package var metaCount: UInt64 = 0
    /// The size of the contents of all frames, before compression.
    package var contentBytes: UInt64 = 0
    /// CRC-32C over all contents, in order. It does not depend on the compression or on the size of frames.
    package var contentChecksum: UInt32 = 0

    package init() {}
}

/// The data that `snapshot status` prints.
package struct SnapshotStatus: Equatable, Sendable {
    package var header: SnapshotHeader
    package var totals: SnapshotTotals
    /// The size of the stream, including padding, but without a SHA-256 after it.
    package var streamBytes: UInt64
    /// The 32 bytes after the stream, which are not checked; nil if there are none.
    package var digest: Bytes?

    /// A hash of the contents: equal for equal contents.
    package var hash: UInt32 { totals.contentChecksum }
    package var revision: Int64 { header.currentRevision }
    /// The number of records (versions of keys) and meta entries. Like etcd, this counts all rows of all tables.
    package var totalKeys: UInt64 { totals.recordCount + totals.metaCount }
}

/// Options for writing a snapshot. Readers accept all of them.
package struct SnapshotOptions: Equatable, Sendable {
    /// zlib's level, 1 to 9; 0 for no compression.
    package var compressionLevel: Int32 = 1
    /// The size of a frame's content, 1 to `SnapshotFormat.contentBytesMax`. A single larger item gets a larger frame.
    package var frameBytes = 256 << 10

    package init() {}
}

/// An error of writing, reading or restoring a snapshot.
package enum SnapshotError: Error, Equatable, Sendable {
    /// The stream is damaged at `offset`.
    case damaged(offset: UInt64, detail: String)
    /// The stream ends at `offset`, but is not complete.
    case truncated(offset: UInt64)
    /// The stream does not begin like a snapshot.
    case notSnapshot
    /// The snapshot has a format version that this software does not know.
    case unsupportedVersion(UInt32)
    /// An item is larger than the largest frame.
    case itemTooLarge(bytes: Int)
    /// The backend to restore into is not empty.
    case notEmpty(path: String)
    /// The store failed.
    case store(StoreError)
}

extension SnapshotError: CustomStringConvertible {
    package var description: String {
        switch self {
        case .damaged(let offset, let detail): "the snapshot is damaged at offset \(offset): \(detail)"
        case .truncated(let offset): "the snapshot is truncated at offset \(offset)"
        case .notSnapshot: "not a snapshot of Martlet"
        case .unsupportedVersion(let version): "the snapshot has format version \(version), which is not known"
        case .itemTooLarge(let bytes): "an item of \(bytes) bytes is too large for a snapshot"
        case .notEmpty(let path): "the store at \(path) is not empty"
        case .store(let error): "\(error)"
        }
    }
}
