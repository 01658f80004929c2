import Foundation
import Testing

/// Tests of the conformance suite: its checkers give correct verdicts, and it detects every falsified response.
///
/// The tests start real servers: the reference etcd from `MARTLET_REFERENCE` and Martlet from `MARTLET_BIN`, which
/// `make test-servers` sets. Each test has its own servers, because cases expect exact revisions.
@Suite("Conformance", .timeLimit(.minutes(15))) struct ConformanceTests {
    /// The repository's directory of case files.
    static let casesFolder =
        URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().path + "/conformance/cases"

    /// The path of a program in a directory that an environment variable names. A missing program fails the test instead
    /// of skipping it.
    static func program(_ name: String, in variable: String) throws -> String {
        guard let folder = ProcessInfo.processInfo.environment[variable], !folder.isEmpty else {
            throw TestFailure("\(variable) is not set: run the tests with `make test-servers`, which sets it")
        }
        let path = folder + "/" + name
        guard FileManager.default.isExecutableFile(atPath: path) else {
            throw TestFailure("no program at \(path), named by \(variable)")
        }
        return URL(fileURLWithPath: path).path
    }
}
