import Foundation
import MartletBackups
import MartletRepository
import MartletServerProcesses
import MartletTestSupport

/// A directory for backups, and servers whose clock and whose writes there a test can spoil. See
/// `Tests/Support/Shims/bad-place.c`.
struct FaultyLocation {
    private static let library = Task<String, any Error> {
        // The directory is not removed, because processes that outlive this program may still load the library.
        let library = try TestDirectory("bad-place").path("faults.so")
        let source = Repository.path("Tests/Support/Shims/bad-place.c")
        let result = try await Shell.run(["clang", "-shared", "-fPIC", "-o", library, source, "-ldl"])
        guard result.exitStatus == 0 else { throw TestFailure(result.errors) }
        return library
    }

    let folder: TestDirectory
    let servers: [TestServer]
    /// The variables that give a program the faults.
    let environment: [String: String]

    var path: String { folder.path("place") }
    var server: TestServer { servers[0] }

    /// Runs `body` with servers that are not started yet. Each is a cluster of its own.
    static func run(_ flags: [String], count: Int = 1, _ body: (FaultyLocation) async throws -> Void) async throws {
        let folder = try TestDirectory("faulty")
        let environment = ["LD_PRELOAD": try await library.value, "MARTLET_TEST_FAULTS": folder.root]
        let servers = try (0..<count).map { _ in
            try TestServer(.martlet, ["--backup-to", folder.path("place")] + flags, environment: environment)
        }

        do {
            try await body(FaultyLocation(folder: folder, servers: servers, environment: environment))
        } catch {
            for server in servers { await server.killHard() }
            throw TestFailure("\(error)\n\(fileNames(in: folder.path("place")))\n\(servers[0].logTail)")
        }

        for server in servers { await server.discard() }
        folder.remove()
    }

    func set(_ fault: String, to number: Int = 0) throws {
        try "\(number)".write(toFile: folder.path(fault), atomically: true, encoding: .utf8)
    }

    func end(_ fault: String) throws { try FileManager.default.removeItem(atPath: folder.path(fault)) }
}

extension TestServer {
    var savedBackups: Int { logText.ranges(of: "saved a backup").count }

    func backupMetric(_ name: String) async throws -> Double {
        try await HTTPProbe.metric(port: clientPort, "martlet_backup_" + name)
    }

    func waitForBackups(_ more: Int) async throws {
        let count = savedBackups + more
        try await eventually("\(more) more backups are saved") { savedBackups >= count }
    }

    func waitForNoLag() async throws {
        try await eventually("the member makes backups") { try await backupMetric("changes_interval_seconds") > 0 }
        try await eventually("the lag is 0") { try await backupMetric("lag_seconds") == 0 }
    }

    func waitForDiagnosis(_ text: String) async throws {
        try await eventually("the doctor says \(text)") {
            try await Tool.run(["--endpoints", endpoint, "doctor"]).output.contains(text)
        }
    }

    /// Removes the data directory of a stopped server.
    func loseData() throws { try FileManager.default.removeItem(atPath: folder.path("data")) }
}
