import Glibc
import Logging
import MartletIOInterfaces
import MartletSystemIO

/// A log file that is rotated before it exceeds its size limit. No line is split between two files.
///
/// Owner: the thread that writes the log. Another thread compresses and removes backups, so that logging is not
/// delayed.
final class RotatingLogFile: LogOutput {
    private let path: String
    private let bytesMax: Int
    private let backups: LogBackups
    private let format: ServerConfiguration.LogFormat
    private let fileSystem = SystemFileSystem()
    private var file: DescriptorOutput
    /// The size of the file, or its growth since a rotation failed.
    private var bytes: Int
    private var tidying: WorkerThread?

    init(path: String, _ rotation: LogRotation, format: ServerConfiguration.LogFormat) throws(IOError) {
        self.path = path
        self.format = format
        bytesMax = rotation.fileBytesMax
        backups = LogBackups(of: path, rotation)

        try fileSystem.createDirectoryAndParents(parentDirectory(of: path))
        file = try .appending(to: path)
        bytes = try fileSystem.size(path)
        tidy()
    }

    deinit {
        tidying?.join()
        close(file.descriptor)
    }

    func write(_ records: [LogRecord]) {
        for record in records {
            let size = record.text.utf8.count
            if bytes > 0, bytes + size > bytesMax { rotate() }
            file.write([record])
            bytes += size
        }
    }

    /// Renames the file to a backup and opens a new file. If that fails, logging continues in the old file.
    private func rotate() {
        bytes = 0
        tidying.take()?.join()

        do throws(IOError) {
            // An operator may have removed the file.
            if try fileSystem.exists(path) { try fileSystem.rename(path, to: try backups.newPath()) }
            let next = try DescriptorOutput.appending(to: path)
            copyAccess(to: next.descriptor)
            close(file.descriptor)
            file = next
        } catch { Self.report(error, to: file, format) }

        tidy()
    }

    /// Gives a new file the mode and the owner of the old one, so that the readers of the log can open it.
    private func copyAccess(to descriptor: Int32) {
        var attributes = stat()
        guard fstat(file.descriptor, &attributes) == 0 else { return }
        fchmod(descriptor, attributes.st_mode & 0o777)
        _ = fchown(descriptor, attributes.st_uid, attributes.st_gid)
    }

    private func tidy() {
        tidying = WorkerThread.start("martlet-rotate") { [backups, file, format] in
            do throws(IOError) { try backups.tidy() } catch { Self.report(error, to: file, format) }
        }
    }

    private static func report(_ error: IOError, to file: DescriptorOutput, _ format: ServerConfiguration.LogFormat) {
        let line = LogLine(level: .error, message: "failed to rotate the log", metadata: ["error": "\(error)"])
        file.write([line.record(format)])
    }
}
