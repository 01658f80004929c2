import Foundation
import MartletPrimitives
import MartletRepository
import MartletServerProcesses
import MartletSimulator
import Testing

/// Runs the simulator with fixed seeds, and proves that the checkers find planted bugs. `make soak` runs new seeds.
@Suite struct SimulatorTests {
    private static let environment = ProcessInfo.processInfo.environment
    /// `MARTLET_SEEDS=N` runs the seeds 1 to N instead of the first twelve.
    static let fixedSeeds = 1...(environment["MARTLET_SEEDS"].flatMap(UInt64.init) ?? 12)

    /// All other tests rely on this: the same seed is the same run.
    @Test(arguments: [1, 7, 23] as [UInt64]) func sameSeedSameTrace(_ seed: UInt64) {
        let reports = (0..<2).map { _ in SimulationThread.run(SimulationOptions(seed: seed, steps: 4000)) }
        #expect(reports[0].traceHash == reports[1].traceHash)
        #expect(reports[0].steps == reports[1].steps)
        #expect(reports[0].counters == reports[1].counters)
    }

    @Test func otherSeedsOtherTraces() {
        let hashes = (1...4).map { SimulationThread.run(SimulationOptions(seed: $0, steps: 1000)).traceHash }
        #expect(Set(hashes).count == hashes.count)
    }

    /// No event depends on the order of a set or a dictionary, which is different in every process.
    @Test func sameSeedSameTraceInOtherProcesses() async throws {
        let tool = try #require(Self.tool, "martlet-simulate is not built")
        let command = [tool.path, "--seed", "11", "--steps", "5000", "--trace"]

        let first = try await Shell.run(command, atMost: .seconds(1200))
        #expect(first.exitStatus == 0)
        #expect(first.output.contains("passed"))
        #expect(try await Shell.run(command, atMost: .seconds(1200)).output == first.output)
    }

    @Test(arguments: fixedSeeds) func fixedSeed(_ seed: UInt64) {
        let report = SimulationThread.run(SimulationOptions(seed: seed))
        #expect(report.violation == nil, "\(report.failureText ?? "")")
    }

    @Test(arguments: fixedSeeds) func fixedSeedWithMoves(_ seed: UInt64) {
        let report = SimulationThread.run(SimulationOptions(seed: seed, steps: 100, moves: true))
        #expect(report.violation == nil, "\(report.failureText ?? "")")

        // A pair that loses a log before its first election waits for its operator, which ends the run.
        let isPairWithoutElection = report.options.memberCount == 2 && report.counters.elections == 0
        if !isPairWithoutElection { #expect(report.counters.moves > 0) }
    }

    @Test(arguments: [1, 2, 3, 4, 5]) func everySizeOfCluster(_ members: Int) {
        let report = SimulationThread.run(SimulationOptions(seed: 4711, members: members, steps: 6000))
        #expect(report.violation == nil, "\(report.failureText ?? "")")
        #expect(report.counters.acknowledged > 0)
    }

    /// Together, the first seeds must cause all intended events. A change of the members changes every run, so the seeds
    /// are not named.
    @Test(.longSearch) func exercisesWhatItIsFor() {
        var counters = SimulationCounters()
        for seed in 100..<400 as Range<UInt64> where counters.listing.contains(where: { $0.value == 0 }) {
            counters += SimulationThread.run(SimulationOptions(seed: seed, steps: 7000)).counters
        }

        for (name, value) in counters.listing { #expect(value > 0, "\(name) never happened") }
    }

    /// Every planted bug is found by one of its checkers, within the stated number of seeds.
    @Test(.longSearch, arguments: PlantedBug.allCases) func findsPlantedBug(_ bug: PlantedBug) {
        var others: Set<String> = []
        for seed in 1...PlantedBug.seedsMax {
            let report = SimulationThread.run(SimulationOptions(seed: seed, bug: bug))
            guard let violation = report.violation else { continue }

            #expect(report.lastLines.count > 10)
            if bug.checkers.contains(violation.checker) { return }
            others.insert(violation.checker)
        }

        Issue.record("\(bug.rawValue) was not found by its checkers; other checkers: \(others.sorted())")
    }

    /// The mishaps of these two bugs must pass without them.
    @Test(arguments: [PlantedBug.trustCopies, .trustAbsent], [1, 3] as [UInt64])
    func mishapWithoutItsBug(_ bug: PlantedBug, seed: UInt64) {
        var options = SimulationOptions(seed: seed, steps: 100, bug: bug)
        options.bug = nil
        let report = SimulationThread.run(options)
        #expect(report.violation == nil, "\(report.failureText ?? "")")
    }

    /// The text of a failure suffices to repeat and understand it.
    @Test func failureTextTellsAll() throws {
        let report = SimulationThread.run(SimulationOptions(seed: 1, bug: .dropPrevious))
        let text = try #require(report.failureText)
        #expect(text.contains("seed 1 FAILED"))
        #expect(text.contains("options: members"))
        #expect(text.contains("watch"))
        #expect(text.split(separator: "\n").count > 12)
    }

    // MARK: martlet-simulate

    @Test func tooManyJobsAreRefusedWithTheLimit() async throws {
        let tool = try #require(Self.tool, "martlet-simulate is not built")
        let result = try await Shell.run([tool.path, "--jobs", "33"])
        #expect(result.exitStatus == 64)
        #expect(result.errors.contains("--jobs takes 1 to 32"))
    }

    /// The binary `martlet-simulate` next to the tests.
    private static let tool: URL? = {
        var folder = Bundle.main.executableURL?.deletingLastPathComponent()
        for _ in 0..<4 {
            guard let here = folder else { return nil }
            let candidate = here.appendingPathComponent("martlet-simulate")
            if FileManager.default.isExecutableFile(atPath: candidate.path) { return candidate }
            folder = here.deletingLastPathComponent()
        }
        return nil
    }()
}
