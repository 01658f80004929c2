import MartletEtcdFormats
import MartletIOInterfaces
import MartletMVCC
import MartletPrimitives
import MartletSnapshots
import MartletWire

/// The result of `snapshot status` for a snapshot in Martlet's format or in etcd's, or for a member's store.
package struct SnapshotFileStatus: Sendable, Equatable {
    /// CRC-32C over the contents. The two formats give different values for one image.
    package var hash: UInt32
    package var revision: Int64
    /// The number of existing keys. For a file that etcd 3.5 or 3.4 wrote, the number of all rows, as their tools
    /// count.
    package var keyCount: Int
    /// The size without the SHA-256 at the end.
    package var sizeBytes: Int
    /// The storage version, which etcd's format has since etcd 3.6.
    package var version: String?

    package init(hash: UInt32, revision: Int64, keyCount: Int, sizeBytes: Int) {
        self.hash = hash
        self.revision = revision
        self.keyCount = keyCount
        self.sizeBytes = sizeBytes
    }

    /// Reads and verifies a whole file, and its SHA-256 if it has one.
    package init(path: String) throws {
        let file = try SavedSnapshot.open(path, operation: "stat")
        var keys: Set<Bytes> = []
        func count(_ key: UnsafeRawBufferPointer, isTombstone: Bool) {
            if isTombstone { keys.remove(Bytes(copying: key)) } else { keys.insert(Bytes(copying: key)) }
        }

        if try file.read(count: SnapshotFormat.headerBytes, at: 0).withUnsafeBytes(SnapshotFormat.isSnapshot) {
            let status = try SavedSnapshot.naming(path) {
                try SnapshotStatus.verifying(SavedSnapshot.chunks(file)) { record in
                    count(try KeyValueView(decoding: record.bytes).key, isTombstone: record.isTombstone)
                }
            }
            self.init(
                hash: status.hash, revision: status.revision, keyCount: keys.count,
                sizeBytes: Int(status.streamBytes))
            return
        }

        if try DataDirectory.isStore(file) {
            let store = try StoreFile(path: file.path)
            defer { withExtendedLifetime(store) {} }
            let writer = try store.makeWriter()
            let status = try SnapshotStatus.verifying { _ in try writer.nextChunk(compressing: false) ?? Bytes() }
            self.init(
                hash: status.hash, revision: status.revision, keyCount: Int(status.totalKeys),
                sizeBytes: try file.size())
            return
        }

        guard try EtcdStore.isStore(file) else { throw TransferError("\(path) is not a snapshot") }
        let store = try EtcdStore(file)
        let (hash, rowCount) = try store.checksum()
        if TrailerCheck.hasTrailer(sizeBytes: try file.size()) {
            try forEachChunk(of: SavedSnapshot.chunks(file)) { _ in }.finish()
        }

        self.init(hash: hash, revision: store.currentRevision, keyCount: rowCount, sizeBytes: store.sizeBytes)
        version = store.storageVersion

        // A file of etcd 3.4 or 3.5 has only a cluster version, and keeps the count of rows. A converted file has
        // neither version.
        if version == nil, store.clusterVersion != nil { return }
        try store.forEachRecord { record, key in count(key, isTombstone: record.isTombstone) }
        keyCount = keys.count
    }
}
