import Glibc
import MartletIOInterfaces
import MartletMVCC
import MartletSnapshots
import MartletSystemIO
import MartletWriteAheadLog

/// A failure of the disk to which a restore writes. It says nothing about the backup, so no older one is tried.
package struct TargetDiskFailure: Error, CustomStringConvertible {
    package let description: String
}

/// The disk of a directory to which a restore writes.
package struct TargetDisk {
    /// The smallest log that a restore makes.
    package static let logBytesMin = WALOptions().segmentBytes / 16
    /// With less than this, a write may have been cut short, which LMDB reports as an input/output error.
    private static let roomBytesMin: UInt64 = 1 << 20

    private let directory: String

    /// - Parameter path: It need not exist yet.
    package init(_ path: String) {
        var directory = path
        while access(directory, F_OK) != 0, directory != ".", directory != "/" {
            directory = parentDirectory(of: directory)
        }
        self.directory = directory
    }

    /// Throws unless the disk has that much room.
    package func checkRoom(for bytes: Int) throws {
        let free = freeBytes
        guard free < bytes else { return }
        throw full("it has \(free / 1000) kB free, and needs at least \(bytes / 1000) kB")
    }

    /// Names the disk in the error of a restore, if it has no room left even for the log.
    func explaining(_ error: any Error) -> any Error { freeBytes < Self.logBytesMin ? full("\(error)") : error }

    private var freeBytes: UInt64 { (try? SystemFileSystem().freeBytes(directory)) ?? .max }

    /// Runs `body`, and turns errors that the disk has caused into `TargetDiskFailure`. Other errors are passed on.
    package func blaming<Result>(_ body: () throws -> Result) throws -> Result {
        do { return try body() } catch {
            var cause = error as? StoreError
            if case .store(let inner)? = error as? SnapshotError { cause = inner }
            switch cause {
            case .noSpace?, .system?, .poisoned?, .mapFull?: break
            default: throw error
            }

            if cause == .noSpace || freeBytes < Self.roomBytesMin { throw full("it became full") }
            throw failure(error)
        }
    }

    package func failure(_ error: any Error) -> TargetDiskFailure {
        TargetDiskFailure(
            description: "the disk of \(directory) cannot be written: \(error). The backup is not at fault")
    }

    private func full(_ detail: String) -> TargetDiskFailure {
        TargetDiskFailure(
            description:
                "the disk of \(directory) has too little space for the restore: \(detail). Free some space there. A "
                + "restore from a backup location or an encrypted file also needs a temporary copy of the store, which "
                + "TMPDIR can put on another disk")
    }
}
