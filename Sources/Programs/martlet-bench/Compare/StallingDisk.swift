import FoundationEssentials
import Glibc
import MartletServerProcesses
import MartletToolSupport

/// A loop-mounted file system for a member's data. While it is frozen, its writes and syncs wait; other disks are not
/// affected. Needs root. Owner: one task.
final class StallingDisk {
    private static let bytes: off_t = 2 << 30

    /// The mount point.
    let directory: String
    private let image: String
    private var isFrozen = false

    /// The reason why this machine cannot freeze a disk; nil if it can.
    static var obstacle: String? {
        guard geteuid() == 0 else { return "a disk that stalls needs root (a loop mount and fsfreeze)" }
        for tool in ["mkfs.ext4", "mount", "umount", "fsfreeze"]
        where (try? run("sh", ["-c", "command -v \(tool)"])) == nil {
            return "a disk that stalls needs \(tool)"
        }
        return nil
    }

    /// Creates the file `image` with an empty file system and mounts it on `directory`.
    init(image: String, directory: String) throws(CommandError) {
        self.image = image
        self.directory = directory

        let descriptor = open(image, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0, ftruncate(descriptor, Self.bytes) == 0 else { throw .failure("cannot create \(image)") }
        close(descriptor)

        do {
            try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        } catch { throw .failure("cannot create \(directory): \(error)") }
        try Self.run("mkfs.ext4", ["-q", "-F", image])
        try Self.run("mount", ["-o", "loop", image, directory])
    }

    func freeze() throws(CommandError) {
        try Self.run("fsfreeze", ["-f", directory])
        isFrozen = true
    }

    func thaw() throws(CommandError) {
        if !isFrozen { return }
        isFrozen = false
        try Self.run("fsfreeze", ["-u", directory])
    }

    /// Thaws and unmounts the file system, and deletes its image. Processes that use it must have exited.
    func remove() {
        try? thaw()
        _ = try? Self.run("umount", [directory])
        unlink(image)
    }

    private static func run(_ tool: String, _ arguments: [String]) throws(CommandError) {
        let process: ChildProcess
        do throws(ProcessFailure) {
            process = try ChildProcess(
                ["/usr/bin/env", tool] + arguments, environment: ["PATH": "/usr/sbin:/usr/bin:/sbin:/bin"],
                output: "/dev/null", errors: nil)
        } catch { throw .failure(error.description) }

        guard process.waitBlocking() == 0 else {
            throw .failure("\(tool) \(arguments.joined(separator: " ")) failed")
        }
    }
}
