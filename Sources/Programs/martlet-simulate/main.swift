// martlet-simulate: runs the simulator from the command line. See docs/internals/testing.md.

import ArgumentParser
import Glibc
import MartletBackupSimulator
import MartletIOInterfaces
import MartletPrimitives
import MartletSimulator
import MartletSystemIO

/// Searches for seeds that violate a guarantee, or replays one seed.
struct MartletSimulate: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "martlet-simulate",
        abstract: "Simulates a whole cluster from a seed and checks its guarantees.",
        discussion: "Exit status: 0 if all guarantees held, 1 after a violation, 64 for a wrong command line.")

    @Option(help: "Run this seed.") var seed: UInt64?
    @Option(help: "Run the seeds A..B, or with A.. all seeds from A on.") var seeds: String?
    @Option(help: "Events of the safety phase.") var steps = 12_000
    @Option(help: "Members at the start, 1 to 5. By default the seed decides.") var members: Int?
    @Flag(help: "End each run with a move to other machines, and skip the backups.") var moves = false
    @Flag(help: "Print every event.") var trace = false
    @Option(help: "Plant this bug, which a checker must find.") var bug: String?
    @Flag(help: "Simulate only the backups. Otherwise each seed runs a cluster, and then the backups.")
    var backups = false
    @Flag(help: "List the bugs that can be planted.") var listBugs = false
    @Flag(help: "Print the number of events of each kind.") var counters = false
    @Option(help: "Number of seeds that run at the same time.") var jobs = 1
    @Option(help: "Start no further seed after this many seconds.") var seconds: Int?

    func validate() throws {
        if let members, !(1...5).contains(members) { throw ValidationError("--members takes 1 to 5") }
        if let bug, PlantedBug(rawValue: bug) == nil, BackupBug(rawValue: bug) == nil {
            throw ValidationError("no planted bug is called \(bug); see --list-bugs")
        }
        if seed != nil, seeds != nil { throw ValidationError("--seed or --seeds, not both") }
        if let seeds, Self.range(seeds) == nil { throw ValidationError("--seeds takes A..B or A..") }
        if moves, backups || bug != nil { throw ValidationError("--moves excludes --backups and --bug") }
        if steps < 1 { throw ValidationError("--steps must be positive") }
        if !(1...32).contains(jobs) { throw ValidationError("--jobs takes 1 to 32") }
    }

    static func range(_ text: String) -> ClosedRange<UInt64>? {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 3, parts[1].isEmpty, let first = UInt64(parts[0]) else { return nil }
        guard let last = parts[2].isEmpty ? UInt64.max : UInt64(parts[2]), first <= last else { return nil }
        return first...last
    }

    private func options(_ seed: UInt64) -> SimulationOptions {
        SimulationOptions(
            seed: seed, members: members, steps: steps, bug: bug.flatMap(PlantedBug.init(rawValue:)), moves: moves)
    }

    func run() throws {
        if listBugs {
            for bug in PlantedBug.allCases { print("\(bug.rawValue)  \(bug.summary)") }
            for bug in BackupBug.allCases { print("\(bug.rawValue)  \(bug.summary)") }
            return
        }

        let backups = BackupSeeds(isAlone: backups, isSkipped: moves, bug: bug)
        let hasFailed: Bool
        if let seeds, let range = Self.range(seeds) {
            hasFailed = runMany(range, backups)
        } else {
            let hasClusterFailed = !backups.isAlone && runOne(seed ?? 1)
            hasFailed = hasClusterFailed || backups.runOne(seed ?? 1, isTraced: trace)
        }

        if counters { backups.showCounters() }
        if hasFailed { throw ExitCode(1) }
    }

    /// Simulates a cluster for one seed, and prints the result. Returns whether the seed has failed.
    private func runOne(_ seed: UInt64) -> Bool {
        let options = options(seed)
        print("seed \(seed): \(options)")
        let report = SimulationThread.run(options, print: trace ? { print($0) } : nil)

        if let text = report.failureText { print(text) }
        if counters { show(report.counters) }

        let milliseconds = report.virtualNanoseconds / 1_000_000
        print(
            "seed \(seed) \(report.violation == nil ? "passed" : "FAILED"): \(report.steps) events, "
                + "\(milliseconds) ms, trace \(String(report.traceHash, radix: 16))")
        return report.violation != nil
    }

    private func show(_ counters: SimulationCounters) {
        for (name, value) in counters.listing { print("  \(name) \(value)") }
    }

    /// Returns whether any of the seeds has failed.
    private func runMany(_ range: ClosedRange<UInt64>, _ backups: BackupSeeds) -> Bool {
        let pool = SeedPool(range, jobs: jobs, seconds: seconds, backups: backups) { options($0) }
        pool.run()
        if counters, !backups.isAlone { show(pool.counters) }
        return pool.failures > 0
    }
}

MartletSimulate.main(ProcessArguments.words)
