import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport

/// An ext4 file system in a file, on which a test changes blocks behind the page cache, or makes one unreadable. Needs
/// root.
struct WornDisk {
    private static let blockCount = 32768

    private let folder: TestDirectory
    var directory: String { folder.path("disk") }

    /// Runs `body` with a disk and a server, not yet started, whose data directory `data` is on it.
    static func withServer(_ body: (TestServer, WornDisk) async throws -> Void) async throws {
        guard await Rights.mayMount.value else { try Binaries.lack("needs root for a loop device") }

        let disk = WornDisk(folder: try TestDirectory("worn"))
        let source = Repository.path("Tests/Support/Shims/later-clock.c")
        Guardian.shared.watch(mount: disk.directory)
        try await disk.run(
            """
            clang -shared -fPIC -o later.so \(source)
            mkdir disk; truncate -s \(blockCount * 4096) image; mkfs.ext4 -q -b 4096 image; mount -o loop image disk
            """)

        let server = try TestServer(
            .martlet, dataFolder: disk.directory,
            environment: ["LD_PRELOAD": disk.folder.path("later.so"), "MARTLET_TEST_LATER": disk.folder.path("later")])

        var problem: (any Error)?
        do {
            try await body(server, disk)
        } catch {
            problem = error
        }

        let tail = server.logTail
        await server.discard()
        try await disk.unmount()
        Guardian.shared.forget(mount: disk.directory)
        disk.folder.remove()
        if let problem { throw TestFailure("\(problem)\n\(tail)") }
    }

    /// Moves the server's clock past the next background check.
    func passHours() async throws { try await run("touch later") }

    /// Changes a byte of `text` on the device. The page cache keeps the right one.
    func changeByte(of text: String, in file: String) async throws {
        try await run(
            locate(text, file) + """
                block=$(debugfs -R "bmap /$file $((offset / 4096))" image)
                printf '!' | dd of=image bs=1 seek=$((block * 4096 + offset % 4096)) conv=notrunc
                """)
    }

    /// Makes the block with the first byte of `text` unreadable: it is mapped past the end of the device.
    func breakBlock(with text: String, in file: String) async throws {
        let last = Self.blockCount - 1
        try await run(locate(text, file) + "echo \"bmap /$file $((offset / 4096)) \(last)\" >commands")
        try await detach()

        try await run(
            """
            echo "setb \(last)" >>commands; debugfs -w -f commands image; mount -o loop image disk
            truncate -s \(last * 4096) image; losetup -c "$(findmnt -no SOURCE "$PWD/disk")"
            if cat disk/\(file) >/dev/null; then exit 1; fi
            """)
    }

    /// Empties the page cache, as a boot does.
    func remount() async throws {
        try await detach()
        try await run("mount -o loop image disk")
    }

    /// Unmounts the disk, and goes on with a copy of its image. Another test's mount namespace may keep the old file
    /// system alive, with its page cache.
    private func detach() async throws {
        try await eventually("the disk is read-only") {
            try await Shell.run(["mount", "-o", "remount,ro", directory]).exitStatus == 0
        }
        try await unmount()
        try await run("cp --sparse=always image copy; mv copy image")
    }

    private func unmount() async throws {
        try await eventually("the disk is unmounted") { try await Shell.run(["umount", directory]).exitStatus == 0 }
    }

    private func locate(_ text: String, _ file: String) -> String {
        "sync -f disk; file=$(cd disk; ls \(file)); offset=$(grep -abo \(text) disk/$file | head -1 | cut -d: -f1)\n"
    }

    private func run(_ script: String) async throws {
        let result = try await Shell.run(["sh", "-ec", "PATH=/usr/sbin:/sbin:$PATH; cd \(folder.root)\n" + script])
        guard result.exitStatus == 0 else { throw TestFailure("\(script): \(result.errors)") }
    }
}
