// ServerProcesses: starts servers with etcd's flags as processes on loopback, for tests, benchmarks and the conformance
// suite.
//
// - `ServerProcess`: one member with a directory and ports of its own. It can be killed and started again.
// - `ChildProcess`: any command, with its output in files.
// - `Guardian`: ends left-over processes when the program that started them ends, even by `kill -9`.
// - `FreePorts`: ports that a server can bind, now and after a restart.
//
// Owner thread: none. Any task may use these types.

import FoundationEssentials
package import Glibc
package import MartletClient
import MartletEtcdAPI
package import MartletTransportSecurity
package import NIOCore
import NIOPosix
import Synchronization

/// One member of a cluster, as a process on 127.0.0.1.
package final class ServerProcess: Sendable {
    /// The command line of a member, and where its files are.
    package struct Settings: Sendable {
        /// The command that etcd's flags are appended to.
        package var command: [String]
        /// The directory of the server's log file, which every launch appends to. A missing directory is created.
        package var folder: String
        /// The server's `--data-dir`.
        package var dataDirectory: String
        package var name: String
        package var clientPort: Int
        package var peerPort: Int
        /// The port of a relay through which other members reach `peerPort`; nil for none.
        package var advertisedPeerPort: Int?
        /// `--initial-cluster`; empty for a member that starts a new cluster alone.
        package var initialCluster = ""
        /// True if the member joins an existing cluster.
        package var isJoining = false
        /// Further flags of the server.
        package var flags: [String] = []
        /// The TLS settings of clients; nil for plain text. The server's own TLS is set by `flags`.
        package var tls: TLSConfiguration?
        /// The scheme of the peer URLs. With `https`, `flags` must name the certificates.
        package var peerScheme = "http"
        /// True to signal the command's descendants too: see `ChildProcess.init`.
        package var hasOwnGroup = false
        /// Further environment variables of the server.
        package var environment: [String: String] = [:]
        /// The name of the log file in `folder`.
        package var logName = "log"
        /// The file for standard error; nil for the log file.
        package var errorsPath: String?
        /// False if `command` or `environment` already has the member's name, URLs and data directory.
        private var addsMemberFlags = true

        /// A member on free ports that starts a new cluster alone.
        package init(command: [String], folder: String, name: String = "default") throws(ProcessFailure) {
            self.command = command
            self.folder = folder
            self.name = name
            dataDirectory = folder + "/data"
            clientPort = try FreePorts.next()
            peerPort = try FreePorts.next()
        }

        /// A member that the caller configures. Only `flags` are appended to `commandLine`, and the ports say where
        /// that makes the member listen.
        package init(commandLine: [String], folder: String, clientPort: Int, peerPort: Int) {
            command = commandLine
            self.folder = folder
            self.clientPort = clientPort
            self.peerPort = peerPort
            name = "default"
            dataDirectory = folder + "/data"
            addsMemberFlags = false
        }

        /// The URL for clients.
        package var clientURL: String { "\(tls == nil ? "http" : "https")://127.0.0.1:\(clientPort)" }

        /// The URL for other members.
        package var peerURL: String { "\(peerScheme)://127.0.0.1:\(advertisedPeerPort ?? peerPort)" }

        /// The member's part of `--initial-cluster`.
        package var clusterEntry: String { "\(name)=\(peerURL)" }

        var arguments: [String] {
            guard addsMemberFlags else { return command + flags }

            let member = ServerProcess.flags(
                name: name, client: clientURL, peer: peerURL, listensAt: "\(peerScheme)://127.0.0.1:\(peerPort)",
                cluster: initialCluster.isEmpty ? nil : initialCluster)
            let state = isJoining ? "existing" : "new"
            return command + member + ["--data-dir", dataDirectory, "--initial-cluster-state", state] + flags
        }
    }

    /// The flags for a member's name and URLs.
    ///
    /// - Parameters:
    ///   - listensAt: the URL behind a relay at `peer`; nil without a relay.
    ///   - cluster: `--initial-cluster`; nil for this member alone.
    package static func flags(
        name: String, client: String, peer: String, listensAt: String? = nil, cluster: String? = nil
    ) -> [String] {
        [
            "--name", name, "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", listensAt ?? peer, "--initial-advertise-peer-urls", peer,
            "--initial-cluster", cluster ?? "\(name)=\(peer)",
        ]
    }

    private let box: Mutex<Settings>
    private let child = Mutex<ChildProcess?>(nil)

    /// Prepares a member; `launch` or `start` runs it.
    package init(_ settings: Settings) { box = Mutex(settings) }

    /// The command line and the directories. A change takes effect at the next launch.
    package var settings: Settings {
        get { box.withLock { $0 } }
        set { box.withLock { $0 = newValue } }
    }

    /// The process ID; 0 before the first launch.
    package var pid: pid_t { child.withLock { $0?.pid ?? 0 } }

    package var isRunning: Bool { child.withLock { $0.map { $0.exitStatus == nil } ?? false } }

    /// The exit code, or 128 plus the signal's number; nil until the process has exited.
    package var exitStatus: Int32? { child.withLock { $0?.exitStatus } }

    package var logPath: String { settings.folder + "/" + settings.logName }

    /// The last lines of the log, for a failure's description.
    package var logTail: String {
        let log = FileManager.default.contents(atPath: logPath) ?? Data()
        return "log of \(settings.command[0]), \(logPath):\n" + String(decoding: log.suffix(3000), as: UTF8.self)
    }

    /// Starts the process without waiting until it serves.
    package func launch() throws(ProcessFailure) {
        let settings = settings
        do {
            try FileManager.default.createDirectory(atPath: settings.folder, withIntermediateDirectories: true)
        } catch {
            throw ProcessFailure("cannot create \(settings.folder): \(error)")
        }

        let process = try ChildProcess(
            settings.arguments, environment: settings.environment, output: logPath,
            errors: settings.errorsPath ?? logPath, hasOwnGroup: settings.hasOwnGroup)
        child.withLock { $0 = process }
    }

    /// Starts the process and waits until it serves.
    package func start(within limit: Duration = .seconds(120)) async throws(ProcessFailure) {
        try launch()
        try await waitUntilServing(within: limit)
    }

    /// Waits until the server serves a linearizable read. Throws if the process exits first.
    package func waitUntilServing(within limit: Duration = .seconds(120)) async throws(ProcessFailure) {
        try await waitUntilServing(within: limit) { await self.servesRead() }
    }

    /// Waits until the log says that the server is ready, which needs no client certificate. Throws if the process
    /// exits first.
    package func waitUntilLogSaysReady(within limit: Duration) async throws(ProcessFailure) {
        try await waitUntilServing(within: limit) {
            strstr(Shell.read(self.logPath), "ready to serve client requests") != nil
        }
    }

    /// Waits until `isServing` returns true. Throws if the process exits first.
    package func waitUntilServing(
        within limit: Duration, isServing: @Sendable () async -> Bool
    ) async throws(ProcessFailure) {
        let deadline = ContinuousClock.now + limit
        while ContinuousClock.now < deadline {
            guard isRunning else { throw ProcessFailure("the server exited while starting\n\(logTail)") }
            if Task.isCancelled { throw ProcessFailure("cancelled while the server was starting") }
            if await isServing() { return }
            try? await Task.sleep(for: .milliseconds(10))
        }

        throw ProcessFailure("the server did not serve within \(limit)\n\(logTail)")
    }

    private func servesRead() async -> Bool {
        let client = client(timeout: .milliseconds(500))
        var request = Etcdserverpb_RangeRequest()
        request.key = Data("ready".utf8)
        let response = try? await client.range(request)
        await client.close()
        return response != nil
    }

    /// A client of this member alone, whose calls take no longer than `timeout`.
    package func client(timeout: TimeAmount) -> EtcdClient {
        let settings = settings
        guard let endpoint = Endpoint(settings.clientURL) else { preconditionFailure("no endpoint") }

        var configuration = EtcdClient.Configuration(endpoints: [endpoint])
        configuration.tls = settings.tls
        configuration.requestTimeout = timeout
        configuration.dialTimeout = min(timeout, .seconds(2))
        return EtcdClient(configuration, group: MultiThreadedEventLoopGroup.singleton)
    }

    package func signal(_ number: Int32) { child.withLock { $0?.signal(number) } }

    /// Waits until the process exits. Returns the exit status; nil if it still runs after `limit`, or has never run.
    package func waitForExit(within limit: Duration) async -> Int32? {
        await child.withLock { $0 }?.wait(atMost: limit)
    }

    /// Kills the process with SIGKILL and waits until it is gone.
    package func killHard() async {
        signal(SIGKILL)
        _ = await waitForExit(within: .seconds(60))
    }

    /// Sends SIGTERM, and SIGKILL after `limit`. Returns the exit status; nil when the process had to be killed.
    @discardableResult
    package func terminate(within limit: Duration = .seconds(30)) async -> Int32? {
        signal(SIGTERM)
        guard let status = await waitForExit(within: limit) else {
            await killHard()
            return nil
        }
        return status
    }

    /// Kills the process and removes its directory.
    package func discard() async {
        await killHard()
        try? FileManager.default.removeItem(atPath: settings.folder)
    }
}
