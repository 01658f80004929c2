import Foundation
import MartletServerProcesses
import MartletTestSupport

/// A small file system in a file, for the data of one member. While it is frozen, all writes to it wait, and other
/// disks are not affected. A test can also fill it. Needs root.
struct TestDisk: Sendable {
    /// The disk thaws after this time even if the test has died.
    private static let stallSecondsMax = 120

    let directory: String
    private let image: String

    /// Creates the file system inside a directory and mounts it.
    init(in folder: TestDirectory) async throws {
        image = folder.path("image")
        directory = folder.path("disk")
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        Guardian.shared.watch(mount: directory)
        try await Self.run(
            "truncate -s 512M \"$0\" && mkfs.ext4 -q -F \"$0\" && mount -o loop \"$0\" \"$1\"", image, directory)
    }

    /// Makes all writes wait until `thaw`.
    func freeze() async throws {
        let seconds = Self.stallSecondsMax
        try await Self.run(
            "fsfreeze -f \"$0\" && { (sleep \(seconds); fsfreeze -u \"$0\") < /dev/null > /dev/null 2>&1 & }", directory
        )
    }

    /// Ends a freeze. Does nothing if the disk is not frozen.
    func thaw() async throws { try await Self.run("fsfreeze -u \"$0\" 2> /dev/null || true", directory) }

    /// Fills the disk completely.
    func fill() async throws {
        try await Self.run("dd if=/dev/zero of=\"$0/ballast\" bs=1M 2> /dev/null || true; sync -f \"$0\"", directory)
    }

    /// Frees the space that `fill` took.
    func relieve() async throws { try await Self.run("rm -f \"$0/ballast\"", directory) }

    /// Unmounts the disk, whose processes must have exited. If this fails, the guardian unmounts the disk when the
    /// program exits.
    func unmount() async {
        guard (try? await Self.run("fsfreeze -u \"$0\" 2> /dev/null; umount \"$0\"", directory)) != nil else { return }
        Guardian.shared.forget(mount: directory)
    }

    private static func run(_ script: String, _ arguments: String...) async throws {
        let path = "PATH=/usr/sbin:/sbin:$PATH; "
        let result = try await Shell.run(["/bin/sh", "-c", path + script] + arguments)
        guard result.exitStatus == 0 else { throw TestFailure("\(script): \(result.errors)") }
    }
}
