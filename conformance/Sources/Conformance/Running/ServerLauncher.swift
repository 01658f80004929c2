import FoundationEssentials
import Glibc
import MartletClient
import MartletIOInterfaces
import MartletServerProcesses
import MartletSystemIO
package import MartletTransportSecurity
import Synchronization

/// Starts private servers with a command that the user gave. Any task may use it.
package final class ServerLauncher: Sendable {
    private let command: [String]
    private let directory: TemporaryDirectory
    private let processes = Mutex<[ServerProcess]>([])

    /// - Parameter command: a shell command for a server with etcd's flags, such as `martlet --log-level warn`. The
    ///   flags for data directory and addresses are appended.
    package init(command: String) throws {
        self.command = ["/bin/sh", "-c", "exec \(command) \"$@\"", "sh"]
        directory = try TemporaryDirectory("martlet-conformance")
    }

    /// The directory for the files of servers and cases. `discard` removes it.
    package var directoryPath: String { directory.path }

    /// Starts a server with an empty store and waits until it serves.
    ///
    /// - Parameter tls: the client's settings for a server whose `flags` turn TLS on.
    package func start(flags: [String] = [], tls: TLSConfiguration? = nil) async throws -> PrivateServer {
        try await startCluster(of: 1, flags: flags, tls: tls)[0]
    }

    /// Starts the members of a new cluster and waits until all of them serve.
    package func startCluster(
        of size: Int, flags: [String] = [], tls: TLSConfiguration? = nil
    ) async throws -> [PrivateServer] {
        var members = try (1...size).map { number in
            try ServerProcess.Settings(
                command: command, folder: directory.path(UUID().uuidString), name: "member\(number)")
        }

        let cluster = members.map(\.clusterEntry).joined(separator: ",")
        for index in members.indices {
            members[index].initialCluster = cluster
            members[index].flags = flags
            members[index].tls = tls
            // The command may be a script that runs the server as its child.
            members[index].hasOwnGroup = true
        }

        let started = members.map { ServerProcess($0) }
        processes.withLock { $0 += started }
        do {
            for process in started { try process.launch() }
            for process in started { try await process.waitUntilServing() }
        } catch {
            for process in started { await process.discard() }
            throw error
        }
        return try started.map { try PrivateServer($0) }
    }

    /// Kills all servers and removes their files.
    package func discard() {
        for process in processes.withLock({ $0 }) { process.signal(SIGKILL) }
        directory.remove()
    }
}

/// A server that the suite started, and the connections to it. It can be stopped and started again.
package final class PrivateServer: Sendable {
    package let target: Target
    private let process: ServerProcess
    private let isStoppedOnPurpose = Mutex(false)

    init(_ process: ServerProcess) throws {
        self.process = process
        let settings = process.settings
        guard let endpoint = Endpoint(settings.clientURL) else {
            throw SuiteError("no endpoint: \(settings.clientURL)")
        }
        target = Target(endpoints: [endpoint], tls: settings.tls)
    }

    package var clientPort: Int { process.settings.clientPort }

    /// True if the process has exited, although nobody has asked it to.
    var hasCrashed: Bool { isStoppedOnPurpose.withLock { !$0 && !process.isRunning } }

    /// The state of the process and the end of its output. That is long enough for a panic with its stack trace.
    var lastOutput: String {
        let state = process.exitStatus.map { "exited with status \($0)" } ?? "is still running"
        let log = FileManager.default.contents(atPath: process.logPath) ?? Data()
        return "\(process.settings.name) \(state). Its last output:\n"
            + String(decoding: log.suffix(8000), as: UTF8.self)
    }

    package func signal(_ number: Int32) { process.signal(number) }

    /// Starts the server again and waits until it serves.
    package func start() async throws {
        try Task.checkCancellation()
        if hasCrashed { throw CaseFailure("the case could not finish") }

        try await process.start()
        isStoppedOnPurpose.withLock { $0 = false }
    }

    /// Stops the process with SIGKILL, or gracefully with SIGTERM.
    package func end(isKilled: Bool) async {
        // A server that has already exited has crashed, and `hasCrashed` must keep reporting that.
        isStoppedOnPurpose.withLock { $0 = $0 || process.isRunning }
        await target.close()
        if isKilled { await process.killHard() } else { await process.terminate(within: .seconds(60)) }
    }

    /// Kills the server and removes its files.
    package func discard() async {
        await target.close()
        await process.discard()
    }
}
