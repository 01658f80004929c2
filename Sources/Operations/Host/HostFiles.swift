import Glibc
import MartletHostPlans
import MartletIOInterfaces
import MartletSystemIO
import MartletToolSupport

/// Reads and changes files. Each change is atomic, even if the power fails.
package enum HostFiles {
    package static let serviceUser = "martlet"
    private static let files = SystemFileSystem()

    /// Returns the file's text, or nil if the file does not exist.
    package static func read(_ path: String) throws -> String? {
        try bytes(path).map { String(decoding: $0, as: UTF8.self) }
    }

    package static func bytes(_ path: String) throws -> [UInt8]? {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT || errno == ENOTDIR { return nil }
        defer { if descriptor >= 0 { close(descriptor) } }

        guard descriptor >= 0, let bytes = readToEnd(descriptor) else {
            throw CommandError.failure("cannot read \(path): \(errorText(errno))")
        }
        return bytes
    }

    /// Returns the remaining bytes. After an error, or at 16 MiB, it returns nil and `errno` has the reason.
    static func readToEnd(_ descriptor: Int32) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 << 10)
        while bytes.count < 16 << 20 {
            let count = Glibc.read(descriptor, &chunk, chunk.count)
            if count == 0 { return bytes }
            if count > 0 { bytes += chunk[..<count] } else if errno != EINTR { return nil }
        }

        errno = EFBIG
        return nil
    }

    /// The sorted names in a directory; none if it cannot be read.
    package static func names(in directory: String) -> [String] { ((try? files.list(directory)) ?? []).sorted() }

    package static func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }

    /// Returns the path with all symlinks resolved, or unchanged if it cannot be resolved.
    package static func resolved(_ path: String) -> String {
        guard let real = realpath(path, nil) else { return path }
        defer { free(real) }
        return String(cString: real)
    }

    package static func write(_ text: String, to path: String, isSecret: Bool) throws {
        try write(Array(text.utf8), to: path, isSecret: isSecret)
    }

    package static func write(_ bytes: [UInt8], to path: String, isSecret: Bool) throws {
        let directory = parentDirectory(of: path)
        // The service and k3s' tools must be able to enter the directories.
        if !exists(directory) { try Program.run(["install", "-d", "-m", "0755", directory]) }

        let mode: UInt32 = if isSecret { 0o600 } else { 0o644 }
        do {
            try files.replace(path, with: bytes, mode: mode)
        } catch {
            throw CommandError.failure("cannot \(error)")
        }
    }

    package static func remove(_ path: String) throws {
        guard exists(path) else { return }
        try files.remove(path)
        try files.syncDirectory(parentDirectory(of: path))
    }

    /// Turns the lines that set these names into comments. The file keeps its mode.
    package static func takeOver(_ names: [String], in path: String) throws {
        let path = resolved(path)
        var status = stat()
        guard let text = try read(path), stat(path, &status) == 0 else { return }

        let lines: [String] = text.split(separator: "\n", omittingEmptySubsequences: false).map { line in
            guard let name = Settings.name(inLine: line), names.contains(name) else { return String(line) }
            return name == "ETCD_JOIN" ? "# ETCD_JOIN was removed by martletctl" : "# Set by martletctl now: \(line)"
        }

        try write(lines.joined(separator: "\n"), to: path, isSecret: true)
        chown(path, status.st_uid, status.st_gid)
        chmod(path, status.st_mode & 0o777)
    }
}
