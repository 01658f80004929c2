import Synchronization

/// A number that only grows. Any thread can add to it.
package final class Counter: Sendable {
    private let value = Atomic<Int>(0)

    package init() {}

    package func add(_ amount: Int = 1) { value.add(amount, ordering: .relaxed) }
    package var current: Int { value.load(ordering: .relaxed) }
}

/// A Prometheus histogram of durations. Each bucket's bound is twice the previous one. Any thread may observe.
package final class Histogram: Sendable {
    /// Upper bounds in nanoseconds, ascending; one more bucket holds the rest.
    private let boundsNanoseconds: [UInt64]
    private let counts: [Counter]
    private let sumNanoseconds = Counter()
    private let unitNanoseconds: Double

    /// - Parameters:
    ///   - first: the lowest upper bound, in multiples of `unitNanoseconds`.
    ///   - count: the number of bounds, each twice the one before.
    ///   - unitNanoseconds: the unit in which the metric is reported; one second by default.
    package init(first: Double, count: Int, unitNanoseconds: Double = 1e9) {
        self.unitNanoseconds = unitNanoseconds
        boundsNanoseconds = (0..<count).map { UInt64(first * Double(1 << $0) * unitNanoseconds) }
        counts = (0...count).map { _ in Counter() }
    }

    package func observe(nanoseconds: UInt64) {
        let index = boundsNanoseconds.firstIndex { nanoseconds <= $0 } ?? boundsNanoseconds.count
        counts[index].add()
        sumNanoseconds.add(Int(truncatingIfNeeded: nanoseconds))
    }

    /// Adds the observations of a histogram with the same bounds.
    func add(_ other: Histogram) {
        for (count, more) in zip(counts, other.counts) { count.add(more.current) }
        sumNanoseconds.add(other.sumNanoseconds.current)
    }

    var bucketCounts: [Int] { counts.map(\.current) }

    /// Appends the lines of this histogram to `text`. `labels` has no braces and may be empty.
    func write(name: String, labels: String = "", to text: inout String) {
        var total = 0
        let separator = labels.isEmpty ? "" : ","
        for (bound, count) in zip(boundsNanoseconds, counts) {
            total += count.current
            let limit = MetricsPage.number(Double(bound) / unitNanoseconds)
            text += "\(name)_bucket{\(labels)\(separator)le=\"\(limit)\"} \(total)\n"
        }
        total += counts[counts.count - 1].current
        let braces = labels.isEmpty ? "" : "{\(labels)}"
        text += "\(name)_bucket{\(labels)\(separator)le=\"+Inf\"} \(total)\n"
        text += "\(name)_sum\(braces) \(Double(sumNanoseconds.current) / unitNanoseconds)\n"
        text += "\(name)_count\(braces) \(total)\n"
    }
}

/// Builds a page in the Prometheus text format, version 0.0.4.
package struct MetricsPage {
    package private(set) var text = ""

    package init() { text.reserveCapacity(32 << 10) }

    package mutating func counter(_ name: String, _ help: String, _ value: Int) {
        header(name, help, "counter")
        text += "\(name) \(value)\n"
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: Double) {
        header(name, help, "gauge")
        text += "\(name) \(Self.number(value))\n"
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: Int) { gauge(name, help, Double(value)) }

    /// Writes a metric family with one sample for each set of labels, in the given order.
    package mutating func family(
        _ name: String, _ help: String, _ kind: String, _ values: [(labels: String, value: Double)]
    ) {
        header(name, help, kind)
        for (labels, value) in values { text += "\(name){\(labels)} \(Self.number(value))\n" }
    }

    package mutating func histogram(_ name: String, _ help: String, _ histogram: Histogram) {
        header(name, help, "histogram")
        histogram.write(name: name, to: &text)
    }

    package mutating func histograms(_ name: String, _ help: String, _ values: [(labels: String, value: Histogram)]) {
        header(name, help, "histogram")
        for (labels, value) in values { value.write(name: name, labels: labels, to: &text) }
    }

    /// Writes one sample. The caller has already written the HELP and TYPE lines.
    package mutating func plain(_ name: String, _ value: Double) { text += "\(name) \(Self.number(value))\n" }

    /// Writes the HELP and TYPE lines of a family. The caller adds its samples with `plain`.
    mutating func header(_ name: String, _ help: String, _ kind: String) {
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(kind)\n"
    }

    /// Formats a number like Go: a whole number has no decimal point.
    static func number(_ value: Double) -> String {
        value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : String(value)
    }
}
