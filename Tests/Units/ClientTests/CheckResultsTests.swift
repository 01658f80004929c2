import Testing

@testable import martletctl

/// Tests the verdict of `check perf`.
@Suite struct CheckResultsTests {
    private func verdict(_ latencies: [Double], goal: Int, errors: [String: Int] = [:]) -> [String] {
        var results = CheckResults()
        results.seconds = 1
        results.errors = errors
        for latency in latencies { results.add(seconds: latency) }

        return results.verdict(writesPerSecond: goal)
    }

    @Test("Each limit of check perf fails the check by itself")
    func limits() {
        #expect(
            verdict([0.01, 0.03], goal: 2) == [
                "PASS: Throughput is 2 writes/s", "PASS: Slowest request took 0.030000s", "PASS: Stddev is 0.010000s",
                "PASS",
            ])

        for (lines, complaints) in [
            (verdict([], goal: 2), ["FAIL: Throughput too low: 0 writes/s"]),
            (verdict([0.6, 0.6], goal: 2), ["Slowest request took too long: 0.600000s"]),
            (verdict([0, 0.4], goal: 2), ["Stddev too high: 0.200000s"]),
            (verdict([0, 0], goal: 2, errors: ["full": 3]), ["FAIL: too many errors", "FAIL: ERROR(full) -> 3"]),
        ] {
            #expect(lines.filter { !$0.hasPrefix("PASS") } == complaints + ["FAIL"])
        }
    }
}
