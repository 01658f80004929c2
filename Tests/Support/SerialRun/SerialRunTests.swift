import CMartletSerialRun
import Testing

@Test("plain `swift test` does not run all tests at once")
func runsSerially() {
    #expect(!martlet_runs_all_tests_at_once(CommandLine.argc, CommandLine.unsafeArgv))
}
