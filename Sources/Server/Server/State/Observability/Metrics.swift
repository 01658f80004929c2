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

    /// Adds the samples of this histogram to the page's last family. `labels` has no braces and may be empty.
    func write(name: String, labels: String = "", to page: inout MetricsPage) {
        var total = 0
        let separator = labels.isEmpty ? "" : ","
        for (bound, count) in zip(boundsNanoseconds, counts) {
            total += count.current
            let limit = MetricsPage.number(Double(bound) / unitNanoseconds)
            page.plain("\(name)_bucket{\(labels)\(separator)le=\"\(limit)\"}", Double(total))
        }

        total += counts[counts.count - 1].current
        let braces = labels.isEmpty ? "" : "{\(labels)}"
        page.plain("\(name)_bucket{\(labels)\(separator)le=\"+Inf\"}", Double(total))
        page.plain("\(name)_sum\(braces)", Double(sumNanoseconds.current) / unitNanoseconds)
        page.plain("\(name)_count\(braces)", Double(total))
    }
}

/// A page of metrics.
package struct MetricsPage {
    struct Family {
        let name: String
        let help: String
        let kind: String
        /// A series is a name with its labels.
        var samples: [(series: String, value: Double)] = []

        var onlyGrows: Bool { kind == "counter" || kind == "histogram" }
    }

    var families: [Family] = []

    package init() {}

    /// The page in the Prometheus text format, version 0.0.4.
    package var text: String {
        var text = ""
        text.reserveCapacity(32 << 10)
        for family in families {
            text += "# HELP \(family.name) \(family.help)\n# TYPE \(family.name) \(family.kind)\n"
            for (series, value) in family.samples { text += "\(series) \(Self.number(value))\n" }
        }
        return text
    }

    package mutating func counter(_ name: String, _ help: String, _ value: Int) {
        header(name, help, "counter")
        plain(name, Double(value))
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: Double) {
        header(name, help, "gauge")
        plain(name, value)
    }

    package mutating func gauge(_ name: String, _ help: String, _ value: Int) { gauge(name, help, Double(value)) }

    /// Adds a metric family with one sample for each set of labels, in the given order.
    package mutating func family(
        _ name: String, _ help: String, _ kind: String, _ values: [(labels: String, value: Double)]
    ) {
        header(name, help, kind)
        for (labels, value) in values { plain("\(name){\(labels)}", value) }
    }

    package mutating func histogram(_ name: String, _ help: String, _ histogram: Histogram) {
        header(name, help, "histogram")
        histogram.write(name: name, to: &self)
    }

    package mutating func histograms(_ name: String, _ help: String, _ values: [(labels: String, value: Histogram)]) {
        header(name, help, "histogram")
        for (labels, value) in values { value.write(name: name, labels: labels, to: &self) }
    }

    /// Adds one sample to the last family.
    package mutating func plain(_ name: String, _ value: Double) {
        families[families.count - 1].samples.append((name, value))
    }

    /// Begins a family. The caller adds its samples with `plain`.
    mutating func header(_ name: String, _ help: String, _ kind: String) {
        families.append(Family(name: name, help: help, kind: kind))
    }

    /// Formats a number like Go: a whole number has no decimal point.
    static func number(_ value: Double) -> String {
        value == value.rounded() && abs(value) < 1e15 ? String(Int64(value)) : String(value)
    }
}
