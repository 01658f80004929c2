import MartletServerProcesses
import MartletTestSupport

/// A small file system in memory, which is soon full.
struct SmallDisk {
    let folder: TestDirectory

    /// Returns false if mounting is not allowed. It needs root, and some containers forbid it. `make test-servers` and
    /// CI run as root.
    static func isPermitted() async throws -> Bool {
        guard let disk = try? await SmallDisk(megabytes: 1) else { return false }
        try await disk.remove()
        return true
    }

    init(megabytes: Int) async throws {
        folder = try TestDirectory("small")
        let mounted = try await Shell.run([
            "mount", "-t", "tmpfs", "-o", "size=\(megabytes)m", "martlet-test", folder.root,
        ])
        guard mounted.exitStatus == 0 else {
            folder.remove()
            throw TestFailure("cannot mount: \(mounted.errors)")
        }

        Guardian.shared.watch(mount: folder.root)
    }

    /// Runs `body` with a server whose data is on such a disk. Removes both afterwards.
    static func withServer(megabytes: Int, _ body: (TestServer, SmallDisk) async throws -> Void) async throws {
        let disk = try await SmallDisk(megabytes: megabytes)
        let server = try TestServer(.martlet, dataFolder: disk.folder.root)

        var problem: (any Error)?
        do {
            try await server.start()
            try await body(server, disk)
        } catch {
            problem = error
        }

        let tail = server.logTail
        await server.discard()
        try await disk.remove()
        if let problem { throw TestFailure("\(problem)\n\(tail)") }
    }

    func remove() async throws {
        try await eventually("the small disk is unmounted") {
            try await Shell.run(["umount", folder.root]).exitStatus == 0
        }
        Guardian.shared.forget(mount: folder.root)
        folder.remove()
    }
}
