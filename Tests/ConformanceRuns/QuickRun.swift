import Foundation
package import MartletConformance
import Testing

/// Runs the conformance suite inside a test, without its slow cases.
package enum QuickRun {
    private static let casesDirectory = URL(fileURLWithPath: #filePath + "/../../../conformance/cases").standardized
        .path

    /// Cases that wait for leases to expire, load a server for long, or transfer many megabytes. In this
    /// unoptimised build they take tens of seconds. `make conformance` runs them.
    private static let slow = [
        "expir", "kept-alive", "survives", "not-before", "killed", "thousand", "starvation", "large-answer",
        "message-bytes", "paused-process", "not-enough-started", "deletion-is-not-dropped",
    ]

    package static func isSlow(_ id: String) -> Bool { slow.contains { id.contains($0) } }

    /// Distributes the cases over several runs at the same time, each with its own servers. Returns the number of
    /// passed cases.
    package static func passed(
        _ program: String, _ server: String, areas: Set<String> = [], runs: Int = 1,
        where isIncluded: (Case) -> Bool = { _ in true }
    ) async throws -> Int {
        let cases = try Suite.load(directory: casesDirectory).filter { !isSlow($0.id) && isIncluded($0) }
        let launcher = try ServerLauncher(command: program)
        defer { launcher.discard() }
        var options = RunOptions()
        options.launcher = launcher
        options.selection.areas = areas
        options.deviations = try Deviations(
            file: casesDirectory + "/../deviations.yaml", server: server)
        return try await withThrowingTaskGroup(of: RunReport.self) { [options] group in
            for run in 0..<runs {
                let dealt = cases.indices.filter { $0 % runs == run }.map { cases[$0] }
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
            if case .failed(let message) = result.outcome { Issue.record("\(result.id): \(message)") }
        }
    }
}
