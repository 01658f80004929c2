import MartletEtcdFormats
package import MartletMVCC
package import MartletPrimitives
package import MartletSnapshots
import MartletTransportSecurity

/// A snapshot as clients receive and save it: one image, and then the SHA-256 of its bytes.
package final class SnapshotStream {
    package enum Format: Sendable {
        /// A bbolt file for etcd's tools. See `EtcdStoreWriter` for the version.
        case etcd(storageVersion: String?)
        /// The compressed format of `Snapshots`.
        case martlet(clusterID: UInt64, memberID: MemberID)
    }

    private var source: (any ImageEncoder)?
    private let digest = Digest(.sha256)

    /// Opens an image with `reader`. The image is closed at the end of the stream, or when the stream is released.
    package init(_ format: Format, reader: any BackendReader) throws(SnapshotError) {
        switch format {
        case .etcd(let version): source = try EtcdStoreWriter(reader: reader, storageVersion: version)
        case .martlet(let clusterID, let memberID):
            source = try SnapshotWriter(reader: reader, clusterID: clusterID, memberID: memberID)
        }
    }

    /// True after the SHA-256 was returned.
    package var isFinished: Bool { source == nil }
    /// The estimated size of the remaining chunks without the SHA-256; nil while there is no estimate.
    package var remainingBytes: UInt64? { source?.remainingBytes }

    /// Returns the next chunk, which may be empty. Returns nil at the end.
    package func nextChunk() throws(SnapshotError) -> Bytes? {
        guard let source else { return nil }
        guard let chunk = try source.nextChunk() else {
            self.source = nil
            return Bytes(digest.finish())
        }
        chunk.withUnsafeBytes { digest.update($0) }
        return chunk
    }
}
