import MartletConformanceRuns
import MartletTestSupport
import Testing

@Suite(.timeLimit(.minutes(20))) struct ConformanceRunTests {
    @Test func martletPassesTheSuite() async throws {
        let command = "env SWIFT_BACKTRACE=enable=no \(try Binaries.martlet())"
        #expect(try await QuickRun.passed(command, "martlet", runs: 4) >= 600)
    }
}
