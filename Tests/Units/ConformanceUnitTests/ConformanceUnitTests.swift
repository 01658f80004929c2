import MartletRepository
import Testing

/// Tests the conformance suite's checkers, case format and reports. `ConformanceTests` runs it against servers.
@Suite("Parts of the conformance suite") enum ConformanceUnitTests {
    static let casesDirectory = Repository.path("conformance/cases")
}
