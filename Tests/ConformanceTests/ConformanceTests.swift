import Foundation
import Testing

/// Tests of the conformance suite: its checkers give correct verdicts, and it detects every falsified response.
///
/// The tests start real servers: the reference etcd from `MARTLET_REFERENCE` and Martlet from `MARTLET_BIN`, which
/// `make test-servers` sets. Each test has its own servers, because cases expect exact revisions.
@Suite("Conformance", .timeLimit(.minutes(15))) struct ConformanceTests {
    /// The repository's directory of case files.
    static let casesDirectory =
        URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent().path + "/conformance/cases"
}
