package import Foundation
package import MartletClient
package import MartletServerProcesses
import NIOCore
import NIOPosix

/// A `ServerProcess` of Martlet or etcd in a test's own directory, with the clients and probes that tests need.
package final class TestServer: Sendable {
    package enum Kind: String, Sendable, CaseIterable {
        case martlet
        case etcd
    }

    package let kind: Kind
    package let folder: TestDirectory
    package let clientPort: Int
    package let peerPort: Int
    private let scheme: String
    private let process: ServerProcess

    /// Prepares a server that forms a cluster by itself; `start` runs it. `dataFolder` is the directory of the data
    /// directory, by default the server's directory. `wrapper` is a command that runs the server.
    package convenience init(
        _ kind: Kind, _ extra: [String] = [], scheme: String = "http", dataFolder: String? = nil,
        environment: [String: String] = [:], wrapper: [String] = []
    ) throws {
        let folder = try TestDirectory(kind.rawValue)
        let clientPort = try FreePorts.next()
        let peerPort = try FreePorts.next()
        let peer = "http://127.0.0.1:\(peerPort)"
        let client = "\(scheme)://127.0.0.1:\(clientPort)"

        try self.init(
            kind, folder: folder, clientPort: clientPort, peerPort: peerPort, scheme: scheme,
            arguments: ServerProcess.flags(name: "default", client: client, peer: peer) + [
                "--data-dir", (dataFolder ?? folder.root) + "/data",
            ] + extra, environment: environment, wrapper: wrapper)
    }

    /// Prepares a server with complete arguments, including its ports and its data directory. `environment` has
    /// additional variables. `wrapper` is a command that runs the server.
    package init(
        _ kind: Kind, folder: TestDirectory, clientPort: Int, peerPort: Int, scheme: String = "http",
        arguments: [String], environment: [String: String] = [:], wrapper: [String] = []
    ) throws {
        self.kind = kind
        self.folder = folder
        self.clientPort = clientPort
        self.peerPort = peerPort
        self.scheme = scheme

        let binary =
            switch kind {
            case .martlet: try Binaries.martlet()
            case .etcd: try Binaries.etcd()
            }
        var settings = ServerProcess.Settings(
            commandLine: wrapper + [binary] + arguments, folder: folder.root, clientPort: clientPort, peerPort: peerPort
        )
        settings.environment = environment

        // A small machine would get one event loop, which hides faults between loops. The system's tests have that
        // default.
        if kind == .martlet, environment["ETCD_EVENT_LOOPS"] == nil { settings.environment["ETCD_EVENT_LOOPS"] = "2" }
        process = ServerProcess(settings)
    }

    /// Starts a server and waits until it serves.
    package static func started(_ kind: Kind = .martlet, _ extra: [String] = []) async throws -> TestServer {
        let server = try TestServer(kind, extra)
        try await server.start()
        return server
    }

    package var endpoint: String { "\(scheme)://127.0.0.1:\(clientPort)" }
    package var logPath: String { process.logPath }
    package var pid: pid_t { process.pid }
    package var isRunning: Bool { process.isRunning }

    /// Starts the process without waiting until it serves. `more` has additional arguments. `errors` is the file for
    /// standard error, by default the log.
    package func launch(_ more: [String] = [], errors: String? = nil) throws {
        process.settings.flags = more
        process.settings.errorsPath = errors
        try process.launch()
    }

    /// Starts the process and waits until it serves.
    package func start(within limit: Duration = .seconds(60)) async throws {
        try launch()
        try await waitUntilServing(within: limit)
    }

    /// Waits until `/health` succeeds, or with TLS until the log says that the server is ready. Call `launch` first.
    package func waitUntilServing(within limit: Duration = .seconds(60)) async throws {
        guard scheme == "http" else { return try await process.waitUntilLogSaysReady(within: limit) }

        try await process.waitUntilServing(within: limit) {
            let response = try? await HTTPProbe.get(port: self.clientPort, "/health", timeoutSeconds: 5)
            return response?.status == 200
        }
    }

    /// Kills the process with SIGKILL and waits until it is gone. This takes longer if it is syncing to a slow disk.
    package func killHard() async { await process.killHard() }

    /// Sends SIGTERM and waits. Returns the exit status, or nil if the process still runs after `limit`.
    @discardableResult
    package func terminate(within limit: Duration = .seconds(60)) async -> Int32? {
        process.signal(SIGTERM)
        return await process.waitForExit(within: limit)
    }

    /// After SIGSTOP, returns when all threads have stopped. On a busy machine they run on for a while.
    package func signal(_ number: Int32) {
        process.signal(number)

        let deadline = ContinuousClock.now + .seconds(10)
        while number == SIGSTOP, hasRunningThreads, ContinuousClock.now < deadline { usleep(1000) }
    }

    private var hasRunningThreads: Bool {
        let folder = "/proc/\(pid)/task/"
        return ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).contains { thread in
            let data = try? FileHandle(forReadingAtPath: folder + thread + "/stat")?.read(upToCount: 128)
            let state = String(decoding: data ?? Data(), as: UTF8.self).split(separator: ") ").dropFirst().first?.first
            return state.map { "RSD".contains($0) } ?? false
        }
    }

    /// Waits until the process exits by itself. Returns the exit status, or nil if it still runs after `limit`.
    package func waitForEnd(within limit: Duration) async -> Int32? {
        await process.waitForExit(within: limit)
    }

    package var logText: String { Shell.read(logPath) }
    package var logTail: String { "log of \(kind), \(logPath):\n" + String(logText.suffix(3000)) }

    /// Waits for a line of the log that contains all of `parts`.
    package func waitForLog(_ parts: String...) async throws {
        try await eventually("the log has a line with \(parts)") {
            logText.split(separator: "\n").contains { line in parts.allSatisfy { line.contains($0) } }
        }
    }

    /// Kills the process and removes its files.
    package func discard() async { await process.discard() }

    /// A value of `/proc/PID/status` in bytes, such as `VmRSS` or `RssAnon`.
    package func memory(_ name: String) -> Int {
        for line in Shell.read("/proc/\(pid)/status").split(separator: "\n") where line.hasPrefix(name + ":") {
            return (line.split(whereSeparator: { !$0.isNumber }).first.flatMap { Int($0) } ?? 0) * 1024
        }
        return 0
    }

    /// Number of open file descriptors of the process.
    package var descriptorCount: Int {
        (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(pid)/fd").count) ?? 0
    }

    // MARK: Clients

    /// - Parameter user: the client authenticates as this user; nil for none.
    package func client(
        timeoutSeconds: Int64 = 60, user: String? = nil, password: String = ""
    ) throws -> EtcdClient {
        guard let endpoint = Endpoint(endpoint) else { throw TestFailure("no endpoint: \(endpoint)") }

        var configuration = EtcdClient.Configuration(endpoints: [endpoint])
        configuration.requestTimeout = .seconds(timeoutSeconds)
        configuration.credentials = user.map { .init(user: $0, password: password) }
        return EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
    }

    /// Runs etcdctl 3.4 against this server. The command has more time than etcdctl's default of five seconds, which a
    /// busy machine may exceed. `arguments` can override this.
    package func etcdctl(
        _ arguments: [String], input: String = "", program: String? = nil, atMost limit: Duration = .seconds(90)
    ) async throws -> Shell.Result {
        try await Shell.run(
            [
                try program ?? Binaries.etcdctl(), "--endpoints", "127.0.0.1:\(clientPort)", "--command-timeout=60s",
                "--dial-timeout=60s",
            ] + arguments, environment: ["ETCDCTL_API": "3"], input: input, atMost: limit)
    }
}

/// Runs `body` with a started server, and kills the server afterwards. If `body` fails, the files stay, and their path
/// is printed.
package func withServer<T: Sendable>(
    _ kind: TestServer.Kind = .martlet, _ extra: [String] = [],
    isolation: isolated (any Actor)? = #isolation, _ body: (TestServer) async throws -> T
) async throws -> T {
    let server = try await TestServer.started(kind, extra)
    do {
        let result = try await body(server)
        await server.discard()
        return result
    } catch {
        let tail = server.logTail
        await server.killHard()
        throw TestFailure("\(error)\n\(tail)")
    }
}

/// Runs `body` with new servers of both kinds.
package func withBothServers<T: Sendable>(
    _ extra: [String] = [], isolation: isolated (any Actor)? = #isolation,
    _ body: (_ martlet: TestServer, _ etcd: TestServer) async throws -> T
) async throws -> T {
    try await withServer(.etcd, extra) { etcd in
        try await withServer(.martlet, extra) { martlet in try await body(martlet, etcd) }
    }
}
