import MartletConformance
import MartletConformanceRuns
import MartletTestSupport
import Testing

/// The debug build passes the quick cases of the conformance suite.
@Suite(.timeLimit(.minutes(20))) struct ConformanceRunTests {
    /// `make test-servers` also runs the cases that need a process of their own, and those on limits, whose many
    /// megabytes take long without optimisation.
    @Test func martletPassesTheSuite() async throws {
        let command = "env SWIFT_BACKTRACE=enable=no \(try Binaries.martlet())"
        let passed = try await QuickRun.passed(command, "martlet", runs: 4) {
            !$0.needs.contains(.process) && $0.area != "limits"
        }
        #expect(passed >= 600)
    }
}
