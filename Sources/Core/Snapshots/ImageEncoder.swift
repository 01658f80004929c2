package import MartletPrimitives

/// Makes the stream of one image, in Martlet's format or in etcd's. Used by one thread at a time.
package protocol ImageEncoder: AnyObject {
    /// Returns the next chunk, which may be empty. A call takes at most a few milliseconds. Returns nil at the end.
    func nextChunk() throws(SnapshotError) -> Bytes?
    /// The size of the remaining chunks, or an estimate; nil until an estimate exists.
    var remainingBytes: UInt64? { get }
}

extension SnapshotWriter: ImageEncoder {
    package func nextChunk() throws(SnapshotError) -> Bytes? { try nextChunk(compressing: true) }

    package var remainingBytes: UInt64? {
        progress == 0 ? nil : UInt64(Double(streamBytes) * (1 - progress) / progress)
    }
}
