import Foundation
import MartletRepository
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The three members of `make cluster`, on free ports. They are numbered from 0.
final class ExampleCluster {
    /// The port after each client port is for peers.
    let ports: [Int]
    let directory: String
    private let programs: String
    private var script: ChildProcess?
    private var scriptLog: String { directory + ".log" }

    init(in folder: TestDirectory) throws {
        ports = try (0..<3).map { _ in try FreePorts.next(2) }
        directory = folder.path(".cluster")
        programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
    }

    func start() async throws {
        try Data().write(to: URL(fileURLWithPath: scriptLog))
        let arguments = [
            Repository.path("scripts/cluster"), "--bin", programs, "--folder", directory, "--ports",
            ports.map(String.init).joined(separator: ","),
        ]
        let started = try ChildProcess(arguments, output: scriptLog, errors: scriptLog, hasOwnGroup: true)
        script = started

        try await eventually("the cluster has started", within: .seconds(300)) {
            try #require(started.exitStatus == nil, "\(Shell.read(scriptLog))")
            return Shell.read(scriptLog).contains("Process IDs")
        }
    }

    /// Only the script gets the signal. It must stop its members.
    func stop() async throws {
        let script = try #require(script)
        kill(script.pid, SIGTERM)
        #expect(await script.wait(atMost: .seconds(120)) == 0)
    }

    func name(_ member: Int) -> String { "m\(member + 1)" }
    func logPath(_ member: Int) -> String { "\(directory)/\(name(member)).log" }
    func peerURL(_ member: Int) -> String { "https://127.0.0.1:\(ports[member] + 1)" }

    /// Kills a member that the script has started, and returns its command line.
    func killMember(_ member: Int) async throws -> [String] {
        let pids = Shell.read(scriptLog).matches(of: /[:,] m\d (\d+)/).compactMap { pid_t($0.1) }
        try #require(pids.count == 3)
        let command = Shell.read("/proc/\(pids[member])/cmdline").split(separator: "\0").map(String.init)

        kill(pids[member], SIGKILL)
        try await eventually("the member has exited") {
            Shell.read(scriptLog).contains("member \(name(member)) has ended")
        }
        return command
    }

    /// The command line of a client of one member.
    func command(_ member: Int, _ arguments: [String]) -> [String] {
        [
            programs + "/martletctl", "--endpoints=127.0.0.1:\(ports[member])", "--cacert=\(directory)/tls/ca.crt",
            "--cert=\(directory)/tls/client.crt", "--key=\(directory)/tls/client.key", "--command-timeout=60s",
            "--dial-timeout=60s",
        ] + arguments
    }

    /// Runs `martletctl`, which must succeed, and returns its output.
    @discardableResult
    func control(_ member: Int, _ arguments: String..., input: String = "") async throws -> String {
        let result = try await Shell.run(command(member, arguments), input: input, atMost: .seconds(300))
        guard result.exitStatus == 0 else { throw TestFailure("\(arguments): \(result.errors)") }
        return result.output
    }

    /// Waits until one of these members leads, and all of them serve reads.
    @discardableResult
    func awaitLeader(among members: [Int]) async throws -> Int {
        var leader: Int?
        try await eventually("one of \(members) leads", within: .seconds(120)) {
            leader = nil
            for member in members {
                guard (try? await control(member, "get", "/")) != nil else { return false }
                let status = try await control(member, "endpoint", "status", "-w", "json")
                if try Self.number("leader", in: status) == Self.number("member_id", in: status) { leader = member }
            }
            return leader != nil
        }
        return try #require(leader)
    }

    /// The first number of that name in JSON output.
    static func number(_ name: String, in json: String) throws -> UInt64 {
        let rest = json.components(separatedBy: "\"\(name)\":").dropFirst().first ?? ""
        return try #require(UInt64(rest.prefix { $0.isNumber }), "no \(name) in \(json)")
    }
}
