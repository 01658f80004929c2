// Simulates the backups of several clusters at one location, in one thread, from one seed. Every member runs
// production's `BackupTurn`. Raft and the store are reduced to what that turn sees: a committed log, terms, and a
// leader.
//
// Owner: one thread. How it works: time is a number, and all events are in one queue. An action takes effect when it
// ends, so other members act in between. `BackupChecker` judges after every step.
//
// Phases: first the mishaps happen (`BackupSimulation+Mishaps.swift`). A time without faults follows, in which the
// location may be nearly full. Then the location gets unlimited space, and then no leader may lag. Next, a writer
// loops while a directory has little space, and the backups must keep up. At the end, a new cluster shares its disk
// with a neighbour (`BackupSimulation+Neighbour.swift`).
//
// Invariants: this code reads no clock and no random generator without a seed, and no event depends on the order of a
// dictionary or a set.

import HeapModule
import MartletBackupCore
import MartletPrimitives

package struct BackupViolation: Error, CustomStringConvertible, Sendable {
    /// `lag`, `removal`, `room`, `loop`, `history`, `images`, `resume`, `contents` or `liveness`.
    package let checker: String
    let message: String

    package var description: String { "\(checker): \(message)" }
}

/// The result of a run.
package struct BackupSimulationReport: Sendable {
    package let seed: UInt64
    package let violation: BackupViolation?
    package let steps: Int
    /// The number of events of each kind.
    package let counters: [String: Int]
    let options: String
    let lastLines: [String]

    /// Everything needed to repeat and understand a failure.
    package var failureText: String? {
        violation.map { violation in
            (["seed \(seed) FAILED in the backups at step \(steps): \(violation)", "options: \(options)"] + lastLines)
                .joined(separator: "\n")
        }
    }
}

package final class BackupSimulation {
    struct Options {
        /// The interval between two files of changes; 0 if only snapshots are written.
        let changesMilliseconds: Int
        let isBucket: Bool
        /// True if a full location only says that access is denied.
        let hidesFullness: Bool
        let hasWrongClocks: Bool
        let hasEqualSettings: Bool
    }

    private struct Job: Comparable {
        let time: Int
        let number: Int
        let body: () -> Void

        static func < (a: Job, b: Job) -> Bool { (a.time, a.number) < (b.time, b.number) }
        static func == (a: Job, b: Job) -> Bool { a.number == b.number }
    }

    private static let linesMax = 40

    let options: Options
    let bug: BackupBug?
    let location: SimulatedLocation
    var random: PRNG
    /// The true time, in milliseconds since 1970. A run begins a little before a midnight.
    var now: Int
    /// All clusters of the run, including those that were switched off.
    var clusters: [SimulatedCluster] = []
    var usedTerms: Set<UInt64> = []
    var processCount = 0
    var violation: BackupViolation?
    /// The time of the last mishap, or of its end.
    var disturbedAt = 0
    var steps = 0
    var isInLoopPhase = false

    private let seed: UInt64
    private let print: ((String) -> Void)?
    private var jobs = Heap<Job>()
    private var jobCount = 0
    private var counters: [String: Int] = [:]
    private var lines: [() -> String] = []

    /// - Parameter print: receives a line for every event.
    package static func run(
        seed: UInt64, bug: BackupBug? = nil, print: ((String) -> Void)? = nil
    ) -> BackupSimulationReport {
        BackupSimulation(seed: seed, bug: bug, print: print).run()
    }

    private convenience init(seed: UInt64, bug: BackupBug?, print: ((String) -> Void)?) {
        var random = PRNG(seed: seed)
        let isBucket = random.chance(oneIn: 2)
        let options = Options(
            changesMilliseconds: random.chance(oneIn: 5) ? 0 : 4000, isBucket: isBucket,
            hidesFullness: isBucket && random.chance(oneIn: 2), hasWrongClocks: random.chance(oneIn: 6),
            hasEqualSettings: random.chance(oneIn: 2))
        self.init(options, random: random, seed: seed, bug: bug, print: print)
    }

    /// A world without clusters. The tests of the checker fill it themselves.
    init(_ options: Options, random: PRNG, seed: UInt64, bug: BackupBug? = nil, print: ((String) -> Void)? = nil) {
        var random = random
        let isBucket = options.isBucket
        self.options = options

        // A member checks its files again after 30 intervals in a bucket, and here after two in a directory. It gets
        // three more intervals to finish that check. In a bucket, every four names beyond 120 delay a listing by one
        // more interval.
        location = SimulatedLocation(noticeMilliseconds: (isBucket ? 33 : 5) * 4000) { names in
            isBucket ? max(0, names / 4 - 30) * 4000 : 0
        }

        now = (1_769_385_600 - random.next(in: 0..<600)) * 1000
        self.random = random
        self.seed = seed
        self.bug = bug
        self.print = print
    }

    private func run() -> BackupSimulationReport {
        bootstrapCluster(memberCount: [1, 1, 2, 3][random.next(in: 0..<4)])

        for _ in 0..<24 {
            pass(milliseconds: random.next(in: 1000..<60_000))
            if violation == nil { causeMishap() }
        }

        endMishaps()
        if random.chance(oneIn: 2) { tighten() }
        pass(milliseconds: BackupChecker.roomPatience(self) + 150_000)

        location.capacityBytes = .max
        pass(milliseconds: 150_000)
        check { () throws(BackupViolation) in try BackupChecker(self).checkLiveness() }
        if !options.isBucket, options.changesMilliseconds > 0 {
            runLoop()
            runNeighbour()
        }

        let report = BackupSimulationReport(
            seed: seed, violation: violation, steps: steps, counters: counters, options: "\(options)",
            lastLines: violation == nil ? [] : lines.suffix(Self.linesMax).map { $0() })

        // The closures retain this object, so they are dropped to break the cycle.
        jobs = Heap()
        lines = []
        return report
    }

    /// Lets one cluster write several times as much as the directory has room for.
    private func runLoop() {
        guard let cluster = pick(running) else { return }
        for other in running where other !== cluster { switchOff(other) }
        cluster.isIdle = false
        pass(milliseconds: 60_000)

        trace("a writer loops")
        let snapshotBytes = SimulatedLocation.snapshotBytes
        if random.chance(oneIn: 2) { location.evictionBytes = 2 * snapshotBytes }
        let sparedBytes = location.evictionBytes + location.room.marginBytes
        location.capacityBytes = location.usedBytes + sparedBytes + random.next(in: 5..<8) * snapshotBytes
        cluster.isLooping = true
        isInLoopPhase = true

        for _ in 0..<20 {
            pass(milliseconds: 10_000)
            check { () throws(BackupViolation) in try BackupChecker(self).checkLiveness() }
        }
    }

    func pass(milliseconds: Int) {
        let end = now + milliseconds
        while violation == nil, let job = jobs.min, job.time <= end {
            _ = jobs.popMin()
            now = max(now, job.time)
            job.body()
        }
        now = end
    }

    func after(_ milliseconds: Int, _ body: @escaping () -> Void) {
        jobCount += 1
        jobs.insert(Job(time: now + milliseconds, number: jobCount, body: body))
    }

    func check(_ body: () throws(BackupViolation) -> Void) {
        guard violation == nil else { return }
        do { try body() } catch { violation = error }
    }

    func count(_ kind: String) { counters[kind, default: 0] += 1 }

    /// Adds a line to the trace. The text is built only if the line is printed or reported.
    func trace(_ text: @escaping @autoclosure () -> String) {
        guard violation == nil else { return }

        let time = now
        func line() -> String { "\(UTCTime.text(time / 1000)) +\(time % 1000) ms  \(text())" }
        print?(line())

        if lines.count == 2 * Self.linesMax { lines.removeFirst(Self.linesMax) }
        lines.append(line)
    }

    func pick<Element>(_ elements: [Element]) -> Element? {
        elements.isEmpty ? nil : elements[random.next(in: 0..<elements.count)]
    }
}
