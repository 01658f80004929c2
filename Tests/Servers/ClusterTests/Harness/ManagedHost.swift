import Foundation
import MartletServerProcesses
import MartletTestSupport

/// A machine of a cluster that has a CA of its own: a data directory, two ports, a clock, and perhaps a process.
final class ManagedHost {
    let name: String
    /// The server binary of the next start; nil for the one under test.
    var binary: String?
    private let folder: TestDirectory
    private var port: Int
    private var process: ServerProcess?
    private var starts = 0

    init(_ name: String) throws {
        self.name = name
        folder = try TestDirectory("managed-\(name)")
        port = try FreePorts.next(2)
    }

    var data: String { folder.path("data") }
    var clientURL: String { "https://127.0.0.1:\(port)" }
    var peerURL: String { "https://127.0.0.1:\(port + 1)" }
    /// The log of the last start.
    var log: String { Shell.read(folder.path("log-\(starts)")) }

    func path(_ name: String) -> String { folder.path(name) }

    /// Moves the wall clock of the member and of `martletctl`. The first call must come before the start.
    func setClock(daysAhead days: Int) throws {
        try "+\(days)d\n".write(toFile: path("clock"), atomically: true, encoding: .utf8)
    }

    private func environment() throws -> [String: String] {
        guard FileManager.default.fileExists(atPath: path("clock")) else { return [:] }

        let libraries = try FileManager.default.contentsOfDirectory(atPath: "/usr/lib")
            .map { "/usr/lib/\($0)/faketime/libfaketimeMT.so.1" }
        guard let library = libraries.first(where: FileManager.default.fileExists(atPath:)) else {
            throw TestFailure("libfaketime is not installed")
        }

        return [
            "LD_PRELOAD": library, "FAKETIME_TIMESTAMP_FILE": path("clock"), "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1", "NO_FAKE_STAT": "1",
        ]
    }

    func launch(_ arguments: [String], scheme: String = "https") throws {
        let client = scheme + clientURL.dropFirst(5)
        let peer = scheme + peerURL.dropFirst(5)
        let own = [
            "--name", name, "--data-dir", data, "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
        ]

        try launchProcess([try binary ?? Binaries.martlet()] + own + arguments)
    }

    /// Starts the member with the flags of a store-only container.
    func launchContainer(_ code: String, _ arguments: String...) throws {
        let own = ["--data-dir", data, "--store-only", "127.0.0.1:\(port + 1)", "--join", code]
        try launchProcess([try Binaries.martlet()] + own + arguments)
    }

    private func launchProcess(_ commandLine: [String]) throws {
        starts += 1
        var settings = ServerProcess.Settings(
            commandLine: commandLine, folder: folder.root, clientPort: port, peerPort: port + 1)
        settings.environment = try environment()
        settings.logName = "log-\(starts)"

        let server = ServerProcess(settings)
        try server.launch()
        process = server
    }

    var isRunning: Bool { process?.isRunning ?? false }

    /// Starts the member and waits until it serves.
    func start(_ arguments: String..., scheme: String = "https") async throws {
        try launch(arguments, scheme: scheme)
        try await waitUntilServing()
    }

    func waitUntilServing() async throws {
        guard let process else { throw TestFailure("\(name) is not launched") }
        try await process.waitUntilLogSaysReady(within: .seconds(60))
    }

    /// Waits until the member has joined, votes, and has made the administrator's files.
    func waitUntilVoting() async throws {
        try await waitUntilServing()
        try await eventually("\(name) has the CA") { FileManager.default.fileExists(atPath: data + "/pki/ca.crt") }
    }

    /// Starts the member, waits until it exits, and returns its log.
    func refusal(_ arguments: String...) async throws -> String {
        try launch(arguments)
        guard await process?.waitForExit(within: .seconds(60)) != nil else { throw TestFailure("\(name) runs\n\(log)") }
        return log
    }

    /// Kills the member by releasing its process.
    func kill() { process = nil }

    /// Stops the member with SIGTERM, so that it stores all that it has applied.
    func stop() async throws {
        process?.signal(SIGTERM)
        try await eventually("\(name) stops") { !isRunning }
        process = nil
    }

    /// Stops the member, and gives its next start other ports.
    func move() throws {
        kill()
        port = try FreePorts.next(2)
    }

    /// Stops the member, and returns a machine with other ports and a copy of its disk.
    func copyToNewMachine() throws -> ManagedHost {
        kill()
        let copy = try ManagedHost(name)
        try FileManager.default.copyItem(atPath: data, toPath: copy.data)
        return copy
    }

    /// Stops both members, and gives their next starts each other's ports.
    func swapPorts(with other: ManagedHost) {
        for host in [self, other] { host.kill() }
        swap(&port, &other.port)
    }

    func remove() {
        kill()
        folder.remove()
    }

    /// Runs `martletctl` against this member. `identity` is a certificate and a key; by default the administrator's.
    func run(_ line: String, as identity: (String, String)? = nil, at url: String? = nil) async throws -> Shell.Result {
        let (certificate, key) = identity ?? (data + "/pki/client.crt", data + "/pki/client.key")
        let tls = ["--cacert", data + "/pki/ca.crt", "--cert", certificate, "--key", key]
        return try await Shell.run(
            [try Binaries.martlet() + "ctl", "--endpoints", url ?? clientURL, "--command-timeout=30s"]
                + (url?.hasPrefix("http:") == true ? [] : tls) + line.split(separator: " ").map(String.init),
            environment: try environment())
    }

    /// The lines that `martletctl` prints. Throws if it fails.
    @discardableResult
    func lines(_ line: String, as identity: (String, String)? = nil) async throws -> [String] {
        let result = try await run(line, as: identity)
        guard result.exitStatus == 0 else { throw TestFailure("martletctl \(line): \(result.errors)") }
        return result.output.split(separator: "\n").map(String.init)
    }

    /// Makes a gRPC call with an empty message. The output has the response's headers. `root` is a file of the member.
    func call(_ url: String, root: String, as identity: (String, String)?) async throws -> Shell.Result {
        try Data(count: 5).write(to: URL(fileURLWithPath: path("empty-message")))
        let files = identity.map { ["--cert", $0.0, "--key", $0.1] } ?? []

        return try await Shell.run(
            [
                "curl", "-sSi", "--http2", "--noproxy", "*", "--cacert", data + "/member/pki/" + root, "-H",
                "content-type: application/grpc", "--data-binary", "@" + path("empty-message"), url,
            ] + files)
    }

    func token(_ line: String = "token create") async throws -> String { try await lines(line).last ?? "" }
}
