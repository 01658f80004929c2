package import MartletIOInterfaces
import MartletPrimitives

/// The transfers of another member's store that this member's disk has refused. Each one wears the flash and fills the
/// link, so they are limited, also across restarts. `SnapshotInstall.publish` forgets them.
///
/// Format of the file: the three properties, as numbers of 8 bytes, little-endian. A damaged file counts as none, which
/// costs `countMax` transfers.
package struct TransferFailures: Equatable, Sendable {
    package static let fileName = "transfer.failed"
    /// After so many failures, a transfer waits for more room or for `pauseSeconds`.
    package static let countMax: Int64 = 3
    /// The store may have shrunk by then, or the disk's fault may have passed.
    package static let pauseSeconds: Int64 = 3600
    /// Free space changes a little all the time. It counts as more when it has grown by a tenth, and by this much.
    private static let growthBytesMin: Int64 = 1 << 20

    package private(set) var count: Int64 = 0
    /// The machine's uptime in seconds at the last failure.
    private var time: Int64 = 0
    /// The free space that was not enough for the last transfer.
    package private(set) var freeBytes: Int64 = 0

    package init(in storeDirectory: String, _ fileSystem: any FileSystem) {
        guard let bytes = try? fileSystem.contents("\(storeDirectory)/\(Self.fileName)"),
            let numbers = LittleEndianNumbers.decode(bytes), numbers.count == 3,
            numbers.allSatisfy({ (0..<1 << 60).contains($0) })
        else { return }

        count = numbers[0]
        time = numbers[1]
        freeBytes = numbers[2]
    }

    /// - Parameter now: the machine's uptime in seconds.
    package func allowsTransfer(freeBytes free: Int64, now: Int64) -> Bool {
        if count < Self.countMax { return true }

        let hasMoreRoom = free - freeBytes >= max(freeBytes / 10, Self.growthBytesMin)
        return hasMoreRoom || RepairRules.secondsPassed(since: time, now: now) >= Self.pauseSeconds
    }

    /// Counts a failure. Call it after the incomplete image was removed, so that a full disk has room for the file.
    package static func note(in storeDirectory: String, _ fileSystem: any FileSystem, now: Int64) throws(IOError) {
        let count = TransferFailures(in: storeDirectory, fileSystem).count + 1
        let free = Int64(clamping: try fileSystem.freeBytes(storeDirectory))

        let file = try fileSystem.open("\(storeDirectory)/\(fileName)", .create)
        try LittleEndianNumbers.encode([count, now, free]).withUnsafeBytes { (bytes) throws(IOError) in
            try file.write(bytes, at: 0)
        }
        try file.syncData()
        try file.close()
        try fileSystem.syncDirectory(storeDirectory)
    }
}
