import Foundation
import MartletBackups
import MartletRepository
import MartletServerProcesses
import MartletTestSupport

func fileNames(in folder: String) -> [String] {
    ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
}

/// The chains in a directory, as far as the names tell.
func backupChains(in folder: String) -> [BackupChain] {
    BackupChain.group(fileNames(in: folder).compactMap { BackupName($0) })
}

func randomData(count: Int) throws -> Data {
    try FileHandle(forReadingAtPath: "/dev/urandom")?.read(upToCount: count) ?? Data()
}

/// Waits until a revision can be restored from the newest chain in a directory.
func waitForBackup(of revision: Int64, in folder: String) async throws {
    try await eventually("revision \(revision) is backed up") {
        backupChains(in: folder).last?.spans.last?.end.revision ?? 0 >= revision
    }
}

/// A pair of keys from the real `age-keygen`.
struct AgeKeyPair {
    let file: String
    let recipient: String

    init(_ file: String) async throws {
        self.file = file
        _ = try await Shell.run(["age-keygen", "-o", file])
        recipient = try await Shell.run(["age-keygen", "-y", file]).output.trimmingCharacters(in: .newlines)
    }
}

/// The bucket of `Tests/Support/Mocks/s3.py`.
struct MockBucket {
    let folder: TestDirectory
    let port: Int

    /// The directory with the objects.
    var objects: String { folder.path("b") }
    var endpoint: String { "http://127.0.0.1:\(port)" }
    var requests: String { Shell.read(folder.path("requests")) }
    /// The flags of the server and of martletctl.
    var flags: [String] { ["--backup-s3-endpoint", endpoint, "--backup-s3-credentials-file", folder.path("keys")] }

    static func run(_ body: (MockBucket) async throws -> Void) async throws {
        let bucket = MockBucket(folder: try TestDirectory("s3"), port: try FreePorts.next())
        let script = Repository.path("Tests/Support/Mocks/s3.py")
        let log = bucket.folder.path("log")
        let process = try ChildProcess(
            ["python3", script, "\(bucket.port)", bucket.folder.root], output: log, errors: log)
        defer { process.signal(SIGKILL) }

        try bucket.write("keys", "[default]\naws_access_key_id = first\naws_secret_access_key = s\n")
        try await eventually("the mock listens") { fileNames(in: bucket.folder.root).contains("requests") }

        try await body(bucket)
        bucket.folder.remove()
    }

    /// Replaces a file. An empty one with the name of a fault switches that on.
    func write(_ name: String, _ text: String = "") throws {
        try text.write(toFile: folder.path(name), atomically: true, encoding: .utf8)
    }

    func end(_ fault: String) throws { try FileManager.default.removeItem(atPath: folder.path(fault)) }
}
