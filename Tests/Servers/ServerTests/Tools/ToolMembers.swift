import Foundation
import MartletServerProcesses
import MartletTestSupport

/// Runs `martletctl`, which is next to the server's binary.
enum Tool {
    static func run(_ arguments: [String], atMost limit: Duration = .seconds(60)) async throws -> Shell.Result {
        try await Shell.run(
            [try Binaries.martlet() + "ctl"] + arguments, environment: ["SWIFT_BACKTRACE": "enable=no"], atMost: limit)
    }

    /// Runs the tool and returns its output. Throws if the tool fails.
    @discardableResult
    static func succeed(_ arguments: [String]) async throws -> String {
        let result = try await run(arguments)
        guard result.exitStatus == 0 else {
            throw TestFailure("martletctl \(arguments.joined(separator: " ")): \(result.errors)")
        }
        return result.output
    }

    /// Runs the reference's `etcdctl` or `etcdutl` and returns its output. Throws if it fails.
    @discardableResult
    static func reference(_ name: String, _ arguments: [String]) async throws -> String {
        let result = try await Shell.run([try Binaries.reference(name)] + arguments)
        guard result.exitStatus == 0 else { throw TestFailure("\(name) \(arguments): \(result.errors)") }
        return result.output
    }

    /// Runs a workload of `martlet-bench`. Throws if it fails.
    static func bench(_ endpoint: [String], _ workload: [String]) async throws {
        let result = try await Shell.run([try Binaries.martlet() + "-bench"] + workload + endpoint)
        guard result.exitStatus == 0 else { throw TestFailure("martlet-bench \(workload): \(result.errors)") }
    }
}

/// The names, ports and data directories of members that do not exist yet, for a restore.
final class PlannedMembers: Sendable {
    let kind: TestServer.Kind
    let folder: TestDirectory
    let servers: [TestServer]
    /// The value of `--initial-cluster`.
    let cluster: String

    init(_ kind: TestServer.Kind = .martlet, count: Int) throws {
        self.kind = kind
        folder = try TestDirectory("planned")
        let ports = try (0..<count).map { _ in (client: try FreePorts.next(), peer: try FreePorts.next()) }
        let cluster = ports.enumerated().map { "m\($0 + 1)=http://127.0.0.1:\($1.peer)" }.joined(separator: ",")
        self.cluster = cluster

        servers = try ports.enumerated().map { [folder] number, ports in
            let client = "http://127.0.0.1:\(ports.client)"
            let peer = "http://127.0.0.1:\(ports.peer)"
            return try TestServer(
                kind, folder: try TestDirectory("planned-member"), clientPort: ports.client, peerPort: ports.peer,
                arguments: ServerProcess.flags(name: "m\(number + 1)", client: client, peer: peer, cluster: cluster) + [
                    "--data-dir", folder.path("m\(number + 1)"),
                ])
        }
    }

    var endpoints: String { servers.map { "127.0.0.1:\($0.clientPort)" }.joined(separator: ",") }

    func dataDirectory(_ place: Int) -> String { folder.path("m\(place + 1)") }

    /// The flags that restore one member.
    func restoreFlags(_ place: Int) -> [String] {
        [
            "--data-dir", dataDirectory(place), "--name", "m\(place + 1)", "--initial-cluster", cluster,
            "--initial-advertise-peer-urls", "http://127.0.0.1:\(servers[place].peerPort)",
        ]
    }

    func start() async throws {
        for server in servers { try server.launch() }
        for server in servers { try await server.waitUntilServing() }
    }

    func discard() async {
        for server in servers { await server.discard() }
        folder.remove()
    }
}

/// Runs `body` with planned members, and kills them afterwards.
func withPlanned<T: Sendable>(
    _ kind: TestServer.Kind = .martlet, count: Int, isolation: isolated (any Actor)? = #isolation,
    _ body: (PlannedMembers) async throws -> T
) async throws -> T {
    let members = try PlannedMembers(kind, count: count)
    do {
        let result = try await body(members)
        await members.discard()
        return result
    } catch {
        let tails = members.servers.map(\.logTail).joined(separator: "\n")
        await members.discard()
        throw TestFailure("\(error)\n\(tails)")
    }
}
