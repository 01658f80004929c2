import Foundation
import MartletServerProcesses
import MartletTestSupport
import Testing

/// The README shows what the programs print. The servers have free ports, so the tests can run beside `make run`.
@Suite(.besideOthers, .timeLimit(.minutes(20))) final class ReadmeTests {
    private static let ofOneMember = ["Try it", "Store manifests"]
    private static let ofCluster = "Three members with mutual TLS"

    private let folder: TestDirectory

    init() throws { folder = try TestDirectory("readme") }

    deinit { folder.remove() }

    @Test func everyTranscriptIsChecked() {
        #expect(Set(Transcript.headings) == Set(Self.ofOneMember + [Self.ofCluster]))
    }

    @Test(arguments: ofOneMember) func oneMember(heading: String) async throws {
        try await withServer { server in
            try await Transcript(heading).check(in: folder, environment: ["ETCDCTL_ENDPOINTS": server.endpoint])
        }
    }

    @Test func threeMembersWithMutualTLS() async throws {
        let programs = URL(fileURLWithPath: try Binaries.martlet()).deletingLastPathComponent().path
        // The port after each client port is for peers.
        let ports = try (0..<3).map { _ in try FreePorts.next(2) }
        let replacements = zip([2379, 22379, 32379], ports).flatMap { shown, used in
            (0...1).map { (shown: ":\(shown + $0)", used: ":\(used + $0)") }
        }
        let log = folder.path("log")
        let cluster = try ChildProcess(
            [
                Transcript.root + "/scripts/cluster", "--bin", programs, "--folder", folder.path(".cluster"), "--ports",
                ports.map(String.init).joined(separator: ","),
            ], output: log, errors: log)
        defer { cluster.signal(SIGTERM) }
        try await eventually("the cluster has started", within: .seconds(300)) {
            try #require(cluster.exitStatus == nil, "\(Shell.read(log))")
            return Shell.read(log).contains("Try in another terminal")
        }
        try await Transcript(Self.ofCluster, replacing: replacements).check(in: folder)
        cluster.signal(SIGTERM)
        #expect(await cluster.wait(atMost: .seconds(120)) == 0)
    }
}
