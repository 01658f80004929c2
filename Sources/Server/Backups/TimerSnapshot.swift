import MartletDataTransfer
import MartletPrimitives

/// Writes a snapshot stream into the directory of the package's timer. If the directory is full, it still reads the
/// stream to its end, because the history that is recorded there decides which files may be removed to make room.
package final class TimerSnapshot: SnapshotTarget {
    /// The name of the file until it is verified.
    package static let uncheckedName = "unchecked"

    /// Set if the file was abandoned because the directory is full.
    package private(set) var full: LocationFull?
    private let directory: BackupDirectory
    private let scan = SnapshotIdentity.Scan()
    private var file: SnapshotFile?

    package init(in settings: LocationSettings) throws {
        directory = BackupDirectory(
            path: settings.address, isCreated: false, sparedDirectories: settings.sparedDirectories)
        try unlessFull { file = try SnapshotFile(partOf: "\(directory.path)/\(Self.uncheckedName)") }
    }

    package func append(_ bytes: UnsafeRawBufferPointer) throws {
        try scan.append(Bytes(copying: bytes))
        try unlessFull {
            try directory.checkRoom(for: bytes.count)
            try file?.append(bytes)
        }
    }

    package func finish() throws { try unlessFull { try file?.finish() } }

    /// Call this after `finish`.
    package func identity() throws -> SnapshotIdentity { try scan.finish() }

    private func unlessFull(_ body: () throws -> Void) throws {
        guard full == nil else { return }
        do { try directory.explaining(body) } catch let error as LocationFull {
            full = error
            file = nil
        }
    }
}
