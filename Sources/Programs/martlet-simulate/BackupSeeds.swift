import MartletBackupSimulator
import Synchronization

/// Runs the simulation of backups for each seed, and adds up its counters. Any thread may use it.
final class BackupSeeds: Sendable {
    /// True if only the backups are simulated, without the cluster simulation.
    let isAlone: Bool
    private let isSkipped: Bool
    private let bug: BackupBug?
    private let counters = Mutex<[String: Int]>([:])

    init(isAlone: Bool, isSkipped: Bool, bug name: String?) {
        bug = name.flatMap(BackupBug.init(rawValue:))
        self.isAlone = isAlone || bug != nil
        self.isSkipped = isSkipped
    }

    /// Returns whether the seed has failed.
    func run(_ seed: UInt64, isTraced: Bool = false) -> Bool {
        if isSkipped { return false }

        let report = BackupSimulation.run(seed: seed, bug: bug, print: isTraced ? { print($0) } : nil)
        if let text = report.failureText { print(text) }
        counters.withLock { $0.merge(report.counters, uniquingKeysWith: +) }
        return report.violation != nil
    }

    /// Runs one seed, prints the result, and returns whether the seed has failed. The events are printed only if the
    /// cluster simulation has not printed its own.
    func runOne(_ seed: UInt64, isTraced: Bool) -> Bool {
        if isSkipped { return false }

        let hasFailed = run(seed, isTraced: isTraced && isAlone)
        print("seed \(seed) \(hasFailed ? "FAILED" : "passed") in the backups")
        return hasFailed
    }

    func showCounters() {
        for (name, value) in counters.withLock({ $0 }).sorted(by: { $0.key < $1.key }) {
            print("  backups: \(name) \(value)")
        }
    }
}
