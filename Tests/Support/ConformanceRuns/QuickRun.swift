import Foundation
package import MartletConformance
import MartletRepository
import Testing

/// Runs the conformance suite inside a test, without its slow cases, and with a short model check.
package enum QuickRun {
    private static let casesDirectory = Repository.path("conformance/cases")

    /// Distributes the cases over several runs at the same time, each with its own servers. Returns the number of
    /// passed cases.
    package static func passed(
        _ program: String, _ server: String, runs: Int = 1,
        where isIncluded: (Case) -> Bool = { _ in true }
    ) async throws -> Int {
        let cases = try Suite.load(directory: casesDirectory).filter { !$0.isSlow && isIncluded($0) }
        let launcher = try ServerLauncher(command: program)
        defer { launcher.discard() }

        var options = RunOptions()
        options.launcher = launcher
        options.model.duration = .seconds(3)
        options.model.excusesWatchRace = server != "martlet"
        options.deviations = try Deviations(
            file: casesDirectory + "/../deviations.yaml", server: server)

        return try await withThrowingTaskGroup(of: RunReport.self) { [options] group in
            for run in 0..<runs {
                // The cases of the model check stay together, so that it runs only once.
                let dealt = cases.enumerated().filter { number, item in
                    if item.sharesModelCheck { return run == 0 }
                    return number % runs == run
                }.map(\.element)
                group.addTask { try await Runner(dealt, options: options).run() }
            }

            var passed = 0
            for try await report in group {
                expectSuccess(report)
                passed += report.count("pass")
            }
            return passed
        }
    }

    package static func expectSuccess(_ report: RunReport) {
        #expect(report.stopReason == nil)
        for result in report.results {
            if case .failed(let message) = result.outcome { Issue.record("\(result.id): \(message) \(result.calls)") }
        }
    }
}
