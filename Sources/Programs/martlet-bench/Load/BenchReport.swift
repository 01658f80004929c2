import MartletPrimitives
import MartletToolSupport
import NIOCore
import RemoteStore

/// The server's CPU time and memory during a run.
struct ServerUse: Sendable {
    /// Processor time, user and system, microseconds.
    var cpuMicroseconds: Double
    /// The server's usage before the run.
    var before: ProcessUsage
    /// The server's usage after the run.
    var after: ProcessUsage
    /// Peak resident memory during the run, in bytes. Without samples, this is the maximum of `before` and `after`.
    var residentPeakBytes: Int
    var anonymousPeakBytes: Int

    init(before: ProcessUsage, after: ProcessUsage) {
        self.before = before
        self.after = after
        cpuMicroseconds = after.cpuMicroseconds - before.cpuMicroseconds
        residentPeakBytes = max(before.residentBytes, after.residentBytes)
        anonymousPeakBytes = max(before.anonymousBytes, after.anonymousBytes)
    }
}

/// The result of a workload.
struct BenchReport: Sendable {
    /// The workload's name.
    var workload: String
    /// The parameters in the order of the report.
    var parameters: [(name: String, value: String)] = []
    /// The names of the kinds of operation, one for each histogram of the result.
    var operations: [String]
    /// Length of the measured part, seconds.
    var seconds: Double
    var result: LoadResult
    var server: ServerUse?
    /// Further figures. A name includes the unit.
    var figures: [(name: String, value: Double)] = []
    /// The reasons why the run failed; empty after a successful run.
    var failures: [String] = []

    /// A store that crashes under the load also fails the clean-up. The user still needs the run's figures and errors.
    mutating func addFailedCleanUp(_ error: CommandError) {
        failures.append("the workload's keys were not removed: \(error.message)")
    }

    /// Calls per second.
    var throughput: Double { seconds > 0 ? Double(result.calls) / seconds : 0 }

    /// The server's processor time per call, microseconds; nil when it is not known.
    var cpuMicrosecondsPerCall: Double? {
        guard let server, result.calls > 0 else { return nil }
        return server.cpuMicroseconds / Double(result.calls)
    }

    /// All operations in one histogram.
    var overall: Histogram {
        var histogram = Histogram()
        for part in result.histograms { histogram.merge(part) }
        return histogram
    }

    // MARK: Text

    private static let histogramBounds: [UInt64] = [
        50_000, 100_000, 200_000, 500_000, 1_000_000, 2_000_000, 5_000_000, 10_000_000, 20_000_000, 50_000_000,
        100_000_000, 200_000_000, 500_000_000, 1_000_000_000, 2_000_000_000,
    ]

    /// The human-readable report.
    func text() -> String {
        var lines: [String] = []
        let parameterText = parameters.map { "\($0.name)=\($0.value)" }.joined(separator: " ")
        lines.append("\(workload): \(parameterText)")
        lines.append("")

        lines.append("  calls       \(result.calls) in \(fixedPoint(seconds, 3)) s")
        lines.append("  throughput  \(fixedPoint(throughput, 1)) calls/s")
        if result.errors > 0 {
            lines.append("  errors      \(result.errors): \(result.errorTexts.joined(separator: "; "))")
        }
        for figure in figures { lines.append("  \(figure.name)  \(fixedPoint(figure.value, 2))") }

        if let server {
            if let perCall = cpuMicrosecondsPerCall {
                let total = fixedPoint(server.cpuMicroseconds / 1e6, 2)
                lines.append("  server CPU  \(fixedPoint(perCall, 2)) us per call (\(total) s)")
            }
            let (before, after) = (server.before, server.after)
            let resident = Self.memory(before.residentBytes, after.residentBytes, server.residentPeakBytes)
            let anonymous = Self.memory(before.anonymousBytes, after.anonymousBytes, server.anonymousPeakBytes)
            lines += ["  server RSS  \(resident)", "  anonymous   \(anonymous)"]
        }

        lines.append("")
        lines += latencyTable()
        lines += histogramLines()
        lines += failures.map { "FAILED: \($0)" }
        return lines.joined(separator: "\n") + "\n"
    }

    private static func memory(_ before: Int, _ after: Int, _ peak: Int) -> String {
        func megabytes(_ bytes: Int) -> String { fixedPoint(Double(bytes) / 1e6, 1) }
        return "\(megabytes(before)) MB before, \(megabytes(after)) MB after, \(megabytes(peak)) MB at most"
    }

    private func latencyTable() -> [String] {
        var lines = ["  latency ms   " + Self.row(["calls", "min", "p50", "p90", "p99", "p99.9", "max"])]
        for (name, histogram) in zip(operations, result.histograms) where histogram.count > 0 {
            let percentiles = [0.5, 0.9, 0.99, 0.999].map { histogram.percentile($0) }
            let figures = [histogram.minimum] + percentiles + [histogram.maximum]
            let cells = ["\(histogram.count)"] + figures.map { fixedPoint(Double($0) / 1e6, 3) }
            lines.append("  " + Self.padded(name, 12, isLeft: true) + " " + Self.row(cells))
        }
        return lines
    }

    private func histogramLines() -> [String] {
        let counts = overall.counts(between: Self.histogramBounds)
        guard let most = counts.max(), most > 0, let first = counts.firstIndex(where: { $0 > 0 }),
            let last = counts.lastIndex(where: { $0 > 0 })
        else { return [] }

        var lines = [""]
        for index in first...last {
            let label =
                index < Self.histogramBounds.count
                ? "< " + GoDuration(nanoseconds: Int64(Self.histogramBounds[index])).description
                : ">= " + GoDuration(nanoseconds: Int64(Self.histogramBounds[index - 1])).description
            let bar = String(repeating: "#", count: Int(Double(counts[index]) / Double(most) * 40))
            lines.append("  " + Self.padded(label, 10) + " " + Self.padded("\(counts[index])", 10) + " " + bar)
        }
        return lines
    }

    private static func row(_ cells: [String]) -> String { cells.map { padded($0, 10) }.joined() }

    static func padded(_ text: String, _ width: Int, isLeft: Bool = false) -> String {
        let blanks = String(repeating: " ", count: max(0, width - text.count))
        return isLeft ? text + blanks : blanks + text
    }

    // MARK: JSON

    /// The machine-readable report. Times are in microseconds, memory in bytes.
    var json: JSONValue {
        var report: JSONValue = [
            "workload": .string(workload), "calls": .integer(Int64(result.calls)),
            "errors": .integer(Int64(result.errors)), "seconds": .number(seconds),
            "calls_per_second": .number(throughput),
        ]
        report["error_texts"] = .array(result.errorTexts.map { .string($0) })
        report["failures"] = .array(failures.map { .string($0) })
        report["parameters"] = Self.object(parameters.map { ($0.name, .string($0.value)) })
        report["figures"] = Self.object(figures.map { ($0.name, .number($0.value)) })
        report["latency_us"] = Self.object(zip(operations, result.histograms).map { ($0, Self.json($1)) })
        if let server { report["server"] = json(server) }
        return report
    }

    private static func object(_ members: [(String, JSONValue)]) -> JSONValue {
        .object(Dictionary(members) { _, last in last })
    }

    private static func json(_ histogram: Histogram) -> JSONValue {
        func microseconds(_ nanoseconds: UInt64) -> JSONValue { .number(Double(nanoseconds) / 1000) }
        var json: JSONValue = [
            "count": .integer(Int64(histogram.count)), "min": microseconds(histogram.minimum),
            "mean": .number(histogram.mean / 1000), "max": microseconds(histogram.maximum),
        ]
        for (name, fraction) in [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)] {
            json[name] = microseconds(histogram.percentile(fraction))
        }

        let counts = histogram.counts(between: histogramBounds).enumerated().filter { $0.element > 0 }
        json["histogram"] = .array(
            counts.map { index, count in
                var bucket: JSONValue = ["count": .integer(Int64(count))]
                if index < histogramBounds.count { bucket["below"] = microseconds(histogramBounds[index]) }
                return bucket
            })
        return json
    }

    private func json(_ server: ServerUse) -> JSONValue {
        var json: JSONValue = [
            "cpu_us": .number(server.cpuMicroseconds), "rss_before": .integer(Int64(server.before.residentBytes)),
            "rss_after": .integer(Int64(server.after.residentBytes)),
            "rss_peak": .integer(Int64(server.residentPeakBytes)),
            "anonymous_before": .integer(Int64(server.before.anonymousBytes)),
            "anonymous_after": .integer(Int64(server.after.anonymousBytes)),
            "anonymous_peak": .integer(Int64(server.anonymousPeakBytes)),
        ]
        json["cpu_us_per_call"] = cpuMicrosecondsPerCall.map { .number($0) }
        return json
    }
}
