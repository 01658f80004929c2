import MartletLMDBStore
import MartletMVCC
import MartletMemberCore
import MartletPrimitives
import MartletSnapshots
import MartletStateMachine

extension DataDirectory {
    /// Passes the data of a stopped member to `target` as a snapshot, and changes nothing.
    ///
    /// - Returns: The reason why the snapshot may lack the last writes; nil if it has all.
    package func writeSnapshot(to target: any SnapshotTarget) throws -> String? {
        guard try content() != .nothing, try content() != .etcd else {
            throw TransferError("\(layout.directory) is not the data directory of a Martlet member")
        }

        let (store, log): (String, String) = try placesToRead()
        let file: StoreFile = try StoreFile(path: store, logDirectory: log)
        let reader: any BackendReader = try file.backend.makeReader()
        try reader.begin()
        let cluster: Bytes? = try reader.allMeta().first { $0.key == MetaKeys.cluster }?.value
        reader.end()

        let format: SnapshotStream.Format = .martlet(
            clusterID: cluster.flatMap(MetaKeys.parseBigEndian) ?? 0, memberID: .none)
        let stream: SnapshotStream = try SnapshotStream(format, reader: reader)
        while let chunk = try stream.nextChunk() { try chunk.withUnsafeBytes { try target.append($0) } }
        try target.finish()
        return file.reasonForGap
    }
}
