package import Foundation
package import MartletClient
package import MartletServerProcesses
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix

/// A server process, Martlet or etcd, with its own data directory and ports. It can be killed and started again.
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
    private let arguments: [String]
    private let environment: [String: String]
    private let child = NIOLockedValueBox<ChildProcess?>(nil)

    /// Prepares a server that forms a cluster by itself; `start` runs it. `dataFolder` is the folder of the data
    /// directory, by default the server's folder. `wrapper` is a command that runs the server.
    package convenience init(
        _ kind: Kind, _ extra: [String] = [], scheme: String = "http", dataFolder: String? = nil,
        environment: [String: String] = [:], wrapper: [String] = []
    ) throws {
        let folder = try TestDirectory(kind.rawValue)
        let (clientPort, peerPort) = (try FreePorts.next(), try FreePorts.next())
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
        // A small machine would get one event loop, which hides faults between loops. The system's tests have that default.
        self.environment = environment.merging(kind == .martlet ? ["ETCD_EVENT_LOOPS": "2"] : [:]) { own, _ in own }
        self.arguments = wrapper + [kind == .martlet ? try Binaries.martlet() : try Binaries.etcd()] + arguments
    }

    /// Starts a server and waits until it answers.
    package static func started(_ kind: Kind = .martlet, _ extra: [String] = []) async throws -> TestServer {
        let server = try TestServer(kind, extra)
        try await server.start()
        return server
    }

    package var endpoint: String { "\(scheme)://127.0.0.1:\(clientPort)" }
    package var logPath: String { folder.path("log") }
    package var pid: pid_t { child.withLockedValue { $0?.pid ?? 0 } }
    package var isRunning: Bool { child.withLockedValue { $0.map { $0.exitStatus == nil } ?? false } }

    /// Starts the process without waiting until it serves. `more` has additional arguments. `errors` is the file for
    /// standard error, by default the log.
    package func launch(_ more: [String] = [], errors: String? = nil) throws {
        let process = try ChildProcess(
            arguments + more, environment: environment, output: logPath, errors: errors ?? logPath)
        child.withLockedValue { $0 = process }
    }

    /// Starts the process and waits until it serves.
    package func start(within limit: Duration = .seconds(60)) async throws {
        try launch()
        try await waitUntilServing(within: limit)
    }

    /// Waits until a linearizable read over plain text succeeds. Call `launch` first.
    package func waitUntilServing(within limit: Duration = .seconds(60)) async throws {
        let deadline = ContinuousClock.now + limit
        while ContinuousClock.now < deadline {
            guard isRunning else { throw TestFailure("\(kind) ended while starting\n\(logTail)") }
            if scheme != "http" {
                if logText.contains("ready to serve client requests") { return }
            } else if let answer = try? await HTTPProbe.get(port: clientPort, "/health", timeoutSeconds: 5),
                answer.status == 200
            {
                return
            }
            try await Task.sleep(for: .milliseconds(10))
        }
        throw TestFailure("\(kind) did not serve within \(limit)\n\(logTail)")
    }

    /// Kills the process with SIGKILL and waits until it is gone. This takes longer if it is syncing to a slow disk.
    package func killHard() async {
        guard let process = child.withLockedValue({ $0 }) else { return }
        process.signal(SIGKILL)
        _ = await process.wait(atMost: .seconds(60))
    }

    /// Sends SIGTERM and waits. Returns the exit status, or nil if the process still runs after `limit`.
    @discardableResult
    package func terminate(within limit: Duration = .seconds(60)) async -> Int32? {
        guard let process = child.withLockedValue({ $0 }) else { return nil }
        process.signal(SIGTERM)
        return await process.wait(atMost: limit)
    }

    /// After SIGSTOP, returns when all threads have stopped. On a busy machine they run on for a while.
    package func signal(_ number: Int32) {
        child.withLockedValue { $0?.signal(number) }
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

    /// Waits until the process ends by itself. Returns the exit status, or nil if the process still runs after `limit`.
    package func waitForEnd(within limit: Duration) async -> Int32? {
        await child.withLockedValue { $0 }?.wait(atMost: limit)
    }

    package var logText: String { Shell.read(logPath) }
    package var logTail: String { "log of \(kind), \(logPath):\n" + String(logText.suffix(3000)) }

    /// Waits for a line of the log that contains all of `parts`.
    package func waitForLog(_ parts: String...) async throws {
        try await eventually("the log has a line with \(parts)") {
            logText.split(separator: "\n").contains { line in parts.allSatisfy { line.contains($0) } }
        }
    }

    /// Ends the process and removes its files.
    package func discard() async {
        await killHard()
        folder.remove()
    }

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

/// Runs `body` with a started server, and ends the server afterwards. If `body` fails, the files stay, and their path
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
