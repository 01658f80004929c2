package import MartletBackupCore
import MartletDataTransfer
import MartletIOInterfaces
package import MartletMVCC
package import MartletPrimitives
package import MartletSnapshots
import MartletSystemIO

/// The stream of a snapshot that is being uploaded. While its image is open, the store cannot reuse pages, and its file
/// grows with every write. So the image is given up if the location is too slow.
package final class HeldImage {
    package let header: SnapshotHeader
    private let store: Store
    private let deadlineNanoseconds: UInt64
    private let fileBytesMax: Int
    private var stream: SnapshotStream?
    private var head: Bytes?
    private var failure: TransferError?

    /// - Parameter growthBytesMin: The store's file may grow by half, or by this much if that is more.
    package init(
        of store: Store, clusterID: UInt64, memberID: MemberID, secondsMax: Int, growthBytesMin: Int = 256 << 20
    ) throws {
        let stream = try SnapshotStream(
            .martlet(clusterID: clusterID, memberID: memberID), reader: try store.makeImageReader())
        let head = try stream.nextChunk() ?? Bytes()
        header = try SnapshotHeader(head)

        self.store = store
        self.stream = stream
        self.head = head
        deadlineNanoseconds = SystemClock().now() + UInt64(secondsMax) * 1_000_000_000
        let fileBytes = store.backendSizes.fileBytes
        fileBytesMax = fileBytes + max(fileBytes / 2, growthBytesMin)
    }

    /// Closes the image if it has been open for too long, or if the store's file has grown too much meanwhile. Call
    /// this even while a request is under way.
    package func closeIfOverLimit() {
        guard stream?.isFinished == false else { return }
        let hasGrown = store.backendSizes.fileBytes > fileBytesMax
        guard hasGrown || SystemClock().now() >= deadlineNanoseconds else { return }

        stream = nil
        failure = TransferError(
            "the backup location is too slow: "
                + (hasGrown ? "the store's file grew too much" : "the time limit passed")
                + " while the snapshot was sent")
    }

    package func nextChunk() throws -> Bytes? {
        closeIfOverLimit()
        if let failure { throw failure }
        if let head = head.take() { return head }
        return try stream?.nextChunk()
    }
}

extension SnapshotHeader {
    /// Reads the header from the first bytes of a snapshot.
    init(_ bytes: Bytes) throws {
        let reader = SnapshotReader()
        reader.append(bytes)
        guard case .header(let header) = try reader.next() else {
            throw SnapshotError.truncated(offset: UInt64(bytes.count))
        }
        self = header
    }

    /// The state in the snapshot, which was taken at that time.
    package func moment(at seconds: Int) -> BackupMoment {
        BackupMoment(
            entry: EntryID(term: appliedTerm, index: appliedIndex), revision: currentRevision, seconds: seconds)
    }
}
