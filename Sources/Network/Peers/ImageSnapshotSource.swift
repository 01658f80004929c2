package import MartletMVCC
package import MartletPrimitives
package import MartletSnapshots

/// Produces a snapshot, frame by frame, from an LMDB read transaction.
///
/// The transaction is open from `init` until the last chunk was read or the object is released. Release it early: LMDB
/// cannot reuse freed pages while the transaction is open. Used by one thread at a time.
package final class ImageSnapshotSource: SnapshotSource {
    /// The header of the snapshot. Its applied index and term go into the raft message.
    package var header: SnapshotHeader { writer.header }

    private let writer: SnapshotWriter

    /// Opens a read transaction with `reader`, which must have none open and must not be used elsewhere afterwards.
    /// Throws `.store`.
    package init(
        reader: any BackendReader, clusterID: UInt64, memberID: MemberID, options: SnapshotOptions = SnapshotOptions()
    ) throws(SnapshotError) {
        writer = try SnapshotWriter(reader: reader, clusterID: clusterID, memberID: memberID, options: options)
    }

    package func nextChunk(compressing: Bool) throws -> Bytes? { try writer.nextChunk(compressing: compressing) }
}
