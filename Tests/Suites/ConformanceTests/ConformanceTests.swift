import Foundation
import MartletRepository
import MartletTestSupport
import Testing

@testable import MartletConformance

/// Tests of the conformance suite: its checkers give correct verdicts, and it detects every falsified response.
///
/// The tests start real servers: the reference etcd from `MARTLET_REFERENCE` and Martlet from `MARTLET_BIN`, which
/// `make test-servers` sets. Each test has its own servers, because cases expect exact revisions.
@Suite("Conformance", .needsOptimisedServer, .timeLimit(.minutes(15))) struct ConformanceTests {
    /// The repository's directory of case files.
    static let casesDirectory = Repository.path("conformance/cases")

    /// A case with these steps, in YAML.
    static func makeCase(_ steps: String) throws -> Case {
        try CaseFile.parse("{area: kv, cases: [{name: a, doc: a, steps: \(steps)}]}", file: "test")[0]
    }

    /// Runs `body` with a new server, and with options that name it as the endpoint.
    static func withMartlet<Result>(
        flags: [String] = [], _ body: (PrivateServer, inout RunOptions) async throws -> Result
    ) async throws -> Result {
        let launcher = try ServerLauncher(command: try Binaries.martlet())
        defer { launcher.discard() }
        let server = try await launcher.start(flags: flags)

        var options = RunOptions()
        options.target = Target(endpoints: server.target.endpoints)
        return try await body(server, &options)
    }
}
