import Glibc
import MartletBackupCore
import MartletIOInterfaces
package import MartletPrimitives
import MartletSystemIO

/// Encrypts a file. The results of all calls, in order, are its bytes.
package protocol FileCipher {
    func seal(_ bytes: UnsafeRawBufferPointer) -> Bytes
    func finish() -> Bytes
}

/// Takes the stream of a snapshot, and checks its SHA-256 at the end.
package protocol SnapshotTarget: AnyObject {
    func append(_ bytes: UnsafeRawBufferPointer) throws
    func finish() throws
}

/// Passes a snapshot on as it arrives. Only `finish` tells whether it was complete.
package final class SnapshotPipe: SnapshotTarget {
    private let write: (UnsafeRawBufferPointer) throws -> Void
    private let cipher: (any FileCipher)?
    private var trailer = TrailerCheck()

    package init(cipher: (any FileCipher)? = nil, _ write: @escaping (UnsafeRawBufferPointer) throws -> Void) {
        self.cipher = cipher
        self.write = write
    }

    package func append(_ bytes: UnsafeRawBufferPointer) throws {
        trailer.append(bytes)
        if let cipher { try cipher.seal(bytes).withUnsafeBytes(write) } else { try write(bytes) }
    }

    package func finish() throws {
        try trailer.finish()
        try cipher?.finish().withUnsafeBytes(write)
    }
}

/// Saves a snapshot. The data goes to `PATH.part`, which only its owner can read. The file is renamed to `PATH` when it
/// is complete and synced, and its SHA-256 matches. An unfinished file is removed with this object.
package final class SnapshotFile: SnapshotTarget {
    package static let partSuffix = BackupFile.partSuffix
    /// The file is synced after this many bytes. One large sync would delay the log of a member on the same disk.
    private static let unsyncedBytesMax = 8 << 20

    private let files = SystemFileSystem()
    private let path: String
    private let file: any File
    private let cipher: (any FileCipher)?
    private var trailer: TrailerCheck?
    private var syncedBytes = 0
    private var sizeBytes = 0

    /// Creates the part file, and replaces an old one.
    ///
    /// - Parameter checksHash: False for data that does not end with its SHA-256.
    package init(partOf path: String, checksHash: Bool = true, cipher: (any FileCipher)? = nil) throws(TransferError) {
        self.path = path
        self.cipher = cipher
        trailer = checksHash ? TrailerCheck() : nil

        // The rename would replace a device such as /dev/null.
        var old = stat()
        guard stat(path, &old) != 0 || old.st_mode & S_IFMT == S_IFREG else {
            throw TransferError("\(path) exists and is not a regular file")
        }

        let part = path + Self.partSuffix
        try? files.remove(part)
        do { file = try files.open(part, .createExclusive) } catch {
            throw TransferError("could not open \(part) (open \(part): \(errorText(error.errno).lowercased()))")
        }
    }

    deinit { try? files.remove(file.path) }

    /// Writes the next part of the stream.
    package func append(_ bytes: UnsafeRawBufferPointer) throws {
        trailer?.append(bytes)
        if let cipher { try cipher.seal(bytes).withUnsafeBytes(write) } else { try write(bytes) }
    }

    private func write(_ bytes: UnsafeRawBufferPointer) throws {
        try file.write(bytes, at: sizeBytes)
        sizeBytes += bytes.count

        guard sizeBytes - syncedBytes >= Self.unsyncedBytesMax else { return }
        try file.syncData()
        syncedBytes = sizeBytes
    }

    /// Checks the SHA-256, syncs the file, and renames it.
    package func finish() throws {
        try trailer?.finish()
        try cipher?.finish().withUnsafeBytes(write)
        try file.syncData()
        try file.close()

        try files.rename(file.path, to: path)
        // Some file systems cannot sync a directory.
        try? files.syncDirectory(parentDirectory(of: path))
    }
}
