import MartletToolSupport

/// The latencies and errors of a check's writes.
struct CheckResults: Sendable {
    /// The duration of the run.
    var seconds = 0.0
    /// The number of failed writes for each error.
    var errors: [String: Int] = [:]
    private var count = 0.0
    private var slowest = 0.0
    private var sum = 0.0
    private var sumOfSquares = 0.0

    /// Adds a successful write.
    mutating func add(seconds latency: Double) {
        count += 1
        slowest = max(slowest, latency)
        sum += latency
        sumOfSquares += latency * latency
    }

    var errorLines: [String] {
        if errors.isEmpty { return [] }
        return ["FAIL: too many errors"] + errors.map { "FAIL: ERROR(\($0.key)) -> \($0.value)" }.sorted()
    }

    /// The report of `check perf`. Its last line is PASS or FAIL.
    func verdict(writesPerSecond goal: Int) -> [String] {
        let rate = count / seconds
        let mean = sum / max(1, count)
        let deviation = max(0, sumOfSquares / max(1, count) - mean * mean).squareRoot()

        let findings = [
            (
                rate > 0.9 * Double(goal), "Throughput is", "FAIL: Throughput too low:",
                "\(Int(rate.rounded())) writes/s"
            ),
            (slowest <= 0.5, "Slowest request took", "Slowest request took too long:", Self.text(slowest)),
            (deviation <= 0.1, "Stddev is", "Stddev too high:", Self.text(deviation)),
        ]

        let lines = findings.map { isGood, good, bad, figure in
            isGood ? "PASS: \(good) \(figure)" : "\(bad) \(figure)"
        }
        let hasPassed = errors.isEmpty && findings.allSatisfy(\.0)
        return errorLines + lines + [hasPassed ? "PASS" : "FAIL"]
    }

    private static func text(_ seconds: Double) -> String { fixedPoint(seconds, 6) + "s" }
}
